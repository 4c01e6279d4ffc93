-- A made-up shop.
CREATE TABLE customers (id INT PRIMARY KEY, name TEXT, city TEXT);
CREATE TABLE products (id INT PRIMARY KEY, name TEXT, price NUMERIC(8, 2));
CREATE TABLE orders (
  id BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  customer_id INT REFERENCES customers DEFAULT 1 + floor(random() * 500),
  product_id INT REFERENCES products DEFAULT 1 + floor(random() * 4),
  quantity INT DEFAULT 1 + floor(random() * 3),
  ordered_at TIMESTAMPTZ(0) DEFAULT now()
);

INSERT INTO customers SELECT n, 'Customer ' || n, (ARRAY['Hamburg', 'Lyon', 'Porto', 'Turku'])[1 + n % 4] FROM generate_series(1, 500) n;
INSERT INTO products VALUES (1, 'Walnut desk', 449), (2, 'Oak shelf', 129), (3, 'Wool rug', 89.5), (4, 'Brass lamp', 64.9);
INSERT INTO orders (ordered_at) SELECT now() - n * INTERVAL '1 min' FROM generate_series(20000, 1, -1) n;
