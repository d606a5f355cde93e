"""With the dialect `auto`, both ports report a choice, and only a real one."""

import json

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


def notices_of(dev, query):
    notices = []
    with dev.connect() as connection:
        connection.execute("SET mainstem.sql.dialect = auto")
        connection.add_notice_handler(lambda it: notices.append(it.message_primary))
        connection.execute(query)
    return notices
