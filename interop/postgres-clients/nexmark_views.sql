-- The queries of the benchmark Nexmark, apart from q11, which needs sessions.
-- They follow the questions and the query shapes of github.com/nexmark/nexmark (Apache-2.0).
-- Windows last hours and not seconds, so that a year of events fills them.
-- q15 to q17 group by a date and not by its text, because only then does time free their state.

-- q0: All bids.
SELECT auction, bidder, price, ts FROM bids;

-- q1: Prices in another currency.
SELECT auction, bidder, price * 0.85 AS converted, ts FROM bids;

-- q2: The bids of some auctions.
SELECT auction, price FROM bids WHERE mod(auction, 7) = 0;

-- q3: Who sells in some regions?
SELECT name, region, a.id FROM auctions a JOIN people p ON a.seller = p.id
WHERE category = 2 AND region IN ('north', 'west');

-- q4: The mean winning price of each category.
SELECT category, avg(best) FROM (
  SELECT category, max(price) AS best FROM auctions a, bids b
  WHERE a.id = b.auction AND b.ts BETWEEN a.ts AND a.expires GROUP BY a.id, category) won
GROUP BY category;

-- q5: The auctions with the most bids in each sliding window.
WITH counts AS (
  SELECT auction, count(*) AS n, window_start, window_end
  FROM HOP(bids, ts, INTERVAL '5' HOUR, INTERVAL '10' HOUR) GROUP BY auction, window_start, window_end)
SELECT auction, n, c.window_end FROM counts c
JOIN (SELECT window_start, window_end, max(n) AS highest FROM counts GROUP BY window_start, window_end) m
ON c.window_start = m.window_start AND c.window_end = m.window_end AND n >= highest;

-- q6: The mean price of each seller's last ten sales.
SELECT id, seller, avg(best) OVER (PARTITION BY seller ORDER BY expires, id ROWS 9 PRECEDING) FROM (
  SELECT id, seller, expires, max(price) AS best
  FROM auctions a JOIN bids b ON a.id = b.auction AND b.ts BETWEEN a.ts AND a.expires
  GROUP BY id, seller, expires) sales;

-- q7: The highest bids of each period.
SELECT auction, bidder, price, ts FROM bids JOIN (
  SELECT max(price) AS highest, window_end FROM TUMBLE(bids, ts, INTERVAL '10' HOUR) GROUP BY window_end) m
ON price = highest WHERE ts BETWEEN window_end - INTERVAL '10' HOUR AND window_end;

-- q8: People who open an auction in the period in which they have joined.
SELECT id, name, p.window_start
FROM (SELECT id, name, window_start, window_end FROM TUMBLE(people, ts, INTERVAL '10' HOUR) GROUP BY 1, 2, 3, 4) p
JOIN (SELECT seller, window_start, window_end FROM TUMBLE(auctions, ts, INTERVAL '10' HOUR) GROUP BY 1, 2, 3) a
ON id = seller AND p.window_start = a.window_start AND p.window_end = a.window_end;

-- q9: The winning bid of each auction.
SELECT id, bidder, price FROM (
  SELECT id, bidder, price, row_number() OVER (PARTITION BY id ORDER BY price DESC, b.ts) AS place
  FROM auctions a, bids b WHERE a.id = b.auction AND b.ts BETWEEN a.ts AND a.expires) ranked
WHERE place <= 1;

-- q10: All bids, with the day and the minute by which an archive divides them.
SELECT auction, price, ts, to_char(ts, 'YYYY-MM-DD') AS folder, to_char(ts, 'HH24:MI') AS file FROM bids;

-- q12: The bids of each bidder in each period. A batch cannot judge processing time, so it takes event time.
SELECT bidder, count(*), window_start, window_end FROM TUMBLE(bids, ts, INTERVAL '10' HOUR)
GROUP BY bidder, window_start, window_end EMIT ON WINDOW CLOSE;

-- q13: Bids with a value from a table.
SELECT auction, price, ts, label FROM bids JOIN labels FOR SYSTEM_TIME AS OF PROCTIME() ON mod(auction, 10) = id;

-- q14: Expressions, and a function of the user.
SELECT auction, price * 0.85 AS converted, occurrences(url, 'a') AS letters, ts,
  CASE WHEN extract(hour FROM ts) BETWEEN 8 AND 18 THEN 'day' ELSE 'night' END AS light
FROM bids WHERE price * 0.85 BETWEEN 1000 AND 6000;

-- q15: Distinct bidders and auctions of each day, by the level of the price.
SELECT ts::date AS dated, count(*) AS n, count(*) FILTER (WHERE price < 1000) AS cheap,
  count(DISTINCT bidder) AS bidders, count(DISTINCT auction) FILTER (WHERE price >= 9000) AS dear_items
FROM bids GROUP BY 1;

-- q16: The same for each channel.
SELECT channel, ts::date AS dated, max(to_char(ts, 'HH24:MI')) AS latest, count(*) AS n,
  count(DISTINCT bidder) FILTER (WHERE price < 1000) AS modest_bidders, count(DISTINCT auction) AS items
FROM bids GROUP BY 1, 2;

-- q17: The prices of each auction and day.
SELECT auction, ts::date AS dated, count(*) FILTER (WHERE price < 1000), min(price), max(price), avg(price), sum(price)
FROM bids GROUP BY 1, 2;

-- q18: The last bid of each bidder in each auction.
SELECT auction, bidder, price, ts FROM (
  SELECT *, row_number() OVER (PARTITION BY bidder, auction ORDER BY ts DESC) AS recency FROM bids) ranked
WHERE recency <= 1;

-- q19: The ten highest bids of each auction.
SELECT auction, bidder, price, place FROM (
  SELECT *, row_number() OVER (PARTITION BY auction ORDER BY price DESC, ts) AS place FROM bids) ranked
WHERE place <= 10;

-- q20: Bids with their auctions.
SELECT auction, bidder, price, b.ts, seller, expires FROM bids b JOIN auctions a ON auction = id WHERE category = 2;

-- q21: The number of each bid's channel.
SELECT auction, price,
  CASE lower(channel) WHEN 'web' THEN '0' WHEN 'app' THEN '1' ELSE (regexp_match(url, '[?&]via=([^&]*)'))[1] END AS number
FROM bids WHERE lower(channel) IN ('web', 'app') OR url ~ '[?&]via=';

-- q22: The folders in each bid's URL.
SELECT auction, price, split_part(url, '/', 4) AS outer_folder, split_part(url, '/', 5) AS inner_folder FROM bids;

-- q23: Bids with their bidders, and with the auctions in which those sell.
SELECT price, b.ts, name, a.id FROM bids b JOIN people p ON p.id = bidder JOIN auctions a ON seller = bidder;
