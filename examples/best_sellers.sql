-- Revenue per product, from a CSV file. From the folder above this one: flott sql -f examples/best_sellers.sql
SELECT product, COUNT(*) AS orders, CAST(SUM(quantity * unit_price_cents) / 100.0 AS DECIMAL(10, 2)) AS revenue
FROM 'examples/data/orders.csv'
GROUP BY product
ORDER BY revenue DESC
LIMIT 3;
