SET time_zone = '+00:00', sql_mode = '';
CREATE TABLE a_numbers (id int AUTO_INCREMENT PRIMARY KEY, bo boolean, i1 tinyint, u1 tinyint unsigned, i2 smallint, u2 smallint unsigned, i3 mediumint,
  u3 mediumint unsigned, i4 int NOT NULL, u4 int unsigned, i8 bigint, u8 bigint unsigned, f4 float, f8 double, n decimal, n2 decimal(10,2), wide decimal(60,20),
  b1 bit, b9 bit(9), b64 bit(64));
CREATE TABLE b_texts (id bigint PRIMARY KEY, t text, tt tinytext, lt longtext, v varchar(10), lv varchar(300), c char(5), lc char(100), la varchar(9) CHARACTER SET latin1,
  bi binary(4), vb varbinary(9), bl blob, j json, e enum('sad', 'ok', 'it''s'), s set('a', 'b', 'c'), g geometry, p point) CHARACTER SET utf8mb4;
CREATE TABLE c_times (id int PRIMARY KEY, d date, t time, t3 time(3), t6 time(6), dt datetime, dt3 datetime(3), dt6 datetime(6), ts timestamp NULL,
  ts3 timestamp(3) NULL, ts6 timestamp(6) NULL, y year);
CREATE TABLE f_defaults (id int PRIMARY KEY, i int NOT NULL DEFAULT 7, ng smallint DEFAULT -3, v varchar(9) DEFAULT 'a b', em varchar(9) NOT NULL DEFAULT '',
  bo boolean DEFAULT true, f double DEFAULT 1.5, n decimal(6,2) DEFAULT 1.5, d date DEFAULT '2020-01-02', tm time DEFAULT '03:04:05',
  dt datetime DEFAULT '2020-01-02 03:04:05', ts timestamp NULL DEFAULT '2020-01-02 03:04:05', e enum('a', 'b') DEFAULT 'b', nul varchar(3) DEFAULT NULL,
  now1 datetime NOT NULL DEFAULT CURRENT_TIMESTAMP, now2 timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP, b bit DEFAULT b'1', gen int AS (i * 2) STORED);
CREATE PROCEDURE fill(n int) BEGIN
INSERT INTO a_numbers VALUES (n, true, -128, 255, -32768, 65535, -8388608, 16777215, -2147483648, 4294967295, -9223372036854775808, 9223372036854775807, 1.5, -2.25e100,
  12345, -12.30, 1234567890123456789012345678901234567890.12345678901234567890, b'1', b'100000001', 0x0102030405060708),
  (n + 1, false, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0.1, 0.1, 0, 0, -0.00000000000000000001, b'0', b'0', 0);
INSERT INTO a_numbers (id, i4) VALUES (n + 2, 1);
INSERT INTO b_texts VALUES (n, 'a\tb "ü" \\ 😀', 'tt', 'lt', 'v ', 'lv', 'c', 'lc', 'é€', 0x00ff, 0x00ff10, 0x00ff20,
  '{"b": [1, null, true, 2.5, "x\\n"], "aa": {"big": 12345678901}}', 'it''s', 'a,c', ST_GeomFromText('LINESTRING(0 0, 1 2)'), ST_GeomFromText('POINT(1.5 -2)'));
INSERT INTO b_texts (id, t, bl, s, j) VALUES (n + 1, '', '', '', '"text"');
INSERT INTO c_times VALUES (n, '2024-02-29', '13:14:15', '13:14:15.12', '13:14:15.123456', '2024-02-29 13:14:15', '2024-02-29 13:14:15.12', '2024-02-29 13:14:15.123456',
  '2024-02-29 13:14:15', '2024-02-29 13:14:15.12', '2024-02-29 13:14:15.1234', 2024),
  (n + 1, '1000-01-01', '-838:59:59', '-00:00:01.5', '-100:00:00.000001', '9999-12-31 23:59:59', '1969-12-31 23:59:59.999', '1000-01-01', '1970-01-01 00:00:01', NULL, NULL, 1901);
INSERT INTO c_times (id, d, dt, ts) VALUES (n + 2, '0000-00-00', '0000-00-00 00:00:00', '0000-00-00 00:00:00');
INSERT INTO f_defaults (id, now1, now2) VALUES (n, '2020-01-01', '2020-01-01');
END;
CALL fill(1);
-- step
CALL fill(11);
