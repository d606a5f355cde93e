RUN SCRIPT 'functions.sql';
CREATE STREAM cards (shop INT KEY, number STRING, holder STRING) WITH (KAFKA_TOPIC='cards', VALUE_FORMAT='JSON');
CREATE STREAM checked AS SELECT shop, luhn(number) AS valid, initials(holder) AS holder FROM cards;
CREATE TABLE sums AS SELECT shop, digit_sum(number) AS total FROM cards GROUP BY shop;

INSERT INTO cards VALUES (1, '59', 'Émilie du Châtelet'), (1, '58', ''), (1, '5x', NULL);

ASSERT VALUES checked (shop, valid, holder) VALUES (1, true, 'ÉdC');
ASSERT VALUES checked (shop, valid, holder) VALUES (1, false, NULL);
ASSERT VALUES checked (shop, valid, holder) VALUES (1, NULL, NULL);
ASSERT VALUES sums (shop, total) VALUES (1, 14);
ASSERT VALUES sums (shop, total) VALUES (1, 27);
