"""Measures tiered storage and backups. Prints a line of JSON for each value.

Usage: bench.py FOLDER GROUP MIB RUNS
"""

import contextlib
import json
import os
import select
import shutil
import socket
import socketserver
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import long_tier
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec
from nodes import CLUSTER_ID, TIERING, Cluster, login, mainstem
from servers import S3, Settings, seaweedfs

from suitekit.measurements import CpuTimer, report
from suitekit.processes import running
from suitekit.waiting import until
from suitekit.web import HTTP

FOLDER, GROUP, MIB, RUNS = Path(sys.argv[1]), sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
SEGMENT_MIB = 32
WARM_UP_PASSES = 5
IN_FOLDER = TIERING | {"mainstem.remote.url": f"file://{FOLDER}/bucket"}
REQUESTS = "mainstem_remote_requests_total"


def produce(cluster: Cluster, mib: int) -> None:
    cluster.run("perf", "produce", "t", "-n", mib << 10, "-s", 1024, "-X", "batch.size=262144")


def fill(cluster: Cluster) -> None:
    """The last segment stays local, and is not read."""
    cluster.create_tiered("t", SEGMENT_MIB << 20)
    produce(cluster, MIB + SEGMENT_MIB)
    cluster.wait_until_tiered("t")


def consume(cluster: Cluster) -> float:
    return cluster.json("perf", "consume", "t", "-n", MIB << 10)["mib_per_second"]


def restart(cluster: Cluster) -> None:
    """Empties the broker's cache of the tier."""
    cluster.close()
    cluster.start()


def kafka() -> None:
    name = "consume from the tier in a folder"
    settings = TIERING | {
        "remote.log.storage.system.enable": "true",
        "remote.log.storage.manager.class.name": "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
        "rsm.config.dir": str(FOLDER / "kafka"),
        "remote.log.metadata.manager.listener.name": "PLAINTEXT",
        "rlmm.config.remote.log.metadata.topic.replication.factor": "1",
        "rlmm.config.remote.log.metadata.topic.min.isr": "1",
        "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
    }
    with (
        Cluster(FOLDER / "ours", [1], IN_FOLDER) as ours,
        Cluster(FOLDER / "kafka", [1], settings) as peer,
    ):
        java, file = json.loads(os.environ["PEER_JAVA"]), str(peer.files[0])
        subprocess.run(
            [*java, "kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", file],
            capture_output=True,
            check=True,
        )
        jvm = peer.enter_context(running([*java, "kafka.Kafka", file], peer.folder))
        until("Kafka", lambda: "Kafka Server started" in (peer.folder / "log").read_text())
        ours.start()
        fill(ours)
        fill(peer)
        # For Java's compiler.
        for _ in range(WARM_UP_PASSES):
            consume(peer)
        for _ in range(RUNS):
            restart(ours)
            report(name, "MiB/s", consume(ours))
            timer = CpuTimer(jvm.pid)
            report(name, "MiB/s", consume(peer), "peer", timer.jit_share())


class Distance(socketserver.ThreadingTCPServer):
    """Delays each request to an HTTP server by 50 ms."""

    daemon_threads, request_queue_size = True, 128

    def __init__(self, port: int) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.port = port
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request: socket.socket, client_address: object) -> None:
        with (
            contextlib.suppress(OSError),
            socket.create_connection(("127.0.0.1", self.port)) as server,
        ):
            for end in (request, server):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            buffer, last = memoryview(bytearray(1 << 20)), server
            while count := (sender := select.select([request, server], [], [])[0][0]).recv_into(
                buffer
            ):
                if sender is request and last is server:
                    time.sleep(0.05)
                (server if sender is request else request).sendall(buffer[:count])
                last = sender


def download(s3: S3, prefix: str, connections: int = 1) -> float:
    """Reads the large objects, and returns MiB/s."""
    pages = s3.client.get_paginator("list_objects_v2").paginate(Bucket="data", Prefix=prefix)
    keys = [it["Key"] for page in pages for it in page["Contents"] if it["Size"] > 1 << 20]
    urls = [
        s3.client.generate_presigned_url("get_object", {"Bucket": "data", "Key": key})
        for key in keys
    ]

    def size(url: str) -> int:
        buffer = bytearray(1 << 20)
        with HTTP.open(url) as response:
            return sum(iter(lambda: response.readinto(buffer), 0))

    begun = time.monotonic()
    with ThreadPoolExecutor(connections) as pool:
        return sum(pool.map(size, urls)) / (1 << 20) / (time.monotonic() - begun)


def s3() -> None:
    with seaweedfs(FOLDER / "s3") as near:
        settings = TIERING | login(near.port) | {"mainstem.remote.url": "s3://data/tier"}
        with Cluster(FOLDER / "ours", [1], settings) as cluster:
            cluster.start()
            fill(cluster)
        for name, store in [
            ("SeaweedFS", near),
            ("SeaweedFS, 50 ms away", S3(Distance(near.port).server_address[1])),
        ]:
            with Cluster(FOLDER / "ours", [1], settings | login(store.port)) as cluster:
                for _ in range(RUNS):
                    restart(cluster)
                    before = cluster.metric(REQUESTS)
                    report(f"consume from {name}", "MiB/s", consume(cluster))
                    report(
                        "requests to read from the tier",
                        "per GiB",
                        (cluster.metric(REQUESTS) - before) * 1024 / MIB,
                    )
                    report(f"consume from {name}", "MiB/s", download(store, "tier"), "limit")
                    report(
                        f"download from {name}, with 8 connections",
                        "MiB/s",
                        download(store, "tier", 8),
                        "limit",
                    )


def requests() -> None:
    """One segment has nearly all records. It is uploaded, leaves three disks, and expires."""
    settings = IN_FOLDER | {"remote.log.manager.task.interval.ms": "10000"}
    with Cluster(FOLDER / "ours", [1, 2, 3], settings) as cluster:

        def count(*operations: str) -> float:
            return sum(
                cluster.metric(f'{REQUESTS}{{operation="{it}"', place)
                for it in operations
                for place in range(3)
            )

        cluster.start()
        topic = [
            "remote.storage.enable=true",
            "local.retention.bytes=1",
            f"segment.bytes={MIB << 20}",
        ]
        cluster.run("topic", "create", "t", "-p", 1, "-r", 3, *[f"--config={it}" for it in topic])
        produce(cluster, 1)
        writes, reads = count("put", "list"), count("get")
        produce(cluster, MIB)
        cluster.wait_until_tiered("t")
        cluster.run("topic", "alter", "t", "--config=retention.bytes=1")
        until("expiry", lambda: not list(FOLDER.glob("bucket/**/*.log")))
        report(
            "writes and listings to tier three replicas",
            "per GiB",
            (count("put", "list") - writes) * 1024 / MIB,
        )
        report("reads to tier three replicas", "per GiB", (count("get") - reads) * 1024 / MIB)


def objects() -> None:
    """A leader with an empty disk takes a long tier over, finds records all over it, and drops half of it."""
    for levels in (2, 3, 4):
        with Cluster(
            FOLDER / "ours", [1], IN_FOLDER | {"mainstem.remote.cache.bytes": str(16 << 20)}
        ) as cluster:
            cluster.start()
            cluster.run(
                "topic",
                "create",
                "t",
                "-p",
                1,
                "-c",
                "remote.storage.enable=true",
                "-c",
                "retention.ms=-1",
            )
            topic_id = (cluster.folder / "1/data/t-0/partition.metadata").read_text().split()[-1]
            cluster.close()
            count = long_tier.write(FOLDER / "bucket", topic_id, levels)
            cluster.start()
            cluster.run("produce", "t", "next")
            admin = AdminClient({"bootstrap.servers": cluster.address, "log_level": 0})
            for offset in range(0, count, count // 1024):
                [found] = admin.list_offsets(
                    {TopicPartition("t", 0): OffsetSpec.for_timestamp(long_tier.TIME_MS + offset)}
                ).values()
                assert found.result().offset == offset, (offset, found.result().offset)
            cluster.run(
                "topic",
                "alter",
                "t",
                f"--config=retention.bytes={count // 2 * long_tier.BATCH_BYTES}",
            )
            until(
                "expiry",
                lambda half=count // 2: (
                    cluster.metric("kafka_server_brokertopicmetrics_remotelogmetadatacount") <= half
                ),
            )
            cluster.run("perf", "consume", "t", "-n", 500)
            status = Path(f"/proc/{cluster.nodes[0].process.pid}/status").read_text()
            report(
                f"peak memory with {count} objects and a cache of 16 MiB",
                "MiB",
                int(status.split("VmHWM:")[1].split()[0]) / 1024,
            )
        shutil.rmtree(FOLDER)


def latency() -> None:
    backups: Settings = {
        "mainstem.backup.url": f"file://{FOLDER}/bucket",
        "mainstem.backup.interval.ms": "2000",
    }
    for _ in range(RUNS):
        for name, settings in [
            ("no bucket", TIERING),
            ("tiering", IN_FOLDER),
            ("a restore point every 2 s", TIERING | backups),
        ]:
            with Cluster(FOLDER / "ours", [1], settings) as cluster:
                cluster.start()
                if settings is IN_FOLDER:
                    cluster.create_tiered("t", SEGMENT_MIB << 20)
                else:
                    cluster.run(
                        "topic", "create", "t", f"--config=segment.bytes={SEGMENT_MIB << 20}"
                    )
                result = cluster.json(
                    "perf", "produce", "t", "-n", MIB * 200, "-s", 1024, "--rate", 20_000
                )
                report(
                    f"flushed produce of 20 MiB/s with {name}, p99",
                    "ms",
                    result["latency_ms"]["p99"],
                )
            shutil.rmtree(FOLDER)


def replica() -> None:
    with Cluster(
        FOLDER / "ours", [1, 2], IN_FOLDER | {"follower.fetch.last.tiered.offset.enable": "true"}
    ) as cluster:
        cluster.start(slice(1))
        fill(cluster)
        begun = time.monotonic()
        cluster.start(slice(1, 2))
        with ThreadPoolExecutor() as pool:
            move = pool.submit(cluster.run, "cluster", "replicate", "t", "-r", 2, "--execute")
            until(
                "replica",
                lambda: (
                    move.done()
                    or len(cluster.json("topic", "describe", "t")["partitions"][0]["isr"]) == 2
                ),
            )
            took = time.monotonic() - begun
            move.result()
        report(f"a new broker starts and is in sync with {MIB} MiB in the tier", "s", took)


def backup() -> None:
    with seaweedfs(FOLDER / "s3") as store:
        with Cluster(FOLDER / "ours", [1], TIERING) as cluster:
            cluster.start()
            cluster.run("topic", "create", "t", "-p", 4)
            produce(cluster, MIB)
        with Cluster(
            FOLDER / "ours", [1], TIERING | login(store.port) | {"mainstem.backup.url": "s3://data"}
        ) as cluster:
            cluster.start()
            until("restore point", lambda: cluster.metric("mainstem_backup_size_bytes"), 900)
            report(
                "first restore point to SeaweedFS",
                "MiB/s",
                MIB / cluster.metric("mainstem_backup_age_seconds"),
            )
            report(
                "requests for a restore point",
                "per GiB",
                cluster.metric("mainstem_backup_requests_total") * 1024 / MIB,
            )
        for _ in range(RUNS):
            shutil.rmtree(cluster.folder / "1/data")
            begun = time.monotonic()
            mainstem("restore", "-c", cluster.files[0])
            report("restore from SeaweedFS", "MiB/s", MIB / (time.monotonic() - begun))
            report("restore from SeaweedFS", "MiB/s", download(store, "backup"), "limit")


if __name__ == "__main__":
    {it.__name__: it for it in (kafka, s3, requests, objects, latency, replica, backup)}[GROUP]()
