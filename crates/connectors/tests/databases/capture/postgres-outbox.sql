CREATE TABLE outbox (id uuid PRIMARY KEY, aggregatetype text NOT NULL, aggregateid text NOT NULL, type text NOT NULL, payload jsonb, at timestamp);
INSERT INTO outbox VALUES ('00000000-0000-0000-0000-000000000001', 'order', '7', 'Created', '{"id": 7}', '2020-01-01');
-- step
INSERT INTO outbox VALUES ('00000000-0000-0000-0000-000000000002', 'customer', '8', 'Changed',
  '{"n": 1, "big": 12345678901, "f": 1.5, "ok": true, "none": null, "tags": ["a"], "empty": [], "lines": [{"a": 1}, {"a": 2, "b": "x"}], "in": {"s": "t"}}', '2020-01-02'),
  ('00000000-0000-0000-0000-000000000003', 'order', '9', 'Deleted', NULL, '2020-01-03');
UPDATE outbox SET type = 'Other' WHERE aggregateid = '9';
DELETE FROM outbox WHERE aggregateid = '9';
