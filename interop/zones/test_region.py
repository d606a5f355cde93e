"""Three zones in network namespaces, and SeaweedFS with the latency of a cloud."""

import contextlib
import itertools
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from clusters import JAVA, KAFKA, OURS, log_path
from distant_bucket import Fault
from namespaces import region
from zoned import BUCKET, DOWNLOADED, FAILURES, FALLBACK, LARGE_BATCHES, RECORD_BYTES, SHRINKS, Load

from suitekit.measurements import CpuTimer
from suitekit.processes import run
from suitekit.waiting import until, until_matches

TIER = {"mainstem.remote.url": "s3://data"}
OWN_STORE = {"mainstem.replication.url": "s3://data"}
RECORDS_PER_S = 10_000_000 // RECORD_BYTES

pytestmark = pytest.mark.skipif(
    not Path(os.environ["SEAWEEDFS"]).exists(), reason="no micromamba to install SeaweedFS"
)


def measure(site, path, seconds):
    cluster = site.cluster
    cluster.create(path, 12, {"mainstem.replication": path})
    timers = [CpuTimer(node.process.pid) for node in cluster.brokers]
    crossed_before = site.crossed_bytes()

    with (
        Load(cluster, path, RECORDS_PER_S, LARGE_BATCHES) as load,
        Load(cluster, "ordinary", 5, {"linger.ms": 0}) as ordinary,
    ):
        time.sleep(seconds)

    produced = len(load.latencies_s) * RECORD_BYTES
    figures = {
        "bytes between zones per byte": (site.crossed_bytes() - crossed_before) / produced,
        "CPU seconds per GB": sum(it.seconds() for it in timers) / produced * 1e9,
        "p50 in ms": load.percentile_ms(50),
        "p99 in ms": load.percentile_ms(99),
        "p50 of an ordinary topic in ms": ordinary.percentile_ms(50),
        "p99 of an ordinary topic in ms": ordinary.percentile_ms(99),
    }
    cluster.wait_for_equal_replicas(path)
    return figures


def test_almost_nothing_crosses_zones(tmp_path):
    with region(tmp_path, TIER) as site:
        site.cluster.start().create("ordinary", 3)
        direct = measure(site, "direct", 40)
        bucket = measure(site, "bucket", 120)

        with log_path("figures").with_suffix(".txt").open("w") as table:
            print(f"{'10 MB/s':32}{'direct':>10}{'bucket':>10}", file=table)
            for name in direct:
                print(f"{name:32}{direct[name]:10.3f}{bucket[name]:10.3f}", file=table)

        assert direct["bytes between zones per byte"] > 2
        assert bucket["bytes between zones per byte"] < 0.05
        assert site.cluster.total(SHRINKS) == 0
        # A topic that waited for any request to the bucket would take 40 ms more.
        ordinary = "p50 of an ordinary topic in ms"
        assert bucket[ordinary] < direct[ordinary] + 20


def test_no_fault_of_the_bucket_stops_writes_or_leaves_objects(tmp_path):
    with region(tmp_path, TIER | {"mainstem.replication.sweep.ms": 8000}) as site:
        cluster = site.cluster.start()
        # librdkafka may have one batch in flight for each partition, which limits its rate.
        assignment = ",".join(["1:2:3"] * 4)
        cluster.tool("topics", f"--create --topic events --replica-assignment {assignment}")
        cluster.switch("events", "bucket")
        foreign = "relay/another-cluster/main/1/0/1"
        site.store.put(foreign, b"stays")

        with Load(cluster, "events", 150, LARGE_BATCHES) as load:
            cluster.wait_for_more(DOWNLOADED)
            for fault in Fault:
                first_write = len(load.latencies_s)
                site.proxy.fault = fault
                cluster.wait_for_more(FAILURES, 3)
                until(f"the fallback after {fault}", lambda: cluster.total(FALLBACK) > 0)
                if fault in (Fault.THROTTLES, Fault.RETURNS_WRONG_BYTES):
                    until_matches(cluster.doctor, "replicates directly despite")

                site.proxy.fault = None
                until("the end of the fallback", lambda: cluster.total(FALLBACK) == 0)
                cluster.wait_for_more(DOWNLOADED, 300 * RECORD_BYTES)
                assert "replicates directly" not in cluster.doctor()
                print(f"{fault}: a write took up to {max(load.latencies_s[first_write:]):.1f} s")

        assert load.percentile_ms(100) < 3000
        assert cluster.total(SHRINKS) == 0
        load.check_records()

        with Load(cluster, "events", 150, LARGE_BATCHES):
            cluster.wait_for_more(DOWNLOADED, 300 * RECORD_BYTES)
            cluster.leader("events").kill()
            cluster.wait_for_more(DOWNLOADED, 300 * RECORD_BYTES)
        until("the sweep", lambda: site.store.paths("relay") == [foreign])


@contextlib.contextmanager
def turmoil(site, topic):
    """Switches the topic's setting, and lets the bucket fail in each way."""
    is_over = threading.Event()

    def harm():
        for fault in itertools.cycle(Fault):
            for path, state in [("bucket", None), ("bucket", fault), ("direct", None)]:
                site.proxy.fault = state
                site.cluster.switch(topic, path)
                if is_over.wait(1 if path == "direct" else 1.5):
                    return

    downloaded = site.cluster.total(DOWNLOADED)
    harming = ThreadPoolExecutor(1).submit(harm)
    try:
        yield
    finally:
        is_over.set()
        harming.result()
        site.proxy.fault = None
    assert site.cluster.total(DOWNLOADED) > downloaded
    site.cluster.switch(topic, "bucket")


@pytest.mark.parametrize("third", [OURS, KAFKA])
def test_javas_transactions_and_share_groups_work_in_turmoil(tmp_path, third):
    with region(tmp_path, OWN_STORE | {"mainstem.replication.min.bytes": 0}, (1,)) as site:
        cluster = site.cluster
        for node, software in zip(cluster.brokers, [OURS, OURS, third], strict=True):
            node.format()
            node.launch(software)
        for node in cluster.brokers:
            node.wait_until_ready()

        # Kafka does not know the setting, so commands go to a broker that does.
        cluster.address = cluster.nodes[1].addresses["broker"]
        cluster.create("orders", 3)
        cluster.run(
            "config",
            "set",
            "group",
            "queue",
            "share.auto.offset.reset=earliest",
            "share.isolation.level=read_committed",
        )

        program = Path(__file__).with_name("Orders.java")
        with turmoil(site, "orders"):
            run(*JAVA, "-cp", os.environ["KAFKA_CLASSES"], program, cluster.address)
        assert cluster.total(FAILURES) > 0
        cluster.wait_for_equal_replicas("orders")


def test_compaction_undo_and_restores_work_in_turmoil(tmp_path):
    settings = OWN_STORE | {
        "mainstem.replication.min.bytes": 0,
        "mainstem.undo.retention.ms": 3_600_000,
        "mainstem.backup.url": f"file://{tmp_path}/backup",
    }
    with region(tmp_path, settings) as site:
        cluster = site.cluster.start()

        # The first upload to a new store can outlast all the writes of the next step.
        cluster.create("warm-up", 3, BUCKET)
        with Load(cluster, "warm-up", 50, LARGE_BATCHES):
            cluster.wait_for_more(DOWNLOADED, 100 * RECORD_BYTES)

        cluster.create("prices", 1, {"cleanup.policy": "compact", "max.compaction.lag.ms": 1000})
        with turmoil(site, "prices"):
            for version in range(15):
                cluster.write("prices", [version] * 10)
            until("compaction", lambda: list(cluster.read("prices")) == list(range(140, 150)))

        cluster.create("events", 1, BUCKET)
        with turmoil(site, "events"), Load(cluster, "events", 50, LARGE_BATCHES) as load:
            cluster.wait_for_more(DOWNLOADED, 100 * RECORD_BYTES)
            cluster.wait_for_more(FAILURES)
            before_point = len(load.latencies_s)
            point = cluster.run("backup", "now").split()[2]
            cluster.delete_records("events", 20)
            cluster.run("undo", "records", "events")
            cluster.wait_for_more(DOWNLOADED)
        load.check_records()

        cluster.tool("topics", "--delete --topic events")
        cluster.run("undo", "topic", "events")
        load.check_records()
        with Load(cluster, "events", 50, LARGE_BATCHES):
            cluster.wait_for_more(DOWNLOADED)

        source = ["-c", cluster.nodes[1].file(), "--point", point]
        cluster.run("backup", "restore-topic", "events", *source, "--as", "restored")
        keys = [int(it.key) for it in cluster.read("restored").values()]
        assert keys == list(range(len(keys))) and len(keys) >= before_point
