"""The suite `standby-cost`: counts what two sites send to their bucket. Prints a line of JSON.

Usage: standby_cost.py FOLDER
"""

import json
import sys
import time
from pathlib import Path

from confluent_kafka import Producer
from gateway import Gateway
from nodes import BINARY, Cluster, login, mainstem
from run import check
from servers import S3, seaweedfs

from suitekit.processes import running
from suitekit.waiting import TIMEOUT_S, until

NODES = [1, 2, 3]
# What `cluster init --standby` sets.
SITES = {
    "mainstem.backup.url": "s3://data",
    "mainstem.sites": "primary,standby",
    "mainstem.backup.interval.ms": "2000",
    "mainstem.backup.max.hold.ms": "250",
    "mainstem.backup.thinning.ms": "900000",
}
# This includes one of the points that an idle site makes.
IDLE_S = 90
# They take a minute, after which the metadata is written again.
MEASURED_POINTS = 30
# Each partition with records has an entry in the index, as each 8 MiB of a large one has.
PARTITIONS = 300


def figure(text: str) -> None:
    print(f"figure: {text}", file=sys.stderr)


def write(producer: Producer, partitions: range) -> None:
    for partition in partitions:
        producer.produce("wide", b"record", partition=partition)
    assert producer.flush(TIMEOUT_S) == 0


def standby_rows(standby: Cluster) -> list[dict[str, object]]:
    status = mainstem("standby", "status", "-c", standby.files[0], "-o", "json")
    return list(json.loads(status))


def wait_for_standby(standby: Cluster) -> None:
    since_ms = time.time() * 1000
    until(
        "the standby",
        lambda: all((row["point_time_ms"] or 0) > since_ms for row in standby_rows(standby)),
    )


def bytes_per_point(gateway: Gateway, producer: Producer, standby: Cluster) -> float:
    """Returns what both sites move for a point with one new record."""

    def points() -> int:
        return sum(it[0] == "PUT" and "/points/" in it[1] for it in gateway.requests)

    wait_for_standby(standby)
    gateway.requests.clear()
    while points() < MEASURED_POINTS:
        write(producer, range(1))
        time.sleep(1)
    return sum(size for _, _, size in gateway.requests) / points()


def a_standby_costs_what_changes(folder: Path, s3: S3) -> None:
    gateway = Gateway(s3.port, lambda _: None)
    settings = login(gateway.server_address[1]) | SITES
    with (
        Cluster(folder / "a", NODES, settings | {"mainstem.site": "primary"}, 3) as active,
        Cluster(folder / "b", NODES, settings | {"mainstem.site": "standby"}, 3) as standby,
    ):
        active.format()
        standby.format()
        active.start()
        for file in standby.files:
            standby.enter_context(running([BINARY, "server", str(file)], file.parent))
        active.run("topic", "create", "wide", "-p", PARTITIONS, "--replication-factor", 1)
        producer = Producer({"bootstrap.servers": active.address, "log_level": 0})

        # Without a point, `standby status` fails.
        write(producer, range(PARTITIONS))
        active.run("backup", "now")
        small = bytes_per_point(gateway, producer, standby)
        for _ in range(9):
            write(producer, range(PARTITIONS))
            active.run("backup", "now")
        large = bytes_per_point(gateway, producer, standby)
        figure(f"a point moves {small:.0f} bytes, and {large:.0f} with ten times the chunks")
        assert large < 2 * small

        wait_for_standby(standby)
        time.sleep(15)
        gateway.requests.clear()
        begun = time.monotonic()
        ages = []
        while (idle_s := time.monotonic() - begun) < IDLE_S:
            time.sleep(1)
            ages += [active.metric("mainstem_backup_age_seconds", it) for it in range(3)]
            assert active.metric("mainstem_standby_delay_seconds") < 20
        rate = len(gateway.requests) / idle_s
        listings = sum("list-type" in path for _, path, _ in gateway.requests) / idle_s
        figure(f"idle: {rate:.1f} requests a second, of which {listings:.1f} are listings")
        figure(f"idle: the age of the newest point is at most {max(ages):.1f} s")
        assert rate < 5
        assert max(ages) < 10
        assert all(row["delay_seconds"] < 20 for row in standby_rows(standby))

        # An idle site runs, and the first record after the silence arrives.
        refusal = mainstem("standby", "take-over", "-c", standby.files[0], code=2)
        assert "still runs" in refusal
        producer.produce("wide", b"last", partition=1)
        assert producer.flush(TIMEOUT_S) == 0
        wait_for_standby(standby)
        copies = (folder / "b").glob("*/data/wide-1/*.log")
        assert any(b"last" in segment.read_bytes() for segment in copies)
        assert "is intact" in mainstem("backup", "verify", "-c", standby.files[0])


if __name__ == "__main__":
    with seaweedfs(Path(sys.argv[1]) / "s3") as store:
        check(a_standby_costs_what_changes, Path(sys.argv[1]), store)
