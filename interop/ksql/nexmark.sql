-- The 22 queries of the benchmark Nexmark. DuckDB runs the same text, or the query behind `-- batch:`.
-- They follow the questions and the query shapes of github.com/nexmark/nexmark (Apache-2.0).

CREATE STREAM events (ts TIMESTAMP,
  person STRUCT<id BIGINT, name STRING, city STRING, region STRING>,
  auction STRUCT<id BIGINT, item STRING, seller BIGINT, category INT, expires TIMESTAMP>,
  bid STRUCT<auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, note STRING>)
  WITH (KAFKA_TOPIC='${prefix}events', PARTITIONS=3, FORMAT='JSON', TIMESTAMP='ts');
CREATE STREAM arrivals (bid STRUCT<bidder BIGINT>) WITH (KAFKA_TOPIC='${prefix}events', FORMAT='JSON');
CREATE TABLE labels (id BIGINT PRIMARY KEY, label STRING) WITH (KAFKA_TOPIC='${prefix}labels', PARTITIONS=2, FORMAT='JSON');
CREATE VIEW people AS SELECT person->*, ts FROM events WHERE person IS NOT NULL;
CREATE VIEW auctions AS SELECT auction->*, ts FROM events WHERE auction IS NOT NULL;
CREATE VIEW bids AS SELECT bid->*, ts FROM events WHERE bid IS NOT NULL;
CREATE FUNCTION occurrences(haystack STRING, letter STRING) RETURNS INT RETURN LEN(haystack) - LEN(REPLACE(haystack, letter, ''));

-- Prices in another currency.
CREATE STREAM q1 AS SELECT auction, bidder, price * 0.85 AS converted, ts FROM bids;

-- The bids of some auctions.
CREATE STREAM q2 AS SELECT auction, price FROM bids WHERE MOD(auction, 7) = 0;

-- Who sells in some regions?
CREATE STREAM q3 AS SELECT p.name AS name, p.city AS city, a.id AS auction
  FROM auctions a JOIN people p ON a.seller = p.id WHERE a.category = 2 AND p.region IN ('north', 'west');

-- The mean winning price of each category.
CREATE TABLE q4 AS SELECT category, AVG(best) AS mean FROM (
    SELECT a.category AS category, MAX(b.price) AS best FROM auctions a, bids b
    WHERE a.id = b.auction AND b.ts BETWEEN a.ts AND a.expires GROUP BY a.id, a.category)
  GROUP BY category;

-- The auctions with the most bids in each sliding window.
CREATE STREAM q5 AS WITH counts AS (
    SELECT auction, COUNT(*) AS n, window_start AS since, window_end AS till
    FROM TABLE(HOP(TABLE bids, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '10' SECOND)) GROUP BY auction, window_start, window_end)
  SELECT auction, n, c.till AS till FROM counts c JOIN (SELECT since, till, MAX(n) AS highest FROM counts GROUP BY since, till) m
  ON c.since = m.since AND c.till = m.till AND c.n >= m.highest;

-- The mean price of each seller's last ten sales.
CREATE TABLE q6 AS WITH sales AS (
    SELECT a.id AS id, seller, expires, MAX(price) AS best FROM auctions a JOIN bids b ON a.id = b.auction AND b.ts BETWEEN a.ts AND a.expires
    GROUP BY a.id, seller, expires)
  SELECT seller, AVG(best) AS mean FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY seller ORDER BY expires DESC, id) AS recency FROM sales)
  WHERE recency <= 10 GROUP BY seller;

-- The highest bids of each period.
CREATE STREAM q7 AS SELECT auction, bidder, price, ts FROM bids b JOIN (
    SELECT MAX(price) AS highest, window_end AS till FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY window_start, window_end) m
  ON b.price = m.highest WHERE b.ts BETWEEN m.till - INTERVAL '10' SECOND AND m.till;

-- People who open an auction in the period in which they have joined.
CREATE STREAM q8 AS SELECT id, name, p.window_start AS since
  FROM (SELECT id, name, window_start, window_end FROM TABLE(TUMBLE(TABLE people, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY id, name, window_start, window_end) p
  JOIN (SELECT seller, window_start, window_end FROM TABLE(TUMBLE(TABLE auctions, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY seller, window_start, window_end) a
  ON p.id = a.seller AND p.window_start = a.window_start AND p.window_end = a.window_end;

-- The winning bid of each auction.
CREATE TABLE q9 AS SELECT id, item, bidder, price FROM (
    SELECT id, item, bidder, price, ROW_NUMBER() OVER (PARTITION BY id ORDER BY price DESC, b.ts) AS place FROM auctions a, bids b
    WHERE a.id = b.auction AND b.ts BETWEEN a.ts AND a.expires)
  WHERE place <= 1;

-- All bids, with the day and the minute by which an archive divides them.
CREATE STREAM q10 AS SELECT auction, bidder, price, DATE_FORMAT(ts, 'yyyy-MM-dd') AS folder, DATE_FORMAT(ts, 'HH:mm') AS file FROM bids;

-- The bids in each visit of a bidder.
CREATE TABLE q11 AS SELECT bidder, COUNT(*) AS n, FROM_UNIXTIME(WINDOWSTART) AS since, FROM_UNIXTIME(WINDOWEND) AS till
  FROM bids WINDOW SESSION (10 SECONDS) GROUP BY bidder;
-- batch:
SELECT bidder, COUNT(*) AS n, MIN(ts) AS since, MAX(ts) AS till FROM (
  SELECT *, COUNT(*) FILTER (WHERE pause > INTERVAL '10' SECOND) OVER (PARTITION BY bidder ORDER BY ts) AS visit FROM (
    SELECT *, ts - LAG(ts) OVER (PARTITION BY bidder ORDER BY ts) AS pause FROM bids)) GROUP BY bidder, visit;

-- The bids of each bidder by the time of their arrival. That is the timestamp of their records, so that a replay has the same result.
CREATE STREAM q12 AS SELECT bid->bidder AS bidder, COUNT(*) AS n, window_start
  FROM TABLE(TUMBLE(TABLE arrivals, DESCRIPTOR(ROWTIME), INTERVAL '10' SECOND)) WHERE bid IS NOT NULL GROUP BY bid->bidder, window_start, window_end;
-- batch:
SELECT bidder, COUNT(*) AS n, time_bucket(INTERVAL '10' SECOND, ts + INTERVAL '3' SECOND) AS window_start FROM bids GROUP BY ALL;

-- Bids with a value from a table that changes.
CREATE STREAM q13 AS SELECT auction, price, ts, label FROM bids b JOIN labels FOR SYSTEM_TIME AS OF b.ts AS l ON MOD(b.auction, 10) = l.id;
-- batch:
SELECT auction, price, b.ts AS ts, label FROM bids b ASOF JOIN labels l ON b.auction % 10 = l.id AND b.ts >= l.ts;

-- Expressions, and a function of the user.
CREATE STREAM q14 AS SELECT auction, price * 0.85 AS converted, occurrences(note, 'c') AS letters,
    CASE WHEN HOUR(ts) BETWEEN 8 AND 18 THEN 'day' WHEN HOUR(ts) < 7 OR HOUR(ts) > 19 THEN 'night' ELSE 'twilight' END AS light
  FROM bids WHERE price * 0.85 BETWEEN 1000 AND 6000;

-- Distinct bidders and auctions of each day, by the level of the price.
CREATE TABLE q15 AS SELECT DATE_FORMAT(ts, 'yyyy-MM-dd') AS dated, COUNT(*) AS n, COUNT(*) FILTER (WHERE price < 1000) AS cheap,
    COUNT(DISTINCT bidder) AS bidders, COUNT(DISTINCT bidder) FILTER (WHERE price >= 9000) AS rich_bidders,
    COUNT(DISTINCT auction) AS items, COUNT(DISTINCT auction) FILTER (WHERE price BETWEEN 1000 AND 2000) AS middling_items
  FROM bids GROUP BY DATE_FORMAT(ts, 'yyyy-MM-dd');

-- The same for each channel.
CREATE TABLE q16 AS SELECT channel, DATE_FORMAT(ts, 'yyyy-MM-dd') AS dated, MAX(DATE_FORMAT(ts, 'HH:mm')) AS latest, COUNT(*) AS n,
    COUNT(DISTINCT bidder) FILTER (WHERE price < 1000) AS modest_bidders, COUNT(DISTINCT auction) FILTER (WHERE price >= 9000) AS dear_items
  FROM bids GROUP BY channel, DATE_FORMAT(ts, 'yyyy-MM-dd');

-- The prices of each auction and day.
CREATE TABLE q17 AS SELECT auction, DATE_FORMAT(ts, 'yyyy-MM-dd') AS dated, COUNT(*) FILTER (WHERE price < 1000) AS cheap,
    MIN(price) AS lowest, MAX(price) AS highest, AVG(price) AS mean, SUM(price) AS total
  FROM bids GROUP BY auction, DATE_FORMAT(ts, 'yyyy-MM-dd');

-- The last bid of each bidder in each auction.
CREATE TABLE q18 AS SELECT auction, bidder, price, ts FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY bidder, auction ORDER BY ts DESC) AS recency FROM bids) WHERE recency <= 1;

-- The ten highest bids of each auction.
CREATE TABLE q19 AS SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY auction ORDER BY price DESC, ts) AS place FROM bids) WHERE place <= 10;

-- Bids with their auctions.
CREATE STREAM q20 AS SELECT auction, bidder, price, b.ts AS ts, item, seller, expires FROM bids b JOIN auctions a ON b.auction = a.id WHERE a.category = 2;

-- The number of each bid's channel.
CREATE STREAM q21 AS SELECT auction, price,
    CASE LOWER(channel) WHEN 'web' THEN '0' WHEN 'app' THEN '1' ELSE REGEXP_EXTRACT('[?&]via=([^&]*)', url, 1) END AS number
  FROM bids WHERE LOWER(channel) IN ('web', 'app') OR REGEXP_EXTRACT('[?&]via=([^&]*)', url, 1) IS NOT NULL;
-- batch:
SELECT auction, price, CASE LOWER(channel) WHEN 'web' THEN '0' WHEN 'app' THEN '1' ELSE REGEXP_EXTRACT(url, '[?&]via=([^&]*)', 1) END AS number
  FROM bids WHERE number <> '';

-- The folders in each bid's URL.
CREATE STREAM q22 AS SELECT auction, price, SPLIT_INDEX(url, '/', 3) AS outer_folder, SPLIT_INDEX(url, '/', 4) AS inner_folder FROM bids;
