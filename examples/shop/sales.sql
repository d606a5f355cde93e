CREATE TABLE cities (name STRING PRIMARY KEY, country STRING)
  WITH (KAFKA_TOPIC='cities', VALUE_FORMAT='JSON');
CREATE STREAM orders (id INT, item STRING, city STRING, price INT)
  WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');

CREATE STREAM sales WITH (KAFKA_TOPIC='sales') AS
  SELECT o.city AS city, c.country AS country, o.item AS item, o.price AS price
  FROM orders o JOIN cities c ON o.city = c.name;
CREATE TABLE revenue AS
  SELECT country, COUNT(*) AS orders, SUM(price) AS total FROM sales
  WHERE country IS NOT NULL GROUP BY country EMIT CHANGES;
