"""Three racks on loopback, with a folder as their bucket. No check here judges a time."""

import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from confluent_kafka import Consumer, TopicPartition
from zoned import (
    BUCKET,
    CROSSED,
    DOWNLOADED,
    FAILURES,
    FALLBACK,
    NEAREST,
    RECORD_BYTES,
    Load,
    ZonedCluster,
    metric_of,
)

from suitekit.processes import CommandError, run
from suitekit.servers import MAINSTEM, SqlServer
from suitekit.waiting import TIMEOUT_S, until, until_matches

TIER_READS = "kafka_server_brokertopicmetrics_remotefetchbytes"
ANY_SIZE = {"mainstem.replication.min.bytes": 0}


def test_records_take_the_bucket_while_the_setting_is_on_and_the_bucket_works(tmp_path):
    with ZonedCluster({"mainstem.remote.url": f"file://{tmp_path}"}) as cluster:
        cluster.start().create("events")
        with Load(cluster, "events", 150, {"linger.ms": 100}) as load:
            cluster.wait_for_more(CROSSED, 10 * RECORD_BYTES)
            assert cluster.total(DOWNLOADED) == 0

            # No object can be written below a file.
            (tmp_path / "relay").touch()
            cluster.switch("events", "bucket")
            until("the fallback", lambda: cluster.total(FALLBACK) == 1)
            assert cluster.total(FAILURES) >= 3

            (tmp_path / "relay").unlink()
            cluster.wait_for_more(DOWNLOADED, 200 * RECORD_BYTES)
            until("the end of the fallback", lambda: cluster.total(FALLBACK) == 0)

            cluster.switch("events", "direct")
            cluster.wait_for_more(CROSSED, 100 * RECORD_BYTES)

        load.check_records()
        until("no objects", lambda: not any(files for *_, files in os.walk(tmp_path / "relay")))


def test_acks_of_one_wait_for_the_followers_and_succeed_without_them(tmp_path):
    settings = ANY_SIZE | {"mainstem.replication.url": f"file://{tmp_path}"}
    with ZonedCluster(settings) as cluster:
        cluster.start().create("events", settings=BUCKET | {"min.insync.replicas": 3})
        errors = []
        producer = cluster.producer(
            {
                "acks": 1,
                "compression.type": "none",
                "on_delivery": lambda error, _: errors.append(error),
            }
        )

        for value in (b"first", b"second", b"third"):
            producer.produce("events", value)
            assert producer.flush(TIMEOUT_S) == 0
            for node in cluster.brokers:
                assert value in next(node.data.glob("events-0/*.log")).read_bytes()

        leader = cluster.leader("events")
        follower = next(node for node in cluster.brokers if node is not leader)
        follower.process.send_signal(signal.SIGSTOP)
        producer.produce("events", b"uncommitted")
        assert producer.flush(TIMEOUT_S) == 0
        assert errors == [None] * 4


def test_a_leader_that_was_replaced_in_a_stall_acknowledges_nothing(tmp_path):
    settings = {
        "mainstem.replication.url": f"file://{tmp_path}",
        "mainstem.replication.interval.ms": 1000,
    }
    with ZonedCluster(ANY_SIZE | settings) as cluster:
        cluster.start().create("events", settings=BUCKET)
        leader = cluster.leader("events")

        with Load(cluster, "events", 25, {"acks": 1, "enable.idempotence": False}) as load:
            cluster.wait_for_more(DOWNLOADED)
            leader.process.send_signal(signal.SIGSTOP)
            # Longer than `acks=1` waits for followers.
            time.sleep(4)
            leaders = "kafka_server_replicamanager_leadercount"
            until(
                "a new leader",
                lambda: any(metric_of(it, leaders) for it in cluster.brokers if it is not leader),
            )
            leader.process.send_signal(signal.SIGCONT)

        cluster.write("events", ["committed after all others"])
        keys = {
            int(it.key) for it in cluster.read("events").values() if len(it.value) == RECORD_BYTES
        }
        assert keys == set(range(len(load.latencies_s)))


def test_doctor_names_small_batches_and_missing_settings(tmp_path):
    with ZonedCluster({}) as cluster:
        for node in cluster.brokers[:2]:
            node.own_settings["mainstem.replication.url"] = f"file://{tmp_path}"
        del cluster.nodes[3].own_settings["broker.rack"]
        cluster.start()
        cluster.tool("topics", "--create --topic events --replica-assignment 1:2:3")
        assert "mainstem.replication" not in cluster.doctor()

        cluster.switch("events", "bucket")
        small = {"batch.size": 16384, "enable.idempotence": False}
        with Load(cluster, "events", 100, small):
            until_matches(cluster.doctor, "gets small batches on broker 1")
        assert "it has neither `mainstem.replication.url`" in cluster.doctor()

        with pytest.raises(CommandError, match="direct, bucket"):
            cluster.switch("events", "s3")
        cluster.commit("group", "events", 0)
        with pytest.raises(CommandError, match="would wait for it"):
            cluster.switch("__consumer_offsets", "bucket")


def test_a_follower_serves_the_tier_in_its_rack_while_it_reaches_the_bucket(tmp_path):
    (tmp_path / "bucket").mkdir()
    tiered = {"remote.storage.enable": "true", "local.retention.ms": 100}
    with ZonedCluster(NEAREST | {"remote.log.manager.task.interval.ms": 200}) as cluster:
        for node in cluster.brokers:
            (tmp_path / str(node.id)).symlink_to("bucket")
            node.own_settings["mainstem.remote.url"] = f"file://{tmp_path}/{node.id}"
        cluster.start().create("events", settings=tiered)
        cluster.transact("events", [True, False, True])
        for node in cluster.brokers:
            first = node.data / f"events-0/{0:020}.log"
            until("the first segment is tiered", lambda path=first: not path.exists())

        leader = cluster.leader("events")
        near, cut_off = (node for node in cluster.brokers if node is not leader)
        cluster.client["client.rack"] = f"zone-{near.id}"
        records = cluster.read("events")
        assert list(records) == [0, 1, 2, 8, 9, 10]
        assert metric_of(near, TIER_READS) > 0

        # If both brokers send consumers to each other, only some of them get stuck.
        (tmp_path / str(cut_off.id)).unlink()
        cluster.client["client.rack"] = f"zone-{cut_off.id}"
        with ThreadPoolExecutor(8) as readers:
            assert list(readers.map(cluster.read, ["events"] * 8)) == [records] * 8
        assert metric_of(leader, TIER_READS) > 0

        # The follower still has a manifest with the deleted records.
        cluster.delete_records("events", 8)
        settings = {
            "client.rack": f"zone-{near.id}",
            "group.id": "-",
            "auto.offset.reset": "earliest",
        }
        with closing(Consumer(cluster.client | settings)) as consumer:
            consumer.assign([TopicPartition("events", 0, 10)])
            assert consumer.poll(TIMEOUT_S).offset() == 10
            consumer.seek(TopicPartition("events", 0, 0))
            assert consumer.poll(TIMEOUT_S).offset() == 8


def test_a_view_reads_in_the_rack_that_the_chart_gives_it(tmp_path):
    with ZonedCluster(NEAREST | {"mainstem.replication.url": f"file://{tmp_path}"}) as cluster:
        cluster.start().create("events", settings=BUCKET)
        leader = cluster.leader("events")
        near = next(node for node in cluster.brokers if node is not leader)
        run(MAINSTEM, "produce", "events", "-b", cluster.address, stdin='{"n": 1}\n{"n": 2}\n')

        server = SqlServer(cluster.address, f"ksql.streams.consumer.client.rack=zone-{near.id}")
        try:
            server.query(
                "CREATE SOURCE events (n int) FROM KAFKA (topic = 'events', format = 'json')"
            )
            server.query("CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM events")
            until_matches(lambda: server.query("SELECT * FROM total"), [(3,)])
        finally:
            server.stop()
        assert metric_of(near, 'kafka_server_brokertopicmetrics_bytesout_total{topic="events"}') > 0
