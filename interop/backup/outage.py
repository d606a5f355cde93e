"""The suite `bucket-outage`: the bucket of tiered storage and of backups is down for ten minutes. Prints a line of JSON.

Usage: outage.py FOLDER
"""

import contextlib
import sys
import time
from pathlib import Path

from confluent_kafka import Consumer, Producer, TopicPartition
from nodes import Cluster, login, mainstem
from run import check
from servers import S3, Proxy, seaweedfs
from tiering import MIB, Records, doctor, local_start, read, records, write

from suitekit.waiting import TIMEOUT_S, until

NODES = [1, 2, 3]
# Longer than the timeouts of two requests.
QUARTER_S = 150
# A request to a silent bucket takes 60 seconds, so nothing that waits for one passes.
MAX_DELAY_S = 20


def consumer_at(cluster: Cluster, offset: int) -> contextlib.closing[Consumer]:
    settings = {
        "group.id": "g",
        "enable.auto.commit": False,
        "auto.offset.reset": "error",
        "log_level": 0,
    }
    consumer = Consumer(settings | {"bootstrap.servers": cluster.address})
    consumer.assign([TopicPartition("t", 0, offset)])
    return contextlib.closing(consumer)


def take(consumer: Consumer, count: int) -> Records:
    return [(it.key(), it.value()) for it in consumer.consume(count, TIMEOUT_S)]


def use_the_tail(cluster: Cluster, written: Records) -> None:
    """Writes and reads a record each second, for a quarter of the outage."""
    producer, delays = (
        Producer({"bootstrap.servers": cluster.address, "enable.idempotence": True}),
        [],
    )
    with consumer_at(cluster, len(written)) as consumer:
        for key, value in records(QUARTER_S):
            time.sleep(1)
            begun = time.monotonic()
            producer.produce("t", value, key)
            assert producer.flush(TIMEOUT_S) == 0 and take(consumer, 1) == [(key, value)]
            delays.append(time.monotonic() - begun)
            written.append((key, value))
    delays.sort()
    print(
        f"figure: from produce to consume, median {delays[len(delays) // 2]:.3f} s, at most {delays[-1]:.3f} s",
        file=sys.stderr,
    )
    assert delays[-1] < MAX_DELAY_S


def ten_minutes_without_the_bucket_lose_nothing(folder: Path, s3: S3) -> None:
    """Tiering has its default intervals. The bucket is silent and refuses in turns, and all brokers are killed halfway."""
    proxy = Proxy(s3.port)
    settings = login(proxy.server_address[1]) | {
        "mainstem.remote.url": "s3://data",
        "mainstem.backup.interval.ms": "10000",
    }
    with Cluster(folder / "old", NODES, settings | {"default.replication.factor": "3"}) as cluster:

        def all_start_at(offset: int) -> bool:
            return all(local_start(cluster, node) == offset for node in NODES)

        cluster.start()
        cluster.create_tiered("t", MIB)
        cluster.run("topic", "create", "plain", "-p", 1)
        written, plain = write(cluster, "t", records(300)), []
        until("upload", lambda: all_start_at(300))
        cluster.wait_for_point()
        proxy.is_down = True
        with consumer_at(cluster, 0) as waiting:
            for quarter in range(4):
                proxy.is_silent = quarter % 2 == 0
                if quarter == 2:
                    cluster.close()
                    cluster.start()
                plain += write(cluster, "plain", records(10))
                written += write(cluster, "t", records(10))
                use_the_tail(cluster, written)
                findings = doctor(cluster)
                assert (
                    "cannot use its remote store" in findings
                    and "has made no restore point" in findings
                ), findings
                assert all_start_at(300) and waiting.poll(0) is None
            proxy.is_down, back = False, time.monotonic()
            assert take(waiting, len(written)) == written
        cluster.wait_for_point()
        until(
            "recovery",
            lambda: (
                all_start_at(len(written))
                and not any(map(doctor(cluster).count, ("remote", "restore point")))
            ),
        )
        print(
            f"figure: all is uploaded, and has left the disks, {time.monotonic() - back:.0f} s after the outage",
            file=sys.stderr,
        )
    with Cluster(folder / "new", [1], settings) as new:
        assert "is intact" in mainstem("backup", "verify", "-c", new.files[0])
        mainstem("restore", "-c", new.files[0])
        new.start()
        assert read(new, "t") == written and read(new, "plain") == plain


if __name__ == "__main__":
    with seaweedfs(Path(sys.argv[1]) / "s3") as store:
        check(ten_minutes_without_the_bucket_lose_nothing, Path(sys.argv[1]), store)
