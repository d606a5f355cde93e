CREATE TABLE visits (id int PRIMARY KEY, note text, d date, ts timestamp, ts3 timestamp(3), tsz timestamptz, kept timestamptz, tz timetz);
ALTER TABLE visits REPLICA IDENTITY FULL;
INSERT INTO visits VALUES (1, 'a', '2024-01-02', '2024-01-02 03:04:05.678901', '2024-07-02 03:04:05.6', '2024-07-02 23:04:05.12+00',
  '2024-01-02 03:04:05+00', '23:04:05.5+00');
-- step
UPDATE visits SET note = NULL, tsz = '2024-01-02 00:00:00+00';
DELETE FROM visits;
