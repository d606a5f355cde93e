-- What depends on the column $2 of the table $1: one JSON object each, as `Dependent` has it.
WITH used AS (
    SELECT DISTINCT classid, objid FROM pg_depend JOIN pg_attribute ON attrelid = refobjid AND attnum = refobjsubid
    WHERE refclassid = 'pg_class'::regclass AND refobjid = $1::regclass AND attname = $2),

-- `address` names an object after COMMENT ON, and after DROP unless it has a `removal`.
found(kind, classid, objid, address, removal, creation) AS (
    SELECT 'view', 'pg_class'::regclass::oid, ev_class, '', NULL, ARRAY[]::text[]
    FROM used JOIN pg_rewrite r ON classid = r.tableoid AND objid = r.oid
    UNION ALL
    SELECT 'policy', classid, objid, format('POLICY %I ON %s', polname, polrelid::regclass), NULL, ARRAY[
        format('CREATE POLICY %I ON %s AS %s FOR %s TO %s %s %s', polname, polrelid::regclass,
            CASE WHEN polpermissive THEN 'PERMISSIVE' ELSE 'RESTRICTIVE' END,
            CASE polcmd WHEN 'r' THEN 'SELECT' WHEN 'a' THEN 'INSERT' WHEN 'w' THEN 'UPDATE'
                WHEN 'd' THEN 'DELETE' WHEN '*' THEN 'ALL' END,
            (SELECT string_agg(CASE id WHEN 0 THEN 'PUBLIC' ELSE id::regrole::text END, ', ')
                FROM unnest(polroles) id),
            'USING (' || pg_get_expr(polqual, polrelid) || ')',
            'WITH CHECK (' || pg_get_expr(polwithcheck, polrelid) || ')')]
    FROM used JOIN pg_policy p ON classid = p.tableoid AND objid = p.oid
    UNION ALL
    SELECT 'trigger', classid, objid, format('TRIGGER %I ON %s', tgname, tgrelid::regclass), NULL, ARRAY[
        pg_get_triggerdef(objid),
        format('ALTER TABLE %s %s TRIGGER %I', tgrelid::regclass,
            CASE tgenabled WHEN 'D' THEN 'DISABLE' WHEN 'R' THEN 'ENABLE REPLICA'
                WHEN 'A' THEN 'ENABLE ALWAYS' ELSE 'ENABLE' END, tgname)]
    FROM used JOIN pg_trigger t ON classid = t.tableoid AND objid = t.oid
    UNION ALL
    SELECT 'constraint', k.tableoid, k.oid, format('CONSTRAINT %I ON %s', conname, conrelid::regclass),
        format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname), ARRAY[
        format('ALTER TABLE %s ADD CONSTRAINT %I %s', conrelid::regclass, conname, pg_get_constraintdef(k.oid))]
    FROM pg_constraint k
    WHERE conrelid = $1::regclass AND contype <> 'p' AND contype <> 'n' AND EXISTS (
        SELECT FROM used WHERE (classid, objid) IN ((k.tableoid, k.oid), ('pg_class'::regclass::oid, conindid)))
    UNION ALL
    SELECT 'index', classid, objid, format('INDEX %s', objid::regclass), NULL, ARRAY[
        pg_get_indexdef(objid),
        (SELECT format('ALTER INDEX %s SET TABLESPACE %I', objid::regclass, spcname)
            FROM pg_tablespace s WHERE s.oid = reltablespace),
        (SELECT format('ALTER TABLE %s CLUSTER ON %I', indrelid::regclass, relname) WHERE indisclustered),
        (SELECT format('ALTER TABLE %s REPLICA IDENTITY USING INDEX %I', indrelid::regclass, relname)
            WHERE indisreplident)]
    FROM used JOIN pg_class c ON classid = c.tableoid AND objid = c.oid JOIN pg_index ON indexrelid = objid
    WHERE NOT EXISTS (SELECT FROM pg_constraint WHERE conindid = objid AND conrelid = indrelid))

SELECT json_build_object(
    'kind', kind,
    'title', 'the ' || pg_describe_object(classid, objid, 0),
    'removal', coalesce(removal, 'DROP ' || address),
    'creation', array_remove(creation || (
        SELECT format('COMMENT ON %s IS %L', address, description) FROM pg_description
        WHERE classoid = classid AND objoid = objid AND objsubid = 0), NULL))::text
FROM found ORDER BY objid
