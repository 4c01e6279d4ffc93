CREATE TABLE orders (id INT PRIMARY KEY NOT ENFORCED, customer INT, amount DECIMAL(10, 2)) WITH (
  'connector' = 'postgres-cdc', 'hostname' = '127.0.0.1', 'port' = '${PORT}', 'username' = 'postgres', 'password' = '',
  'database-name' = 'postgres', 'table-name' = 'orders', 'slot.name' = 'shop', 'changelog-mode' = 'upsert'
);
CREATE TABLE copies (id INT PRIMARY KEY NOT ENFORCED, customer INT, amount DECIMAL(10, 2)) WITH (
  'connector' = 'jdbc', 'url' = 'jdbc:postgresql://127.0.0.1:${PORT}/postgres', 'username' = 'postgres', 'password' = '',
  'table-name' = 'copies', 'sink.delivery-guarantee' = 'exactly-once'
);
CREATE TABLE totals (customer INT PRIMARY KEY NOT ENFORCED, orders BIGINT, total DECIMAL(20, 2), largest DECIMAL(10, 2)) WITH (
  'connector' = 'jdbc', 'url' = 'jdbc:postgresql://127.0.0.1:${PORT}/postgres', 'username' = 'postgres', 'password' = '',
  'table-name' = 'totals', 'sink.delivery-guarantee' = 'exactly-once'
);

EXECUTE STATEMENT SET BEGIN
  INSERT INTO copies SELECT * FROM orders;
  INSERT INTO totals SELECT customer, COUNT(*), SUM(amount), MAX(amount) FROM orders GROUP BY customer;
END;
