-- One JSON object for each table, as `Facts` in shapes.rs has it. Object ids below 16384 are built in.
WITH RECURSIVE
publication AS (SELECT xmin AS revision, * FROM pg_publication WHERE pubname = :publication),

roots AS MATERIALIZED (
    SELECT c.*, nspname, (
        SELECT (indkey::int2[])[0:indnkeyatts - 1] FROM pg_index
        WHERE indrelid = c.oid AND indimmediate AND indisvalid
            AND (indisprimary OR indisreplident AND relkind = 'r')
            AND NOT EXISTS (
                SELECT FROM pg_attribute
                WHERE attrelid = c.oid AND attnum = ANY (indkey) AND attgenerated <> '')
        ORDER BY indisreplident AND relkind = 'r' DESC LIMIT 1) AS key
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND c.oid >= 16384
        -- By default, a plain connector captures each partition as a table.
        AND CASE WHEN :is_source OR (SELECT to_jsonb(p) ->> 'pubviaroot' = 'true' FROM publication p)
            THEN NOT relispartition ELSE relkind = 'r' END
        AND nspname <> 'information_schema' AND :condition
        AND NOT EXISTS (
            SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')),

-- Each table with its partitions. pg_partition_tree would lock them, and ignore the snapshot.
tree(root, has_key, member, kind, attachment) AS (
    SELECT oid, key IS NOT NULL, oid, relkind, '' FROM roots
    UNION ALL
    SELECT root, has_key, c.oid, relkind, i.xmin::text
    FROM tree JOIN pg_inherits i ON inhparent = member JOIN pg_class c ON c.oid = inhrelid
    WHERE kind = 'p'),

members AS MATERIALIZED (
    SELECT root,
        min(member) FILTER (WHERE kind = 'r') AS first_leaf,
        md5(string_agg(concat_ws(':', member, relfilenode, attachment), ',' ORDER BY member)
            FILTER (WHERE member <> root)) AS partitions,
        json_agg(member::int8 ORDER BY member) FILTER (WHERE member <> root) AS member_ids,
        json_agg(member::regclass::text ORDER BY member)
            FILTER (WHERE relpersistence = 'u' OR kind = 'f') AS unlogged,
        json_agg(member::regclass::text ORDER BY member)
            FILTER (WHERE CASE WHEN relreplident = 'f'
                THEN :refuses_generated AND EXISTS (
                    SELECT FROM pg_attribute WHERE attrelid = member AND attgenerated <> '')
                ELSE NOT (has_key AND EXISTS (
                    SELECT FROM pg_index WHERE indrelid = member AND (
                        indisprimary AND (relreplident = 'd' OR indisreplident)
                        OR indisreplident AND member = root AND kind = 'r')
                    AND NOT EXISTS (
                        SELECT FROM pg_attribute
                        WHERE attrelid = member AND attnum = ANY (indkey) AND attgenerated <> '')))
                END) AS without_identity,
        bool_or(member IN (
            SELECT relid FROM publication, pg_get_publication_tables(pubname::text)
            WHERE NOT :owns_publication)) AS is_covered
    FROM tree JOIN pg_class c ON c.oid = member GROUP BY root),

used AS MATERIALIZED (
    SELECT DISTINCT atttypid AS type FROM roots JOIN pg_attribute ON attrelid = roots.oid WHERE attnum > 0),

-- A domain is its base type.
bases(type, base, modifier) AS (
    SELECT type, type, -1 FROM used
    UNION ALL
    SELECT type, typbasetype, greatest(modifier, typtypmod)
    FROM bases JOIN pg_type t ON t.oid = base WHERE typtype = 'd'),

-- The types that a type is made of. A renamed label or a new field changes the text of values.
parts(type, part) AS (
    SELECT type, type FROM used WHERE type >= 16384
    UNION
    SELECT type, coalesce(atttypid, greatest(typbasetype, typelem))
    FROM parts JOIN pg_type t ON t.oid = part LEFT JOIN pg_attribute ON attrelid = typrelid AND attnum > 0),

details AS MATERIALIZED (
    SELECT type, md5(string_agg(DISTINCT concat_ws(':', part, attnum, atttypid), ',')) AS details,
        string_agg(left(md5(e.xmin::text || enumlabel), 8), '' ORDER BY e.oid) AS labels
    FROM parts JOIN pg_type t ON t.oid = part LEFT JOIN pg_enum e ON enumtypid = part
        LEFT JOIN pg_attribute ON attrelid = typrelid AND attnum > 0
    GROUP BY type),

-- The columns that name the locale of a database depend on the version.
locale AS MATERIALIZED (
    SELECT coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale', datcollate::text) AS name
    FROM pg_database d WHERE datname = current_database()),

types AS MATERIALIZED (
    SELECT type, modifier, details, labels, t.oid < 16384 AS is_built_in,
        ltrim(typname, '_') AS base_name,
        (SELECT json_agg(enumlabel ORDER BY enumsortorder) FROM pg_enum
            WHERE enumtypid IN (t.oid, typelem)) AS enum_order,
        CASE WHEN t.oid < 16384 THEN typname::text
            WHEN typcategory = 'A' AND typdelim = ',' THEN '_text' ELSE 'text' END AS type_name
    FROM bases JOIN pg_type t ON t.oid = base LEFT JOIN details USING (type) WHERE typtype <> 'd')

SELECT json_build_object(
    'namespace', nspname,
    'name', relname,
    'oid', r.oid::int8,
    'file', concat(relfilenode, partitions),
    'attributes', relnatts,
    'partitions', partitions,
    'members', member_ids,
    'entry', CASE WHEN e.oid IS NOT NULL OR is_covered THEN concat_ws(':', p.oid, p.revision, e.oid) END,
    'is_filtered', (NOT (pubinsert AND pubupdate AND pubdelete AND pubtruncate)
        OR relkind = 'p' AND to_jsonb(p) ->> 'pubviaroot' IS DISTINCT FROM 'true'
        OR coalesce(to_jsonb(e) ->> 'prqual', to_jsonb(e) ->> 'prattrs') IS NOT NULL) IS TRUE,
    'is_owned', pg_has_role(relowner, 'USAGE'),
    'owner', relowner::regrole::text,
    'may_select', (has_schema_privilege(relnamespace, 'USAGE') AND has_table_privilege(r.oid, 'SELECT')) IS TRUE,
    'key', key,
    'key_origin', (
        SELECT coalesce(k.oid, indexrelid)::int8
        FROM pg_index LEFT JOIN pg_constraint k ON conrelid = r.oid AND conindid = indexrelid AND contype <> 'f'
        WHERE indrelid = r.oid AND (indisprimary OR indisreplident) ORDER BY indisreplident DESC LIMIT 1),
    'without_identity', without_identity,
    'unlogged', unlogged,
    'has_heirs', relkind = 'r' AND EXISTS (SELECT FROM pg_inherits WHERE inhparent = r.oid),
    'columns', (
        SELECT json_agg(json_build_object(
            'number', attnum,
            'name', attname,
            'type_name', type_name,
            'base_name', base_name,
            'enum_order', enum_order,
            'locale', (
                SELECT CASE collprovider WHEN 'd' THEN (TABLE locale) ELSE collname::text END
                FROM pg_collation l WHERE l.oid = attcollation),
            'is_deterministic', (SELECT collisdeterministic FROM pg_collation l WHERE l.oid = attcollation),
            'modifier', CASE WHEN is_built_in THEN greatest(atttypmod, modifier) ELSE -1 END,
            'details', details,
            'labels', labels,
            'revision', a.xmin::text,
            'is_required', attnotnull,
            'is_generated', attgenerated <> '',
            'missing_value', (
                SELECT array_to_string(attmissingval, '') FROM pg_attribute leaf
                WHERE leaf.attrelid = first_leaf AND leaf.attname = a.attname AND leaf.atthasmissing)
        ) ORDER BY attnum)
        FROM pg_attribute a JOIN types ON type = atttypid
        WHERE attrelid = r.oid AND attnum > 0 AND NOT attisdropped))
FROM roots r JOIN members ON root = r.oid LEFT JOIN publication p ON true
    LEFT JOIN pg_publication_rel e ON prpubid = p.oid AND prrelid = r.oid
ORDER BY nspname <> 'public', nspname, relname
