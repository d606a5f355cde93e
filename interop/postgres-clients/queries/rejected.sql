-- One query to a line. The code and the position of its error are PostgreSQL's.
SELECT 1 +
SELECT 'é', FROM users
SELECT 1 < 2 < 3
SELECT 'a
SELECT *
SELECT 'é', missing FROM users
SELECT u.missing FROM users u
SELECT users.id FROM users u
SELECT id FROM users, events
SELECT 1 FROM missing
SELECT 1 FROM users u, (SELECT u.id) s
SELECT missing(1)
SELECT id + word FROM users
SELECT '1' + '2'
SELECT 1::missing
SELECT flag::date FROM users
SELECT 1 FROM users WHERE id = 'x'
SELECT 1 FROM users WHERE moment > '2024-02-30'
SELECT 1 FROM users WHERE id
SELECT 1 FROM users WHERE count(*) > 1
SELECT 1 FROM users WHERE rank() OVER () = 1
SELECT 1 FROM users WHERE unnest(list) = 1
SELECT word, count(*) FROM events
SELECT id FROM users ORDER BY 2
SELECT id a, n a FROM users ORDER BY a
SELECT DISTINCT id FROM users ORDER BY n
SELECT id FROM users LIMIT n
SELECT id FROM users LIMIT -1
SELECT coalesce(id, word) FROM users
SELECT sum(sum(id)) FROM users
SELECT rank() FROM users
SELECT rank() OVER w FROM users
SELECT lower(DISTINCT word) FROM users
SELECT (SELECT id FROM users)
SELECT 1 / id FROM users
SELECT 1 / 0 FROM nothing
SELECT big::int FROM events
SELECT ARRAY[]
SELECT id FROM users UNION SELECT word FROM users
VALUES (1), (1, 2)
WITH RECURSIVE t AS (SELECT * FROM t UNION SELECT 1) SELECT 1
SELECT to_timestamp('19971', 'YYYYMMDD')
SELECT * FROM jsonb_to_recordset('[]')
SELECT * FROM jsonb_to_recordset('[1]') t(a int)
SELECT * FROM jsonb_to_record('{"a":1.5}') t(a int)
SELECT * FROM jsonb_to_record('{"a":"long"}') t(a varchar(2))
SELECT * FROM json_to_record('{"a":{}}') t(a int[])
