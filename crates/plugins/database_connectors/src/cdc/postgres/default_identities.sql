-- The published tables and partitions whose primary key is their replica identity, if whole rows can be.
WITH RECURSIVE members(member) AS (
    SELECT prrelid FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid WHERE pubname = :publication
    UNION ALL
    SELECT c.oid FROM members JOIN pg_inherits ON inhparent = member JOIN pg_class c ON c.oid = inhrelid
    WHERE relispartition)

SELECT member::regclass FROM members JOIN pg_class c ON c.oid = member
WHERE relreplident = 'd' AND NOT (
    :refuses_generated AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = member AND attgenerated <> ''))
