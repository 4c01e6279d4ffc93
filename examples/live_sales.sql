-- Revenue per minute, from a stream of generated sales: flott sql -f examples/live_sales.sql
CREATE TABLE sales (
  id BIGINT,
  price AS 5 + MOD(id, 7),
  sold_at AS TO_TIMESTAMP_LTZ(1767225600000 + id * 1000, 3),  -- one sale a second
  WATERMARK FOR sold_at AS sold_at - INTERVAL '5' SECOND
) WITH (
  'connector' = 'datagen', 'rows-per-second' = '60',
  'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '179'
);

SELECT window_start, COUNT(*) AS sales, SUM(price) AS revenue
FROM TUMBLE(TABLE sales, DESCRIPTOR(sold_at), INTERVAL '1' MINUTE)
GROUP BY window_start, window_end;
