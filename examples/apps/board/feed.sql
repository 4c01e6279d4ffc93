-- Makes up ROWS orders, RATE a second, each up to AGE seconds old.
CREATE TABLE dice (city INT, quantity INT, cents INT, age INT) WITH (
  'connector' = 'datagen', 'number-of-rows' = '${ROWS}', 'rows-per-second' = '${RATE}',
  'fields.city.min' = '1', 'fields.city.max' = '35', 'fields.quantity.min' = '1', 'fields.quantity.max' = '4',
  'fields.cents.min' = '199', 'fields.cents.max' = '9999', 'fields.age.min' = '0', 'fields.age.max' = '${AGE}');

INSERT INTO topic
SELECT ARRAY['Tartu', 'Ghent', 'Porto', 'Kraków', 'Hamburg'][CAST(SQRT(city) AS INT)], quantity,
  CAST(cents / 100.0 AS DECIMAL(8, 2)), TIMESTAMPADD(SECOND, -age, LOCALTIMESTAMP)
FROM dice;
