"""What SQL writes outside transactions survives a power cut on all brokers."""

import pytest
from distributed import Worker
from nodes import AUTHORIZER, Cluster
from test_cluster import start_sql

from suitekit.processes import kill, run
from suitekit.servers import MAINSTEM, SqlServer
from suitekit.web import fetch


def post_rows(sql, name):
    sql.query(f"CREATE SOURCE {name} (id int) FROM WEBHOOK (topic = '{name}')")
    for number in range(20):
        fetch(f"{sql.http}/sources/{name}", {"id": number})


def is_flushed(cluster, topic):
    command = ["kafka-configs", "--bootstrap-server", cluster.address, "--describe"]
    return "flush.messages=1 " in run(MAINSTEM, *command, "--topic", topic)


def test_webhooks_and_manifests_survive_a_power_cut(tmp_path):
    with Cluster(tmp_path, 2, {}, disk_mib=1024) as cluster:
        sql = start_sql(cluster, Worker(cluster))
        sql.query("CREATE TABLE items (id int PRIMARY KEY)")
        sql.query(f"CREATE SINK copy FROM items INTO JDBC (url = 'jdbc:sqlite:{tmp_path}/copy')")
        cluster.run("topic", "create", "earlier")
        post_rows(sql, "earlier")
        post_rows(sql, "fresh")

        # It would write the manifest again.
        kill(sql.process)
        cluster.cut_power(["__cluster_metadata-0"])
        cluster.start(cluster.nodes)
        for node in cluster.nodes:
            for topic, text in [
                ("earlier", b"19}"),
                ("fresh", b"19}"),
                ("*sinks.manifest", b"items"),
            ]:
                segments = node.data.glob(f"{topic}-*/*.log")
                assert any(text in it.read_bytes() for it in segments), topic


@pytest.mark.parametrize("reason", ["topic", "brokers", "denied"])
def test_a_webhook_works_on_a_topic_that_stays_unflushed(tmp_path, reason):
    settings = {"brokers": {"mainstem.durability": "os"}, "denied": AUTHORIZER}.get(reason, {})
    with Cluster(tmp_path, 1 if reason == "denied" else 2, settings) as cluster:
        chosen = ["--config", "flush.messages=1000"] if reason == "topic" else []
        cluster.run("topic", "create", "events", *chosen)
        if reason == "denied":
            cluster.deny("DescribeConfigs", "--topic", "events")
        sql = SqlServer(cluster.address)
        cluster.callback(kill, sql.process)

        post_rows(sql, "events")
        assert reason == "denied" or not is_flushed(cluster, "events")
        warnings = (sql.home / "log").read_text().count("survives a power cut")
        assert warnings == (reason == "denied")
