-- One query to a line, for syntax that the random queries do not have. Each returns rows.
SELECT 1 a, 2 "B", 3 AS from, -2 ^ 2, 2 ^ 3 ^ 2, 1<-1, - - 1, -2147483648, 2147483648, 1e2, .5, 5., 1 /* a /* b */ */ + 1, true, NULL, 'a';
SELECT E'a\n\x41\101\u00e9\'', $$a'b$$, $x$ $$ $x$, 'a''b', 1 OPERATOR(pg_catalog.+) 2, 1 OPERATOR(pg_catalog.=) ANY ('{1}')
SELECT NOT 1 = 2 IS NULL, 1 + 2 || 'a', 'a' || 'b' LIKE 'a%', 1 BETWEEN 0 AND 2 AND true, 1 ISNULL, 'a' COLLATE "C" < 'B'
SELECT date '2024-01-01' + 1, timestamp with time zone '2024-01-01 10:00+02', double precision '1.5', numeric(3, 1) '1.25', CAST(1 AS character varying(2)), 'ab'::char, 'ab'::"char"
SELECT interval '1' day, interval '90' minute, interval '1.5' year, '1d2h'::interval, '@ 1 min ago'::interval, make_interval(days => 2, secs => 1.5)
SELECT '20240101'::date, '20240101T101112Z'::timestamptz, 'Mon, 01 Jan 2024 10:00:00 GMT'::timestamptz, '08-Jan-99'::date, '2024-01-01 +01'::date, 'epoch'::timestamp, '24:00'::time
SELECT 'infinity'::timestamptz > now(), '-infinity'::date::timestamp + interval '1 day', 'today'::date = current_date, now() - '1 day'::interval < current_timestamp(3)
SELECT trim(both 'x' FROM 'xax'), trim(leading FROM ' a '), trim(' a '), substring('abcd' FROM 2 FOR 2), substring('abcd' FOR 2), substring('abcd' FROM 'b.'), overlay('abcd' PLACING 'x' FROM 2)
SELECT 'a%' LIKE 'a!%' ESCAPE '!', 'abc' SIMILAR TO '%(b|d)_', 'a.c' NOT SIMILAR TO 'a.c', 'ab' ILIKE ANY (ARRAY['x', 'A%']), 'a' NOT LIKE ALL ('{b,c}')
SELECT 1 + '2', '2' * 1.5, 'a' || 1, ARRAY[1] || '{2}', jsonb '{"a": 1}' - 'a', jsonb '[1]' || '2', round('1.5'), length('a'), max('a'), power(2, 3), 2 ^ 0.5, log(100), mod(5, 2.0)
SELECT moment + '1h', moment - '2024-01-01', moment AT TIME ZONE 'Asia/Tokyo', date(moment), date_trunc('month', moment::date), to_char(moment::date, 'Mon') FROM events WHERE moment > '2024-01-01'
SELECT floor(extract(epoch FROM moment) / 300) * 300 AS "time", avg(price) FROM events GROUP BY 1 ORDER BY 1
SELECT date_bin('15 minutes', moment, '2000-01-01') AS bucket, count(*) FROM events GROUP BY bucket ORDER BY bucket
SELECT (n + 1) * 2, CASE n + 1 WHEN 1 THEN 'a' END FROM events GROUP BY n + 1
SELECT CASE n % 2 WHEN 1 THEN 'odd' END, count(*) FROM events GROUP BY CASE n % 2 WHEN 1 THEN 'odd' END
SELECT n % 2 AS n, count(*) FROM events GROUP BY n ORDER BY n, 2
SELECT u.*, count(*) FROM users u JOIN events e ON e.n = u.id GROUP BY u.id
SELECT n, flag, grouping(n, flag), count(*) FROM events GROUP BY CUBE (n, flag), ()
SELECT count(*), sum(n), array_agg(n) FROM nothing HAVING true
SELECT array_agg(word ORDER BY id DESC), json_agg(e ORDER BY id), mode() WITHIN GROUP (ORDER BY n), percentile_cont(ARRAY[0.1, 0.5]) WITHIN GROUP (ORDER BY price), percentile_cont(0.9) WITHIN GROUP (ORDER BY n DESC) FROM events e
SELECT DISTINCT ON (n) n, id FROM events ORDER BY n, id DESC
SELECT * FROM events FULL JOIN users USING (n, flag)
SELECT n, e.n, u.n FROM events e RIGHT JOIN (SELECT big AS n FROM users) u USING (n)
SELECT j.* FROM ((SELECT id, n FROM events) a NATURAL LEFT JOIN (SELECT id, word FROM users) b) j
SELECT a.id, b.id, c.id FROM users a, visits b, events c WHERE a.id = c.n AND c.id = b.id
SELECT public.users.id, users::text, (users).word, row_to_json(users), to_jsonb(users.*) FROM public.users
SELECT id FROM users WHERE id = 1 OR id IN (2, NULL, 2) OR 5000000000 = id
SELECT id FROM users WHERE id > 1.5 AND 5 >= id AND id <> 3
TABLE users ORDER BY id LIMIT ALL
VALUES (1, 'a'), (2.5, NULL) ORDER BY 1 DESC
SELECT NULL, '1' UNION SELECT 1, 2 UNION ALL SELECT 2.5, 3 ORDER BY 2
((SELECT 1) UNION (SELECT 2 LIMIT 1)) ORDER BY 1 DESC OFFSET 1 ROW FETCH NEXT ROW ONLY
SELECT ((SELECT 1) + 1), ((SELECT 2 AS two)), 1 IN ((SELECT 1) UNION (SELECT 2)), 1 IN ((SELECT 2), 1), (1, 2) = (SELECT 1, 2), EXISTS (SELECT FROM users)
WITH RECURSIVE t(n) AS (VALUES (1) UNION ALL SELECT n + 1 FROM t) SELECT * FROM t LIMIT 5
WITH RECURSIVE a AS (SELECT 1 UNION SELECT 2), t(id, path) AS (SELECT 1, ARRAY[1] UNION ALL SELECT e.id, path || e.id FROM events e, t WHERE e.n = t.id AND e.id <> ALL (path)) SELECT * FROM t, a
WITH r AS (SELECT random() x) SELECT a.x = b.x FROM r a, r b
SELECT count(DISTINCT random()), count(DISTINCT gen_random_uuid()), count(DISTINCT (n, flag)) FROM events
SELECT id, sum(n) OVER w, rank() OVER (w ORDER BY n), count(*) OVER (), sum(id) OVER (ORDER BY moment RANGE '1 day' PRECEDING) FROM events WINDOW w AS (PARTITION BY flag)
SELECT unnest(list), generate_subscripts(list, 1), generate_series(1, generate_series(1, 2)) FROM events
SELECT unnest(list) AS item, count(*) FROM events GROUP BY 1
SELECT * FROM unnest(ARRAY[1, 2], ARRAY['a']) WITH ORDINALITY, upper('a') u, ROWS FROM (generate_series(1, 0.1, -0.5), json_each('{"a": 1}')) r
SELECT d, d::date FROM generate_series(date '2024-01-31', '2024-04-30', '1 month') d
SELECT key, jsonb_each.value, x ->> 0 FROM events, jsonb_each(doc), jsonb_array_elements('[[1]]') x
SELECT (k).x, (k).n, (k).* FROM (SELECT information_schema._pg_expandarray('3 1'::int2vector) k) t
SELECT ('3 1'::int2vector)[0], 1 = ANY ('3 1'::int2vector), (ARRAY[1, 2, 3])[2:], ARRAY[]::text[], 'int4'::regtype, 'users'::regclass::text, pg_typeof(1.0)
SELECT g FROM generate_series(1, 1000) g ORDER BY g % 7 DESC, g LIMIT 3 OFFSET 2
SELECT sum(price * 1.0), sum(price * 1.00), CASE WHEN count(*) < 0 THEN 1 / count(NULL) END FROM events
SELECT count(u), count(u.*), count(e), json_agg(u ORDER BY e.id, u.id) FROM events e FULL JOIN users u ON u.id = e.n
SELECT to_json(u), to_json(ROW(u.*, 1)), count(*) FROM events e LEFT JOIN users u ON u.id = e.n GROUP BY u.id
WITH RECURSIVE t(n, path) AS (SELECT 1, ARRAY[ROW(1, 1)] UNION ALL SELECT (n + 1) % 3, path || ROW(n, 0) FROM t WHERE ROW(n, 0) <> ALL (path)) TABLE t
SELECT '\101'::"char", '\000'::"char", 1000000000000000.25::float8, 1048576.25::float4, '-0'::float8, '2024-01-01 HKT'::timestamptz
SELECT u.id, e.id FROM users u LEFT JOIN events e ON e.n = u.id AND e.flag WHERE u.id IN (1, 4) AND (u.id, 1) IN ((1, 1), (4, 1))
SELECT (date '2024-01-01', interval '1 month') OVERLAPS (date '2024-01-31', date '2024-03-01'), NOT (time '1:00', time '2:00') OVERLAPS (time '2:00', time '3:00')
WITH t(v) AS (VALUES (time '1:00'), ('2:00'), ('3:00'), (NULL)) SELECT *, (a.v, b.v) OVERLAPS (c.v, d.v) FROM t a, t b, t c, t d
SELECT * FROM jsonb_to_recordset('[{"a":1,"b":"x","c":[1,null],"d":{"e":2},"f":1.255},{"a":"2","b":[1],"c":"{3}","d":"s"},{"d":null}]') AS t(a int, b text, c int[], d json, f numeric(4, 2))
SELECT * FROM json_to_record('{"A":true,"t":"2024-01-01 10:00","d":{"e" : 2},"j":[1 ,2],"s":"ab  "}') AS ("A" bool, a bool, t timestamp with time zone, d json, j jsonb, s varchar(3))
SELECT id, r.*, r FROM events, jsonb_to_record(doc) r(a int, ab text) WHERE doc IS NOT NULL
SELECT id, sum(a) FROM events LEFT JOIN json_to_recordset(CASE WHEN flag THEN json_build_array(coalesce(doc, '{}')) END) r(a int8) ON true GROUP BY 1
SELECT 1e23::float8, 1.92666667205e18::float8, (n * 1e7)::float4, (-n * 1e19)::float8, (33554000 + n)::float4, (2e16 + n)::float8 FROM generate_series(1, 2000) n
SELECT jsonb_build_object(3e38::float4, 1, true, 2, 1.50, 3)
SELECT j @@ '$.**.ceiling() > 0', jsonb_path_query_array(j, '$.**.abs()', '{}', true) FROM (VALUES (jsonb '{}'), (jsonb '{"a": 1}'), (jsonb '{"a": {"b": 1}}'), (jsonb '"a"'), (jsonb '[1, "a"]')) v (j)
