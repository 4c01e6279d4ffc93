-- For PostgreSQL. Each round changes customers that no other round does, so a lost upsert stays lost.
CREATE TABLE orders (id int PRIMARY KEY, customer int, amount numeric(10, 2));
ALTER TABLE orders REPLICA IDENTITY FULL;
INSERT INTO orders SELECT n, n % 20, n * 1.25 FROM generate_series(1, 100) n;
CREATE TABLE copies (LIKE orders INCLUDING ALL);
CREATE TABLE totals (customer int PRIMARY KEY, orders bigint, total numeric(20, 2), largest numeric(10, 2));

CREATE PROCEDURE change(turn int) LANGUAGE sql AS $$
  INSERT INTO orders VALUES (100 + turn, 20 + turn, 7.77);
  UPDATE orders SET amount = 200 - amount WHERE customer IN (0, turn);
  DELETE FROM orders WHERE customer = 5 + turn OR id = 90 + turn;
  UPDATE orders SET id = id + 1000, customer = 30 + turn WHERE id = turn;
$$;
