CREATE TABLE customers (id int PRIMARY KEY, name varchar(20) NOT NULL, email varchar(40), joined date NOT NULL, card varchar(20));
CREATE TABLE full_rows (b int, a int, note text, PRIMARY KEY (a, b));
CREATE TABLE keyless (a int, b text);
INSERT INTO customers VALUES (1, 'Ada', 'ada@example.org', '2020-01-01', '4111'), (2, 'Bob', NULL, '2020-01-02', NULL), (3, 'Cy', NULL, '2020-01-03', NULL);
INSERT INTO full_rows VALUES (1, 2, 'one');
INSERT INTO keyless VALUES (1, 'a'), (2, 'b');
-- step
BEGIN;
INSERT INTO customers VALUES (4, 'Di', 'di@example.org', '2020-01-04', '4222'), (7, 'Gus', NULL, '2020-01-07', NULL);
UPDATE customers SET name = 'Diana' WHERE id = 4;
UPDATE customers SET id = 5 WHERE id = 1;
DELETE FROM customers WHERE id = 2;
UPDATE keyless SET b = 'c' WHERE a = 1; DELETE FROM keyless WHERE a = 2; DELETE FROM full_rows;
COMMIT;
-- step
ALTER TABLE customers ADD level int DEFAULT 1, DROP card;
INSERT INTO customers VALUES (6, 'Eve', NULL, '2020-01-06', 3);
CREATE TABLE later (id int PRIMARY KEY);
INSERT INTO later VALUES (1);
-- step
TRUNCATE TABLE keyless;
