"""The suite `tiering`: beside Kafka's own, on all stores, and with faults. It prints one line of JSON for each check.

Usage: tiering.py FOLDER [PART OF A NAME]
"""

import base64
import contextlib
import difflib
import os
import random
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from confluent_kafka import (
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, OffsetSpec
from nodes import BINARY, CLUSTER_ID, TIERING, Cluster, login, mainstem
from run import check
from servers import JAVA, S3, Proxy, Settings, seaweedfs

from suitekit.ports import free_ports
from suitekit.processes import running
from suitekit.seeds import SEED
from suitekit.waiting import TIMEOUT_S, until
from suitekit.web import http

Records = list[tuple[bytes, bytes | None]]
QUICK = TIERING | {"broker.heartbeat.interval.ms": "200", "broker.session.timeout.ms": "4000"}
MIB = 1 << 20
RANDOM = random.Random(SEED)


def in_folder(folder: Path) -> Settings:
    return QUICK | {"mainstem.remote.url": f"file://{folder}/bucket"}


def records(count: int) -> Records:
    return [(b"%d" % it, RANDOM.randbytes(10_000)) for it in range(count)]


def write(cluster: Cluster, topic: str, written: Records) -> Records:
    # With this linger, only sizes and the flush end a batch.
    settings = {"enable.idempotence": True, "batch.size": 100_000, "linger.ms": 60_000}
    producer, errors = Producer(settings | {"bootstrap.servers": cluster.address}), []
    for key, value in written:
        producer.produce(topic, value, key, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(TIMEOUT_S) == 0 and not any(errors), errors[:3]
    return written


def read(cluster: Cluster, topic: str) -> Records:
    settings = {
        "group.id": "g",
        "enable.auto.commit": False,
        "enable.partition.eof": True,
        "auto.offset.reset": "error",
    }
    found: Records = []
    with contextlib.closing(
        Consumer(settings | {"bootstrap.servers": cluster.address, "check.crcs": True})
    ) as consumer:
        consumer.assign([TopicPartition(topic, 0, -2)])
        while (message := consumer.poll(TIMEOUT_S)) is not None and not message.error():
            found.append((message.key(), message.value()))
        if message is None or message.error().code() != KafkaError._PARTITION_EOF:
            raise OSError(len(found), "no response" if message is None else message.error().name())
    return found


def list_offset(cluster: Cluster, spec: OffsetSpec) -> int:
    admin = AdminClient({"bootstrap.servers": cluster.address})
    [result] = admin.list_offsets({TopicPartition("t", 0): spec}).values()
    return result.result().offset


def stored_bytes(folder: Path) -> int:
    total = 0
    for path in folder.glob("bucket/**/*.log"):
        with contextlib.suppress(FileNotFoundError):
            total += path.stat().st_size
    return total


def local_start(cluster: Cluster, node: int, topic: str = "t") -> int:
    return min(
        (int(it.stem) for it in (cluster.folder / f"{node}/data/{topic}-0").glob("*.log")),
        default=-1,
    )


def fill(cluster: Cluster, count: int = 300, segment_bytes: int = MIB) -> Records:
    cluster.create_tiered("t", segment_bytes)
    written = write(cluster, "t", records(count))
    until("upload", lambda: local_start(cluster, 1) == count)
    return written


def doctor(cluster: Cluster) -> str:
    return " ".join(
        subprocess.run(
            [BINARY, "doctor", "-b", cluster.address], capture_output=True, text=True, check=False
        ).stdout.split()
    )


def delete_records(cluster: Cluster, before: int) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.address})
    for result in admin.delete_records([TopicPartition("t", 0, before)]).values():
        assert result.result().low_watermark == before


def stops_at(cluster: Cluster) -> int:
    try:
        read(cluster, "t")
    except OSError as error:
        assert error.args[1] == "INVALID_MSG", error
        return error.args[0]
    raise AssertionError("a consumer has passed over lost records")


def the_java_client_and_the_tools_get_the_answers_of_kafka(folder: Path, _: S3) -> None:
    java = [*JAVA, "-cp", os.environ["KAFKA_CLASSES"]]
    # A broker that is fenced on a busy machine comes back with other leader epochs.
    never_fenced = {"broker.session.timeout.ms": "600000"}
    settings = (
        TIERING
        | never_fenced
        | {
            "remote.log.storage.system.enable": "true",
            "remote.log.storage.manager.class.name": "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
            "rsm.config.dir": str(folder / "kafka"),
            "remote.log.metadata.manager.listener.name": "PLAINTEXT",
        }
    )
    for topic in ("rlmm.config.remote.log.metadata.topic", "transaction.state.log"):
        settings |= {
            f"{topic}.{it}": "1" for it in ("replication.factor", "min.isr", "num.partitions")
        }

    def answers(cluster: Cluster, store: Path) -> list[str]:
        program = Path(__file__).with_name("TieringAnswers.java")
        done = subprocess.run(
            [*java, program, cluster.address, store],
            capture_output=True,
            text=True,
            timeout=600,
            check=False,
        )
        assert done.returncode == 0, done.stderr
        (cluster.folder / "answers").write_text(done.stdout)
        return done.stdout.splitlines()

    with (
        Cluster(folder / "ours", [1], in_folder(folder) | never_fenced) as ours,
        Cluster(folder / "kafka", [1], settings) as kafka,
    ):
        subprocess.run(
            [*java, "kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", kafka.files[0]],
            capture_output=True,
            check=True,
        )
        kafka.enter_context(running([*java, "kafka.Kafka", str(kafka.files[0])], kafka.folder))
        ours.start()
        found, expected = (
            answers(ours, folder / "bucket"),
            answers(kafka, kafka.folder / "kafka-tiered-storage"),
        )
        assert len(found) > 130 and found == expected, "\n".join(
            difflib.unified_diff(expected, found, n=0)
        )


def round_trip(folder: Path, settings: Settings, keys: Callable[[], list[str]]) -> None:
    def objects() -> int:
        return sum(it.endswith(".log") for it in keys())

    with Cluster(folder, [1], QUICK | settings) as cluster:
        cluster.start()
        written, before = fill(cluster, 700, 5 * MIB), objects()
        cluster.close()
        cluster.start()
        assert read(cluster, "t") == written
        delete_records(cluster, 650)
        until("deletion of objects", lambda: 0 < objects() < before)
        assert read(cluster, "t") == written[650:]
        cluster.run("topic", "delete", "t", "--yes")
        until("deletion of the topic", lambda: objects() == 0)
    settings = (
        QUICK
        | settings
        | {
            "mainstem.backup.url": settings.get("mainstem.remote.url", "s3://data/aiven"),
            "mainstem.backup.interval.ms": "1000",
        }
    )
    with Cluster(folder, [1], settings) as cluster:
        cluster.start()
        cluster.run("topic", "create", "plain", "-p", 1)
        written = write(cluster, "plain", records(10))
        cluster.wait_for_point()
    with Cluster(folder / "restored", [1], settings) as cluster:
        mainstem("restore", "-c", cluster.files[0])
        cluster.start()
        assert read(cluster, "plain") == written


def s3_with_the_settings_of_aivens_plugin(folder: Path, s3: S3) -> None:
    settings = {
        "remote.log.storage.system.enable": "true",
        "remote.log.storage.manager.class.name": "io.aiven.kafka.tieredstorage.RemoteStorageManager",
        "rsm.config.storage.backend.class": "io.aiven.kafka.tieredstorage.storage.s3.S3Storage",
        "rsm.config.storage.s3.bucket.name": "data",
        "rsm.config.key.prefix": "aiven/",
    }
    round_trip(folder, settings | login(s3.port), lambda: s3.paths("aiven"))


def azure(folder: Path, _: S3) -> None:
    from azure.storage.blob import BlobServiceClient

    [port], key = free_ports(1), base64.b64encode(b"key of the tests").decode()
    url = f"http://127.0.0.1:{port}/tester"
    command = [
        "env",
        f"AZURITE_ACCOUNTS=tester:{key}",
        os.environ["AZURITE"],
        "--blobHost",
        "127.0.0.1",
        "--blobPort",
        str(port),
    ]
    with running([*command, "--disableTelemetry", "--skipApiVersionCheck"], folder / "azurite"):
        until("Azurite", lambda: http("GET", url)[0])
        account = f"AccountName=tester;AccountKey={key};BlobEndpoint={url}"
        container = BlobServiceClient.from_connection_string(account).create_container("data")
        settings = {
            "mainstem.remote.url": "az://data/prefix",
            "rsm.config.storage.azure.connection.string": account,
        }
        round_trip(folder, settings, lambda: list(container.list_blob_names()))


def google_with_errors_for_finished_writes(folder: Path, _: S3) -> None:
    """Google's XML API is that of S3 with other headers, so Moto serves it."""
    from moto.server import create_backend_app
    from werkzeug import Request, Response
    from werkzeug.serving import make_server

    moto, seen, has_conditions = create_backend_app("s3"), set(), threading.Event()

    def respond(request: Request) -> Any:
        if request.path == "/token":
            return Response('{"access_token": "token", "expires_in": 3600}')
        if request.headers.get("x-goog-if-generation-match") == "0" and has_conditions.is_set():
            request.environ["HTTP_IF_NONE_MATCH"] = "*"
        response = Response.from_app(moto, request.environ)
        if request.method == "PUT" and "/tier/" in request.path and request.path not in seen:
            seen.add(request.path)
            return Response("written all the same", 500)
        return response

    server = make_server("127.0.0.1", 0, Request.application(respond), threaded=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    store, url = S3(server.port), f"http://127.0.0.1:{server.port}"
    store.client.create_bucket(Bucket="data")
    user = f'{{"type": "authorized_user", "client_id": "i", "client_secret": "s", "refresh_token": "r", "token_uri": "{url}/token"}}'
    settings = {
        "mainstem.remote.url": "gs://data",
        "rsm.config.storage.gcs.endpoint.url": url,
        "rsm.config.storage.gcs.credentials.json": user,
    }
    assert "ignores conditional writes" in (found := refusal(folder, settings)), found
    has_conditions.set()
    round_trip(folder, settings, lambda: store.paths("tier"))


def refusal(folder: Path, settings: Settings) -> str:
    return " ".join(mainstem("server", Cluster(folder, [1], settings).files[0], code=1).split())


def wrong_stores_are_refused_at_the_start(folder: Path, s3: S3) -> None:
    with Cluster(folder / "used", [1], in_folder(folder)) as cluster:
        cluster.start()
        fill(cluster, 10)
    for name, settings, expected in [
        ("new", in_folder(folder), "belongs to the cluster"),
        ("new", {"mainstem.remote.url": "ftp://data"}, "does not begin with s3://"),
        ("new", {"remote.log.storage.system.enable": "true"}, "it is missing"),
        ("new", login(s3.port) | {"mainstem.remote.url": "s3://absent"}, "NoSuchBucket"),
        ("used", {}, "it is not set"),
    ]:
        assert expected in (found := refusal(folder / name, settings)), found


def an_outage_delays_only_old_records(folder: Path, s3: S3) -> None:
    proxy = Proxy(s3.port)
    settings = QUICK | login(proxy.server_address[1]) | {"mainstem.remote.url": "s3://data/outage"}
    with ThreadPoolExecutor() as pool, Cluster(folder, [1], settings) as cluster:
        cluster.start()
        written = fill(cluster)
        proxy.is_down = True
        cluster.close()
        cluster.start()
        written += write(cluster, "t", records(300))
        reading = pool.submit(read, cluster, "t")
        cluster.create_tiered("new", MIB)
        assert write(cluster, "new", records(200)) == read(cluster, "new")
        until("finding", lambda: "cannot use its remote store" in doctor(cluster), 30)
        until(
            "failed read",
            lambda: cluster.metric("kafka_server_brokertopicmetrics_remotefetcherrors") > 0,
        )
        assert local_start(cluster, 1) == 300 and not reading.done()
        proxy.is_down = False
        assert reading.result() == written
        until(
            "recovery",
            lambda: (
                local_start(cluster, 1) == 600 and cluster.metric("mainstem_remote_problems") == 0
            ),
        )


def damage_and_an_older_bucket_stop_consumers(folder: Path, _: S3) -> None:
    with Cluster(folder, [1], in_folder(folder)) as cluster:
        cluster.start()
        written = fill(cluster)
        shutil.copytree(folder / "bucket", folder / "older")
        path = sorted(folder.glob("bucket/**/*.log"))[1]
        content = path.read_bytes()
        path.write_bytes(content[:500] + bytes([content[500] ^ 1]) + content[501:])
        assert stops_at(cluster) == int(path.name[:20]) and "is damaged or missing" in doctor(
            cluster
        )
        lost_since = OffsetSpec.for_timestamp(time.time_ns() // 1_000_000)
        write(cluster, "t", records(100))
        until("upload", lambda: local_start(cluster, 1) == 400)
        cluster.close()
        shutil.rmtree(folder / "bucket")
        (folder / "older").rename(folder / "bucket")
        (folder / "1/data/t-0/mainstem-remote-prefix").unlink()
        cluster.start()
        written = write(cluster, "t", records(100))
        assert stops_at(cluster) == 300 and "300 to 399 in neither tier" in doctor(cluster)
        until("upload", lambda: local_start(cluster, 1) == 500)
        with contextlib.suppress(KafkaException):
            raise AssertionError(
                f"a lookup by time has passed over lost records, to {list_offset(cluster, lost_since)}"
            )
        delete_records(cluster, 400)
        assert list_offset(cluster, lost_since) == 400
        assert read(cluster, "t") == written
        until("recovery", lambda: cluster.metric("mainstem_remote_problems") == 0)


def an_old_copy_of_the_disk_changes_nothing_until_it_is_claimed(folder: Path, _: S3) -> None:
    def bucket() -> dict[Path, bytes]:
        return {it: it.read_bytes() for it in folder.glob("bucket/**/*") if it.is_file()}

    with Cluster(folder, [1], in_folder(folder)) as cluster:
        cluster.start()
        written = fill(cluster, 10)
        cluster.close()
        shutil.copytree(folder / "1/data", folder / "copy")
        # The tier gets later leader epochs than the copy would reach.
        for end in (20, 30):
            cluster.start()
            written += write(cluster, "t", records(10))
            until("upload", lambda end=end: local_start(cluster, 1) == end)
            cluster.close()

        shutil.rmtree(folder / "1/data")
        (folder / "copy").rename(folder / "1/data")
        before = bucket()
        cluster.start()
        written += write(cluster, "t", records(10))
        assert read(cluster, "t") == written
        until("finding", lambda: "mainstem tier claim" in doctor(cluster))
        assert bucket() == before

        mainstem("tier", "claim", "-c", cluster.files[0])
        until("upload", lambda: local_start(cluster, 1) == 40)
        assert read(cluster, "t") == written


def lost_manifests_are_rebuilt_and_a_lost_store_is_given_up(folder: Path, _: S3) -> None:
    with Cluster(folder, [1], in_folder(folder)) as cluster:
        cluster.start()
        written = fill(cluster)
        cluster.close()
        [manifests] = folder.glob("bucket/tier/**/manifests")
        shutil.rmtree(manifests)
        (folder / "bucket/cluster").unlink()

        cluster.start()
        written += write(cluster, "t", records(10))
        partition = manifests.parent.relative_to(folder / "bucket")
        until("finding", lambda: "mainstem tier rebuild" in doctor(cluster))
        mainstem("tier", "rebuild", partition, "-c", cluster.files[0])
        until("upload", lambda: local_start(cluster, 1) == 310)
        assert read(cluster, "t") == written
        assert "intact" in mainstem("tier", "rebuild", partition, "-c", cluster.files[0], code=1)

        # No consumer reads the object.
        cluster.close()
        min(folder.glob("bucket/**/*.log")).unlink()
        cluster.start()
        until("finding", lambda: "is damaged or missing" in doctor(cluster))

        cluster.close()
        shutil.rmtree(folder / "bucket")
        cluster.start()
        written = write(cluster, "t", records(10))
        mainstem("tier", "give-up", "-c", cluster.files[0])
        until("finding", lambda: "0 to 309 in neither tier" in doctor(cluster))
        delete_records(cluster, 310)
        until("upload", lambda: local_start(cluster, 1) == 320)
        assert read(cluster, "t") == written


def a_new_replica_copies_only_the_tail_and_an_empty_leader_goes_on(folder: Path, _: S3) -> None:
    with Cluster(
        folder, [1, 2], in_folder(folder) | {"follower.fetch.last.tiered.offset.enable": "true"}
    ) as cluster:
        cluster.start(slice(1))
        written = fill(cluster)
        cluster.run("topic", "alter", "t", "--config=local.retention.ms=3600000")
        written += write(cluster, "t", records(250))
        until(
            "upload",
            lambda: (
                cluster.metric("kafka_server_brokertopicmetrics_remotelogsizebytes") > 4_500_000
            ),
        )
        # It does without the producer snapshot of a lost object.
        last = max(folder.glob("bucket/**/*.log"))
        hidden = last.rename(folder / "hidden")
        cluster.start(slice(1, 2))
        cluster.run("cluster", "replicate", "t", "-r", 2, "--execute")
        hidden.rename(last)
        assert local_start(cluster, 1) == 300 and 450 < (tier_end := local_start(cluster, 2)) < 550
        cluster.close()
        for node in (1, 2):
            for path in (folder / f"{node}/data").glob("*"):
                if path.name == "t-0":
                    shutil.rmtree(path)
                elif path.name.endswith(("checkpoint", ".wal")):
                    path.unlink()
        cluster.start()
        cluster.run("topic", "alter", "t", "--config=unclean.leader.election.enable=true")
        assert written[:tier_end] + write(cluster, "t", records(10)) == read(cluster, "t")


def a_topic_is_compacted_in_the_bucket(folder: Path, _: S3) -> None:
    with Cluster(folder, [1], in_folder(folder)) as cluster:
        cluster.start()
        cluster.create_tiered("t", MIB)
        cluster.run(
            "topic",
            "alter",
            "t",
            *[
                f"--config={it}"
                for it in (
                    "cleanup.policy=compact",
                    "delete.retention.ms=1",
                    "min.cleanable.dirty.ratio=0",
                )
            ],
        )
        write(cluster, "t", records(150))
        producer, latest = (
            Producer({"bootstrap.servers": cluster.address, "transactional.id": "t"}),
            records(150),
        )
        producer.init_transactions()
        for values, end in [
            (latest, producer.commit_transaction),
            (records(150), producer.abort_transaction),
        ]:
            producer.begin_transaction()
            for key, value in values:
                producer.produce("t", value, key)
            producer.flush()
            end()
        # A marker behind the tombstones could cause a second compaction, which removes them.
        until("both markers", lambda: list_offset(cluster, OffsetSpec.latest()) == 452)
        tombstones = write(cluster, "t", [(key, None) for key, _ in latest[:50]])
        until("compaction", lambda: read(cluster, "t") == latest[50:] + tombstones)
        last = write(cluster, "t", [(b"last", b"")])
        until("removal of tombstones", lambda: read(cluster, "t") == latest[50:] + last)
        until("deletion of objects", lambda: stored_bytes(folder) < MIB)


def a_lost_object_is_uploaded_again_before_its_segment_goes(folder: Path, _: S3) -> None:
    survives(folder, Path.unlink)


def a_flipped_byte_is_found_before_its_segment_goes(folder: Path, _: S3) -> None:
    survives(folder, flip)


def flip(path: Path) -> None:
    content = bytearray(path.read_bytes())
    content[5000] ^= 1
    path.write_bytes(content)


def survives(folder: Path, damage: Callable[[Path], None]) -> None:
    with Cluster(folder, [1], in_folder(folder)) as cluster:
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
            f"segment.bytes={MIB}",
        )
        written = write(cluster, "t", records(350))
        until(
            "upload",
            lambda: cluster.metric("kafka_server_brokertopicmetrics_remotelogmetadatacount") == 3,
        )
        damage(sorted(folder.glob("bucket/**/*.log"))[1])
        cluster.run("topic", "alter", "t", "-c", "local.retention.ms=1")
        until("deletion of segments", lambda: local_start(cluster, 1) == 350)
        assert read(cluster, "t") == written


def replicas_share_only_the_checks_that_have_passed(folder: Path, _: S3) -> None:
    with Cluster(
        folder, [1, 2], in_folder(folder) | {"broker.session.timeout.ms": "600000"}
    ) as cluster:
        cluster.start()
        cluster.run(
            "topic",
            "create",
            "t",
            "-p",
            1,
            "-r",
            2,
            "-c",
            "remote.storage.enable=true",
            "-c",
            f"segment.bytes={5 * MIB}",
        )
        written = write(cluster, "t", records(1100))
        until("upload", lambda: len(list(folder.glob("bucket/**/*.log"))) == 2)
        intact, damaged = sorted(folder.glob("bucket/**/*.log"))
        flip(damaged)
        cluster.run("topic", "alter", "t", "-c", "local.retention.ms=1")
        until(
            "deletion of segments",
            lambda: local_start(cluster, 1) == local_start(cluster, 2) == 1100,
        )
        checked = (intact.parent.parent / "checked").read_text()
        assert intact.name in checked and damaged.name not in checked
        assert read(cluster, "t") == written


def uploads_wait_until_all_brokers_have_the_store(folder: Path, _: S3) -> None:
    with Cluster(folder, [1, 2], in_folder(folder)) as cluster:
        file, right = cluster.files[1], cluster.files[1].read_text()
        cluster.start(slice(1))
        file.write_text(right.replace("/bucket", "/other"))
        assert "is not the store" in " ".join(mainstem("server", file, code=1).split())
        file.write_text(right.replace("mainstem.remote.url", "#"))
        cluster.start(slice(1, 2))
        cluster.run(
            "topic",
            "create",
            "t",
            "-p",
            1,
            "-r",
            2,
            "-c",
            "remote.storage.enable=true",
            "-c",
            "local.retention.ms=1",
        )
        written = write(cluster, "t", records(10))
        until("finding", lambda: "broker 2 has no remote store" in doctor(cluster), 30)
        assert not list(folder.glob("bucket/**/*.log"))
        cluster.close()
        file.write_text(right)
        cluster.start()
        until("upload", lambda: local_start(cluster, 1) == local_start(cluster, 2) == 10)
        assert read(cluster, "t") == written


def more_partitions_than_the_cache_holds_are_read_together(folder: Path, _: S3) -> None:
    with Cluster(
        folder, [1], in_folder(folder) | {"mainstem.remote.cache.bytes": str(16 * MIB)}
    ) as cluster:
        cluster.start()
        cluster.run("topic", "create", "t", "-p", 24)
        cluster.run("perf", "produce", "t", "-n", 600, "-s", 100_000)
        cluster.run(
            "topic", "alter", "t", "-c", "remote.storage.enable=true", "-c", "local.retention.ms=1"
        )
        until("upload", lambda: not list(folder.glob(f"1/data/t-*/{0:020}.log")))
        before = cluster.metric("mainstem_remote_requests_total")
        cluster.run("perf", "consume", "t", "-n", 600)
        assert 48 <= cluster.metric("mainstem_remote_requests_total") - before <= 96, (
            "an index and a block for each"
        )
        assert cluster.metric("mainstem_remote_cache_bytes") < 24 * MIB


CHECKS = [
    the_java_client_and_the_tools_get_the_answers_of_kafka,
    s3_with_the_settings_of_aivens_plugin,
    azure,
    google_with_errors_for_finished_writes,
    wrong_stores_are_refused_at_the_start,
    an_outage_delays_only_old_records,
    damage_and_an_older_bucket_stop_consumers,
    a_new_replica_copies_only_the_tail_and_an_empty_leader_goes_on,
    an_old_copy_of_the_disk_changes_nothing_until_it_is_claimed,
    lost_manifests_are_rebuilt_and_a_lost_store_is_given_up,
    a_topic_is_compacted_in_the_bucket,
    uploads_wait_until_all_brokers_have_the_store,
    a_lost_object_is_uploaded_again_before_its_segment_goes,
    a_flipped_byte_is_found_before_its_segment_goes,
    replicas_share_only_the_checks_that_have_passed,
    more_partitions_than_the_cache_holds_are_read_together,
]


def main(folder: Path, only: list[str]) -> None:
    with seaweedfs(folder / "s3") as s3, ThreadPoolExecutor(3) as pool:
        for function in CHECKS:
            if all(part in function.__name__ for part in only):
                pool.submit(check, function, folder, s3)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2:])
