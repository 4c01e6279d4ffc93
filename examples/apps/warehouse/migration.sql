-- A new column with a default, a wider type, and a new table with rows.
BEGIN;
ALTER TABLE orders ADD channel TEXT DEFAULT 'web', ALTER quantity TYPE BIGINT;
UPDATE orders SET channel = 'app' WHERE id % 3 = 0;
CREATE TABLE coupons (code TEXT PRIMARY KEY, percent INT);
INSERT INTO coupons VALUES ('SPRING', 10), ('WELCOME', 15);
COMMIT;
