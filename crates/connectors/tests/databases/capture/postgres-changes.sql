-- Debezium reads only this form of bytes from the log.
DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET bytea_output = hex', current_database()); END $$;
CREATE SCHEMA "Other-Schema";
CREATE TABLE customers (id int PRIMARY KEY, name text NOT NULL, email varchar(40), joined date NOT NULL, card text, notes text);
ALTER TABLE customers ALTER notes SET STORAGE EXTERNAL;
CREATE TABLE documents (id int PRIMARY KEY, title text, body text, scan bytea, tags text[], facts jsonb, pages int[]);
ALTER TABLE documents ALTER body SET STORAGE EXTERNAL, ALTER scan SET STORAGE EXTERNAL, ALTER tags SET STORAGE EXTERNAL,
  ALTER facts SET STORAGE EXTERNAL, ALTER pages SET STORAGE EXTERNAL;
CREATE TABLE full_rows (b int, a int, note text, big text, PRIMARY KEY (a, b));
ALTER TABLE full_rows REPLICA IDENTITY FULL, ALTER big SET STORAGE EXTERNAL;
CREATE TABLE keyless (a int, b text);
ALTER TABLE keyless REPLICA IDENTITY FULL;
CREATE TABLE "Other-Schema"."1 odd.name" ("the id" int PRIMARY KEY, "größe" int);
INSERT INTO customers VALUES (1, 'Ada', 'ada@example.org', '2020-01-01', '4111', NULL), (2, 'Bob', NULL, '2020-01-02', NULL, NULL), (3, 'Cy', NULL, '2020-01-03', NULL, NULL);
INSERT INTO full_rows VALUES (1, 2, 'one', repeat('x', 2100));
INSERT INTO keyless VALUES (1, 'a'), (2, 'b');
-- step
INSERT INTO customers VALUES (4, 'Di', 'di@example.org', '2020-01-04', '4222', repeat('n', 2100));
UPDATE customers SET name = 'Diana' WHERE id = 4;
UPDATE customers SET id = 5 WHERE id = 1;
DELETE FROM customers WHERE id = 2;
-- step
INSERT INTO documents VALUES (1, 'a', repeat('b', 2100), repeat('s', 2100)::bytea, ARRAY[repeat('t', 2100)], to_jsonb(repeat('f', 2100)), array_fill(1, ARRAY[600]));
UPDATE documents SET title = 'b';
UPDATE full_rows SET note = 'two'; UPDATE full_rows SET note = 'two'; DELETE FROM full_rows;
UPDATE keyless SET b = 'c' WHERE a = 1; DELETE FROM keyless WHERE a = 2;
INSERT INTO "Other-Schema"."1 odd.name" VALUES (1, 2);
-- step
ALTER TABLE customers ADD level int DEFAULT 1, DROP notes;
INSERT INTO customers VALUES (6, 'Eve', NULL, '2020-01-06', NULL, 3);
CREATE TABLE later (id int PRIMARY KEY);
INSERT INTO later VALUES (1);
-- step
TRUNCATE keyless, later;
SELECT pg_logical_emit_message(true, 'audit', 'hello');
