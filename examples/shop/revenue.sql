CREATE SOURCE orders (id int, item text, city text, price numeric) FROM KAFKA (topic = 'orders');

CREATE MATERIALIZED VIEW revenue AS
  SELECT country, sum(amount) AS total
  FROM (SELECT city, sum(price) AS amount FROM orders GROUP BY city) AS by_city
  JOIN cities USING (city)
  GROUP BY country;
