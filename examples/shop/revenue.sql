CREATE SOURCE orders FROM KAFKA (topic = 'orders');

CREATE MATERIALIZED VIEW revenue AS
  SELECT country, sum(price) AS total
  FROM orders JOIN cities USING (city)
  GROUP BY country;
