-- The entries of a publication for whose sake PostgreSQL refuses updates. It locks no table.
WITH RECURSIVE tree(root, member) AS (
    SELECT prrelid, prrelid FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid
    WHERE pubname = :publication
    UNION ALL
    SELECT root, c.oid FROM tree JOIN pg_inherits ON inhparent = member JOIN pg_class c ON c.oid = inhrelid
    WHERE relispartition)

SELECT DISTINCT root::regclass
FROM tree JOIN pg_class c ON c.oid = member
    LEFT JOIN pg_index ON indrelid = member AND indimmediate AND indisvalid
        AND (indisprimary AND relreplident = 'd' OR indisreplident)
WHERE relkind = 'r' AND (
    relreplident <> 'f' AND indrelid IS NULL
    OR :refuses_generated AND EXISTS (
        SELECT FROM pg_attribute WHERE attrelid = member AND attgenerated <> ''
            AND (relreplident = 'f' OR attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1]))))
