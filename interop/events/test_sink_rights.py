"""A sink has the rights of its owner, with the settings of `security init`."""

import psycopg
import pytest
from services import Service
from team_platform import Platform

from suitekit.servers import until

COPY = "CREATE OR REPLACE SINK pay.copy FROM shop.clicks INTO KAFKA (topic = 'pay-copy'{})"


def test_a_sink_needs_the_rights_of_its_owner():
    platform = Platform()
    query = platform.query

    def refuse(user, statement, reason="needs the right|must be owner|does not exist"):
        with pytest.raises(psycopg.Error, match=reason):
            query(user, statement)

    platform.run("ada", "topic create shop-clicks")
    platform.run("ada", "produce shop-clicks -K |", 'secret|{"id": 1}\nk|private\n')
    query("ada", "CREATE SCHEMA shop")
    query("eve", "CREATE SCHEMA pay")
    query("ada", "CREATE SOURCE shop.clicks (id int) FROM KAFKA (topic = 'shop-clicks')")
    refuse("eve", COPY.format(""))
    refuse("ada", "CREATE SINK shop.out FROM shop.clicks INTO KAFKA (topic = 'pay-in')")
    refuse(
        "ada",
        "CREATE SINK shop.out FROM shop.clicks INTO KAFKA (topic = 'shop-out', dead_letter_topic = 'pay-in')",
    )

    query("ada", "CREATE SINK shop.out FROM shop.clicks INTO KAFKA (topic = 'shop-out')")
    query("bob", "FLUSH shop.out")
    assert query("bob", "SHOW REJECTED ROWS FROM shop.out")[0][4] == "private"
    assert query("eve", "SHOW SINKS") == []
    refuse("eve", "SHOW REJECTED ROWS FROM shop.out")
    for verb in ["RETRY", "DISCARD"]:
        refuse("eve", f"{verb} REJECTED ROWS FROM shop.out", "there is no sink")
        refuse("viewer", f"{verb} REJECTED ROWS FROM shop.out", "must be owner|there is no sink")
    assert ("failed again", "1") in query("bob", "RETRY REJECTED ROWS FROM shop.out")
    refuse("viewer", "DROP SINK shop.out")
    refuse("ada", 'ALTER SINK shop.out OWNER TO "Group:pay"', "must be member")
    query("bob", "DROP SINK shop.out")

    refuse("eve", 'DESCRIBE topics."shop-clicks"')

    # Write is enough for a sink. A view with retention also shows its topic, and lets it expire.
    platform.run("eve", "topic create pay-inbox --config retention.ms=86400000")
    platform.run("admin", "acl allow Group:shop write --topic pay-inbox")
    inbox = "CREATE SINK shop.inbox FROM (TABLE shop.quiet) INTO KAFKA (topic = 'pay-inbox')"
    query("ada", "CREATE SOURCE shop.quiet (id int) FROM WEBHOOK")
    until(lambda: query("ada", inbox) == [], ignoring=(psycopg.Error,))
    query("ada", "DROP SINK shop.inbox")
    recent = """CREATE MATERIALIZED VIEW shop.recent WITH (retention = '1 day', kafka_topic = '{}')
        AS TABLE shop.clicks"""
    refuse("ada", recent.format("pay-inbox"), "needs the right")
    query("ada", recent.format("shop-recent"))
    refuse("eve", "TABLE shop.recent")

    # The server's own login must be enough to follow a connector's offsets.
    with Service() as service:
        for path in ["first", "second"]:
            into = f"HTTP (url = '{service.url}/{path}')"
            query("admin", f"CREATE OR REPLACE SINK hook FROM shop.clicks INTO {into}")
            query("admin", "FLUSH hook")
        assert service.rows == [{"id": 1}]
        until(lambda: query("admin", "SHOW SINK hook")[0][1] == "running")
        query("admin", "DROP SINK hook")

    # A grant opens the rows of a source, and not its records.
    query("ada", 'GRANT SELECT ON shop.clicks TO "Group:pay"')
    refuse("eve", COPY.format(", dead_letter_topic = 'pay-dead'"))
    refuse("eve", COPY.format(", format = 'original'"), "needs the right")
    refuse("eve", COPY.format(", tombstones = 'pass'"), "needs the right")
    query("eve", COPY.format(""))
    query("eve", "FLUSH pay.copy")
    assert query("eve", 'SELECT id, rowkey FROM topics."pay-copy"') == [(1, None)]
    assert query("eve", "SHOW REJECTED ROWS FROM pay.copy")[0][3:] == ("[hidden]", "")

    # Only its owner's team goes on at the position of a dropped sink.
    ids = "CREATE SINK {} FROM (SELECT id FROM shop.clicks) INTO KAFKA (topic = 'pay-inbox')"
    for user, sink, count in [("ada", "shop.a", 1), ("eve", "pay.b", 2), ("bob", "shop.c", 2)]:
        for statement in [ids, "FLUSH {}", "DROP SINK {}"]:
            query(user, statement.format(sink))
        assert query("eve", 'SELECT count(*) FROM topics."pay-inbox"') == [(count,)]

    query("ada", 'REVOKE SELECT ON shop.clicks FROM "Group:pay"')
    until(lambda: query("eve", "SHOW SINK pay.copy")[0][1] == "failed")
