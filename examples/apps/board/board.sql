-- The job. stream.sql and batch.sql each define its tables: orders, figures and archive.
EXECUTE STATEMENT SET BEGIN
  INSERT INTO figures
  SELECT FLOOR(ordered_at TO MINUTE), COALESCE(city, 'unknown'), COUNT(*), COALESCE(SUM(quantity * price), 0)
  FROM orders
  WHERE ordered_at IS NOT NULL
  GROUP BY FLOOR(ordered_at TO MINUTE), COALESCE(city, 'unknown');

  INSERT INTO archive SELECT *, DATE_FORMAT(ordered_at, 'yyyy-MM-dd') FROM orders;
END;
