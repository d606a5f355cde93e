"""With the dialect `auto`, both ports report a choice, and only a real one."""

import json

import pytest

from suitekit.processes import CommandError, run
from suitekit.servers import MAINSTEM
from suitekit.web import fetch


def test_both_ports_give_the_same_note(dev):
    dev.create("STREAM", "paid", "n INT")
    dev.produce("paid", ['{"n": 1}'])

    for query, start in [
        ("SELECT n FROM paid WHERE n = 1", "ksqlDB's"),
        ("SELECT n FROM paid WHERE n = 2", "ksqlDB's"),
        ("SELECT STRUCT(a := n) FROM paid WHERE n = 1", None),
        ("SELECT STRUCT(a := n) FROM paid WHERE n = 2", None),
        ("SELECT n FROM paid OFFSET 0", "PostgreSQL's"),
        ("SELECT n FROM topics.paid", None),
    ]:
        body = {"sql": f"{query};", "properties": {"mainstem.sql.dialect": "auto"}}
        header = fetch(dev.addresses["sql"] + "/query-stream?adhoc=true", body).splitlines()[0]
        note = json.loads(header).get("dialectNote")
        assert (note and note.split()[0]) == start, query
        assert notices_of(dev, query) == ([note] if note else []), query


def test_the_topic_of_a_sink_keeps_its_dialect_and_the_note_names_the_other_way(dev):
    dev.produce("hits", ['{"ms": 900}'])
    dev.query("CREATE SOURCE hits FROM KAFKA (topic = 'hits')")
    dev.query("CREATE SINK slow FROM (SELECT * FROM hits) INTO KAFKA (topic = 'slow')")
    dev.query("FLUSH slow")

    rows = run(MAINSTEM, "sql", "-e", "SELECT * FROM slow", "--url", dev.addresses["sql"])
    assert rows.split() == ["MS", "900"]
    assert notices_of(dev, "SELECT * FROM slow") == [
        "this reads the topic slow in ksqlDB's dialect of SQL. For PostgreSQL's, write topics.slow."
    ]
    assert notices_of(dev, "SELECT * FROM topics.slow") == []
    assert "differ in log()" in notices_of(dev, "SELECT log(ms) FROM slow")[0]


def test_a_missing_table_in_a_schema_is_not_taken_for_a_topic(dev):
    dev.query("CREATE SCHEMA ledger")
    for name, reason in {
        "ledger.nope": 'relation "ledger.nope" does not exist',
        "public.nope": 'relation "public.nope" does not exist',
        "pg_catalog.nope": 'relation "pg_catalog.nope" does not exist',
        "dotted.topic": "backticks",
    }.items():
        with pytest.raises(CommandError, match=reason):
            run(MAINSTEM, "sql", "-e", f"SELECT * FROM {name}", "--url", dev.addresses["sql"])


def notices_of(dev, query):
    notices = []
    with dev.connect() as connection:
        connection.execute("SET mainstem.sql.dialect = auto")
        connection.add_notice_handler(lambda it: notices.append(it.message_primary))
        connection.execute(query)
    return notices
