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
        json_object_agg(member, json_build_object('file', relfilenode::int8, 'xid', nullif(attachment, '')::int8))
            FILTER (WHERE member <> root) AS attachments,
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
        (SELECT json_object_agg(enumlabel, e.xmin::text::int8) FROM pg_enum e WHERE enumtypid IN (t.oid, typelem)
            HAVING typelem = 0 OR bool_and(enumlabel !~ '[{},"\\]')) AS label_origins,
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
    'attributes', coalesce(cardinality(published), relnatts),
    'partitions', partitions,
    'members', member_ids,
    'attachments', attachments,
    'restriction', md5(nullif(concat(to_jsonb(e) ->> 'prqual', published), '')),
    'entry', CASE WHEN e.oid IS NOT NULL OR is_covered THEN concat_ws(':', p.oid, p.revision, e.oid) END,
    'is_filtered', (NOT (pubinsert AND pubupdate AND pubdelete AND pubtruncate)
        OR relkind = 'p' AND to_jsonb(p) ->> 'pubviaroot' IS DISTINCT FROM 'true') IS TRUE,
    'is_owned', pg_has_role(relowner, 'USAGE'),
    'owner', relowner::regrole::text,
    'is_owner_superuser', EXISTS (SELECT FROM pg_roles o WHERE rolsuper AND pg_has_role(relowner, o.oid, 'MEMBER')),
    'may_select', (has_schema_privilege(relnamespace, 'USAGE') AND (has_table_privilege(r.oid, 'SELECT')
        OR (SELECT bool_and(has_column_privilege(r.oid, number, 'SELECT')) FROM unnest(published) number))) IS TRUE,
    'may_select_some', (has_schema_privilege(relnamespace, 'USAGE')
        AND has_any_column_privilege(r.oid, 'SELECT')) IS TRUE,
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
            'label_origins', label_origins,
            'revision', a.xmin::text,
            'is_required', attnotnull,
            'is_generated', attgenerated <> '',
            'missing_value', (
                SELECT array_to_string(attmissingval, '') FROM pg_attribute leaf
                WHERE leaf.attrelid = first_leaf AND leaf.attname = a.attname AND leaf.atthasmissing)
        ) ORDER BY attnum)
        FROM pg_attribute a JOIN types ON type = atttypid
        WHERE attrelid = r.oid AND attnum > 0 AND NOT attisdropped AND (attnum = ANY (published)) IS NOT FALSE))
FROM roots r JOIN members ON root = r.oid LEFT JOIN publication p ON true
    LEFT JOIN pg_publication_rel e ON prpubid = p.oid AND prrelid = r.oid
    -- The publication's list of columns, which versions before 15 lack.
    CROSS JOIN LATERAL (
        SELECT CASE WHEN :is_source
            THEN translate(to_jsonb(e) ->> 'prattrs', '[]', '{}')::int2[] END AS published) list
ORDER BY nspname <> 'public', nspname, relname
