"""A mirror from Apache Kafka and back keeps each offset through kills, and Spark reads on."""

import os
import random
import subprocess
import time
from pathlib import Path

from clusters import JAVA, KAFKA, LOGGING, Cluster, log_path
from mirrors import Mirror
from workload import Workload

from suitekit.processes import kill, start
from suitekit.servers import folder
from suitekit.waiting import until


class Spark:
    """A streaming query that starts from its checkpoint each time."""

    def __init__(self) -> None:
        self.home = folder()
        self.log = log_path("spark")
        self.log.write_text("")
        self.runs = 0
        java = [
            *JAVA,
            LOGGING,
            "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
            "-cp",
            os.environ["SPARK_CLASSES"],
        ]
        program = Path(__file__).with_name("SparkReader.java")
        environment = os.environ | {"SPARK_LOCAL_IP": "127.0.0.1"}
        self.process = start(
            *java,
            program,
            self.home,
            log=self.log,
            stdin=subprocess.PIPE,
            cwd=self.home,
            env=environment,
        )

    def read(self, cluster: Cluster) -> None:
        def is_done() -> bool:
            assert self.process.poll() is None, self.log.read_text()[-3000:]
            return self.log.read_text().count("read to the end") == self.runs

        self.runs += 1
        print(cluster.address, file=self.process.stdin, flush=True)
        until("Spark has read the topic", is_done, timeout_s=600)

    def assert_has_all_once(self, cluster: Cluster) -> None:
        self.read(cluster)
        lines = "".join(file.read_text() for file in self.home.glob("records/part-*")).splitlines()
        expected = [
            f"{partition} {offset} {record.value.decode()}"
            for partition in (0, 1)
            for offset, record in cluster.read("output", partition).items()
        ]
        assert sorted(lines) == sorted(expected)


def kill_leader(cluster: Cluster) -> None:
    """Kills the leader of `output`, and starts it again when the other broker leads."""

    def is_in_sync() -> bool:
        return all(
            len(it.isrs) == 2
            for topic in cluster.topics().values()
            for it in topic.partitions.values()
        )

    until("all replicas are in sync", is_in_sync)
    leader = cluster.leader("output")
    leader.kill()
    until("another leader", lambda: cluster.leader("output") is not leader)
    leader.start()


def assert_same(mirror: Mirror) -> None:
    for topic, partition in [("input", 0), ("output", 0), ("output", 1)]:
        mirror.assert_same(topic, partition)

    # Each side compacts in its own time.
    source, target = (
        {it.key: (offset, it) for offset, it in side.read("latest").items()}
        for side in (mirror.source, mirror.target)
    )
    assert source == target


def test_offsets_stay_through_kills_there_and_back(dice: random.Random) -> None:
    settings = {"transaction.state.log.min.isr": 1}
    with (
        Cluster("kafka", [1, 2], [9], settings) as old,
        Cluster("ours", [1, 2], [9], settings) as new,
    ):
        old.start(KAFKA)
        new.start()
        spark = Spark()

        mirror = Mirror(old, new, ".*")
        with Workload(old) as workload:
            workload.wait_for(20)
            spark.read(old)
            for side in (old, new):
                with mirror:
                    until("the copy exists", lambda: "output" in new.topics())
                    kill_leader(side)
                    workload.progress()
            for _ in range(5):
                with mirror:
                    time.sleep(dice.uniform(0.2, 3))
            workload.finish()

        with mirror:
            mirror.finish()
        assert_same(mirror)
        workload.check(new)

        new.transact("output", [True, False, True])
        spark.assert_has_all_once(new)

        # Compaction leaves holes inside a batch, which Kafka takes from no producer.
        first = new.bounds("latest")[1]
        new.write("latest", range(3000), keys=50)
        new.tool("configs", "--alter --topic latest --add-config segment.ms=1")
        new.write("latest", ["next segment"])
        until("compaction", lambda: first not in new.read("latest"))

        back = Mirror(new, old, ".*")
        for _ in range(4):
            with back:
                new.transact("output", [dice.random() < 0.7 for _ in range(20)])
                time.sleep(dice.uniform(0, 2))
        with back:
            back.catch_up("output")
            kill_leader(old)
            new.transact("output", [True, False])
            back.finish()
        assert_same(back)

        old.write("output", range(10))
        spark.assert_has_all_once(old)
        kill(spark.process)
