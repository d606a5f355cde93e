"""Restores clusters under nodes and clients that keep running, and uses buckets as companies set them up.

Usage: survivors.py FOLDER [PART OF A NAME]
"""

import json
import os
import re
import shutil
import signal
import sys
import time
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from urllib.parse import unquote

import tiering
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec
from gateway import Gateway
from nodes import BINARY, TIERING, Cluster, login, mainstem
from run import Platform, add_order, check, query, read
from servers import S3, Settings, Worker, seaweedfs
from tiering import doctor, fill, local_start, records, write

from suitekit.ports import free_port
from suitekit.processes import running
from suitekit.waiting import TIMEOUT_S, until
from suitekit.web import http

SMALL = TIERING | {
    "offsets.topic.num.partitions": "2",
    "transaction.state.log.num.partitions": "2",
    "group.initial.rebalance.delay.ms": "0",
    "mainstem.backup.max.hold.ms": "1000",
}
COMPACTED = {
    "remote.storage.enable": "true",
    "cleanup.policy": "compact",
    "segment.ms": "300",
    "min.cleanable.dirty.ratio": "0.01",
}


def with_backups(folder: Path) -> Settings:
    return SMALL | {"mainstem.backup.url": f"file://{folder}/backups"}


def make_point(cluster: Cluster) -> str:
    return cluster.run("backup", "now").split()[2]


def restore(files: list[Path], *options: object) -> None:
    for file in files:
        shutil.rmtree(file.parent / "data")
        mainstem("restore", "-c", file, "--adopt", *options)


def create_on(cluster: Cluster, topic: str, brokers: list[int], settings: Settings) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.address})
    new = NewTopic(topic, 1, replica_assignment=[brokers], config=settings)
    admin.create_topics([new])[topic].result()


def register(registry: str, kind: str) -> int:
    def attempt() -> int | None:
        body = json.dumps({"schema": json.dumps(kind)}).encode()
        status, response = http("POST", f"{registry}/subjects/{kind}/versions", body)
        return json.loads(response)["id"] if status == 200 else None

    return until("schema", attempt)


def a_platform_is_restored_under_its_old_parts(folder: Path, s3: S3) -> None:
    shop, report = folder / "shop.db", folder / "report.db"

    def add_orders() -> None:
        for _ in range(30):
            add_order(shop)

    def wait_for_totals() -> None:
        expected = query(shop, "SELECT customer, SUM(amount) FROM orders GROUP BY 1 ORDER BY 1")

        def is_right() -> bool:
            # The sink has written results that the restore took back.
            if "accept-loss" in str(platform.worker.tasks("totals")):
                mainstem("connect", "accept-loss", "totals", "--url", platform.worker.url)
            return query(report, "SELECT * FROM totals ORDER BY 1") == expected

        until(f"totals {expected}", is_right)

    settings = (
        SMALL
        | login(s3.port)
        | {
            "mainstem.remote.url": "s3://data/survivors",
            "mainstem.backup.url": "s3://data/survivors",
            "default.replication.factor": "3",
        }
    )
    with Cluster(folder, [1, 2, 3], settings, controllers=3) as cluster:
        query(
            shop,
            "CREATE TABLE orders (id INTEGER PRIMARY KEY NOT NULL, customer TEXT, amount INTEGER)",
        )
        query(report, "CREATE TABLE totals (CUSTOMER TEXT PRIMARY KEY, TOTAL INTEGER)")
        cluster.format()
        cluster.start()
        cluster.run("topic", "create", "shop-orders", "-p", 1)
        history = fill(cluster, 20)
        add_orders()
        platform = Platform(cluster)
        platform.build_pipeline(shop, report)
        wait_for_totals()
        point = make_point(cluster)

        add_orders()
        wait_for_totals()
        lost_id = register(platform.registry, "string")
        cluster.run("topic", "delete", "t", "--yes")

        old_node = cluster.nodes[2].process
        cluster.kill(slice(2))
        restore(cluster.files[:2], "--point", point, "--brokers", "1,2,3", "--name", "second")
        cluster.start(slice(2))
        assert old_node.wait(TIMEOUT_S) != 0
        assert "from before that restore" in " ".join((folder / "3/log").read_text().split())

        # Some partitions wait for the node that was not restored. The others have all their records.
        election = ["--election-type", "unclean", "--all-topic-partitions"]
        mainstem("kafka-leader-election", "--bootstrap-server", cluster.address, *election)
        shutil.rmtree(folder / "3/data")
        cluster.format(slice(2, 3))
        cluster.start(slice(2, 3))

        add_orders()
        pull = json.dumps({"ksql": "SELECT * FROM totals;"}).encode()
        until("refusal", lambda: b"was restored" in http("POST", f"{platform.sql}/query", pull)[1])
        platform.restart("sql")
        wait_for_totals()
        assert len(read(cluster, "shop-orders")) == 90
        assert tiering.read(cluster, "t") == history
        assert register(platform.registry, "double") > lost_id + 1000


def an_old_broker_is_cut_off_when_its_controller_is_restored(folder: Path, _: S3) -> None:
    with Cluster(folder, [1, 2], with_backups(folder)) as cluster:
        cluster.start()
        make_point(cluster)
        cluster.kill(slice(1))
        restore(cluster.files[:1])
        cluster.start(slice(1))
        for words in ("from before a restore", "this broker is cut off"):
            until(words, lambda words=words: words in (folder / "2/log").read_text())


def a_standalone_worker_reports_the_loss(folder: Path, _: S3) -> None:
    with Cluster(folder, [1], with_backups(folder)) as cluster:
        cluster.start()
        cluster.run("topic", "create", "t", "-p", 1)
        point = make_point(cluster)
        os.environ["BOOTSTRAP"] = cluster.address
        lines, offsets = folder / "lines", folder / "offsets"
        lines.write_text("lost\n")
        worker = cluster.enter_context(
            Worker(folder / "worker", {"offset.storage.file.filename": str(offsets)})
        )
        worker.create(
            "s", {"connector.class": "FileStreamSource", "file": str(lines), "topic": "t"}
        )
        until("commit", lambda: offsets.exists() and b"position" in offsets.read_bytes())

        cluster.kill()
        restore(cluster.files, "--point", point)
        cluster.start()
        until("loss", lambda: "Kafka was restored" in str(worker.tasks("s")))
        mainstem("connect", "accept-loss", "s", "--url", worker.url)
        with lines.open("a") as file:
            file.write("new\n")
        until("record", lambda: b"new" in b"".join(value for _, value in read(cluster, "t")))


def copy_disks(folder: Path, nodes: list[int]) -> None:
    for node in nodes:
        shutil.copytree(folder / f"{node}/data", folder / f"{node}/copy")


def start_copies_without_bucket(cluster: Cluster, nodes: list[int]) -> None:
    """Without the bucket, the copies cannot know that they are behind."""
    folder = cluster.folder
    for node in nodes:
        shutil.rmtree(folder / f"{node}/data")
        (folder / f"{node}/copy").rename(folder / f"{node}/data")
    (folder / "bucket").rename(folder / "away")
    cluster.start()


def wait_until_no_disk_is_old(folder: Path) -> None:
    marks = ["*/data/mainstem-tier-old-disk", "*/data/mainstem-tier-log-ends"]
    until("end of the marks", lambda: not any(list(folder.glob(it)) for it in marks))


def a_cut_of_the_tier_waits_for_a_person(folder: Path, _: S3) -> None:
    with Cluster(folder, [1], tiering.in_folder(folder)) as cluster:
        cluster.start()
        written = fill(cluster, 10)
        cluster.close()
        copy_disks(folder, [1])
        cluster.start()
        write(cluster, "t", records(20))
        until("upload", lambda: local_start(cluster, 1) == 30)
        cluster.close()

        start_copies_without_bucket(cluster, [1])
        written += write(cluster, "t", records(5))
        (folder / "away").rename(folder / "bucket")
        mainstem("tier", "claim", "-c", cluster.files[0])

        advice = until("finding", lambda: re.search(r"accept-loss (\S+)", doctor(cluster)))
        assert tiering.read(cluster, "t") == written
        mainstem("tier", "accept-loss", advice[1], "-c", cluster.files[0])
        until("upload", lambda: local_start(cluster, 1) == 15)
        assert tiering.read(cluster, "t") == written


def a_waiting_cut_outlives_a_restart(folder: Path, _: S3) -> None:
    restart_while_cut_waits(folder, [1])


def followers_keep_their_records_while_a_cut_waits(folder: Path, _: S3) -> None:
    restart_while_cut_waits(folder, [1, 2])


def restart_while_cut_waits(folder: Path, nodes: list[int]) -> None:
    with Cluster(folder, nodes, tiering.in_folder(folder)) as cluster:

        def is_local_from(offset: int) -> bool:
            return all(local_start(cluster, node) == offset for node in nodes)

        cluster.start()
        create_on(cluster, "t", nodes, {"remote.storage.enable": "true", "local.retention.ms": "1"})
        written = write(cluster, "t", records(10))
        until("upload", lambda: is_local_from(10))
        cluster.close()
        copy_disks(folder, nodes)
        cluster.start()
        write(cluster, "t", records(20))
        until("upload", lambda: is_local_from(30))
        cluster.close()

        start_copies_without_bucket(cluster, nodes)
        for _batch in range(5):
            written += write(cluster, "t", records(5))
        (folder / "away").rename(folder / "bucket")
        mainstem("tier", "claim", "-c", cluster.files[0])
        stamps = {it: it.read_bytes() for it in folder.glob("*/data/mainstem-tier-stamp")}
        until("stamps", lambda: all(it.read_bytes() != old for it, old in stamps.items()))
        until("finding", lambda: "accept-loss" in doctor(cluster))

        cluster.close()
        cluster.start()
        advice = until("finding", lambda: re.search(r"accept-loss (\S+)", doctor(cluster)))
        assert is_local_from(10)
        mainstem("tier", "accept-loss", advice[1], "-c", cluster.files[0])
        until("upload", lambda: is_local_from(35))
        assert tiering.read(cluster, "t") == written
        wait_until_no_disk_is_old(folder)


def compact(cluster: Cluster, count: int, value: bytes, nodes: list[int]) -> None:
    """Writes so many keys, and waits until only the compacted tier has them."""
    write(cluster, "t", [(b"%d" % key, value) for key in range(count)])
    end = tiering.list_offset(cluster, OffsetSpec.latest())

    def is_compacted() -> bool:
        write(cluster, "t", [(b"0", value)])
        return all(local_start(cluster, node) >= end for node in nodes)

    until("compaction", is_compacted)


def an_accepted_cut_keeps_the_keys(folder: Path, _: S3) -> None:
    cut_compacted_tier(folder, own_records=1)


def kept_keys_may_pass_the_end_of_the_tier(folder: Path, _: S3) -> None:
    cut_compacted_tier(folder, own_records=50)


def an_old_copy_that_has_outgrown_its_compacted_tier_is_noticed(folder: Path, _: S3) -> None:
    cut_compacted_tier(folder, own_records=500)


def a_restarted_copy_keeps_its_records_at_compacted_offsets(folder: Path, _: S3) -> None:
    cut_compacted_tier(folder, own_records=1, restarts=True)


def an_old_copy_without_own_records_continues_its_compacted_tier(folder: Path, _: S3) -> None:
    with Cluster(folder, [1], tiering.in_folder(folder)) as cluster:
        start_copy_behind_compacted_tier(cluster, [b"new"])
        cluster.close()
        (folder / "away").rename(folder / "bucket")
        mainstem("tier", "claim", "-c", cluster.files[0])
        cluster.start()

        compact(cluster, 1, b"last", [1])
        table = dict(tiering.read(cluster, "t"))
        expected = [b"last"] + [b"new"] * 59 + [b"old"] * 40
        assert [table.get(b"%d" % key) for key in range(100)] == expected, table
        wait_until_no_disk_is_old(folder)


def start_copy_behind_compacted_tier(cluster: Cluster, later_values: list[bytes]) -> None:
    """Copies a disk with 100 keys. The original then gives 60 of them each of these values."""
    cluster.start()
    create_on(cluster, "t", [1], COMPACTED)
    compact(cluster, 100, b"old", [1])
    cluster.close()
    copy_disks(cluster.folder, [1])

    cluster.start()
    for value in later_values:
        compact(cluster, 60, value, [1])
    cluster.close()
    start_copies_without_bucket(cluster, [1])


def cut_compacted_tier(folder: Path, own_records: int, *, restarts: bool = False) -> None:
    """A disk tiers records, and its old copy writes others in the same leader epoch."""
    with Cluster(folder, [1], tiering.in_folder(folder)) as cluster:
        start_copy_behind_compacted_tier(cluster, [b"gone", b"new"] if restarts else [b"new"])
        write(cluster, "t", [(b"1", b"own")] * own_records + [(b"2", None)])
        if restarts:
            cluster.close()
        (folder / "away").rename(folder / "bucket")
        mainstem("tier", "claim", "-c", cluster.files[0])
        if restarts:
            cluster.start()

        advice = until("finding", lambda: re.search(r"(\S+) --keep-keys", doctor(cluster)))
        cluster.run("tier", "accept-loss", *advice[0].split(), "-c", cluster.files[0])
        compact(cluster, 1, b"last", [1])
        table = dict(tiering.read(cluster, "t"))
        expected = [b"last", b"own", None] + [b"new"] * 57 + [b"old"] * 40
        assert [table.get(b"%d" % key) for key in range(100)] == expected, table


def an_unclean_election_in_an_outage_keeps_the_keys_and_goes_on(folder: Path, _: S3) -> None:
    with Cluster(folder, [1, 2, 3], tiering.in_folder(folder)) as cluster:
        cluster.start()
        create_on(cluster, "t", [2, 3], COMPACTED | {"unclean.leader.election.enable": "true"})
        compact(cluster, 100, b"old", [2, 3])
        cluster.kill(slice(2, 3))
        compact(cluster, 60, b"new", [2])
        cluster.kill(slice(1, 2))

        (folder / "bucket").rename(folder / "away")
        cluster.start(slice(2, 3))
        write(cluster, "t", [(b"1", b"own")])
        (folder / "away").rename(folder / "bucket")
        compact(cluster, 1, b"last", [3])
        table = dict(tiering.read(cluster, "t"))
        expected = [b"last", b"own"] + [b"old"] * 98
        assert [table.get(b"%d" % key) for key in range(100)] == expected, table

        cluster.kill()
        cluster.start(slice(1, 3))
        advice = until("finding", lambda: re.search(r"accept-loss (\S+)", doctor(cluster)))
        mainstem("tier", "accept-loss", advice[1], "-c", cluster.files[0])
        until("acceptance", lambda: "accept-loss" not in doctor(cluster))
        until("end of the fallbacks", lambda: not list(folder.glob("bucket/**/fallbacks/*")))


def old_copies_of_all_disks_continue_the_tier(folder: Path, _: S3) -> None:
    with Cluster(folder, [1, 2, 3], tiering.in_folder(folder)) as cluster:
        written = []

        def add_records() -> None:
            written.extend(write(cluster, "t", records(10)))
            until(
                "upload", lambda: local_start(cluster, 2) == local_start(cluster, 3) == len(written)
            )

        cluster.start()
        create_on(
            cluster, "t", [2, 3], {"remote.storage.enable": "true", "local.retention.ms": "1"}
        )
        add_records()
        cluster.close()
        copy_disks(folder, [1, 2, 3])
        for _restart in range(2):
            cluster.start()
            add_records()
            cluster.close()

        for node in (1, 2, 3):
            shutil.rmtree(folder / f"{node}/data")
            (folder / f"{node}/copy").rename(folder / f"{node}/data")
        cluster.start()
        mainstem("tier", "claim", "-c", cluster.files[1])
        add_records()
        assert tiering.read(cluster, "t") == written
        wait_until_no_disk_is_old(folder)


def a_policy_may_list_prefixes_and_forbid_overwriting_backups(folder: Path, s3: S3) -> None:
    def policy(request: BaseHTTPRequestHandler) -> int | None:
        is_allowed = re.search(r"policy/(tier/|backup/|probes/|cluster$)", unquote(request.path))
        may_overwrite = request.command == "PUT" and "If-None-Match" not in request.headers
        return 403 if not is_allowed or (may_overwrite and "/backup/" in request.path) else None

    urls = {f"mainstem.{it}.url": "s3://data/policy" for it in ("remote", "backup")}
    settings = SMALL | urls | login(Gateway(s3.port, policy).server_port)
    with Cluster(folder, [1], settings) as cluster:
        cluster.start()
        written = fill(cluster, 10)
        make_point(cluster)
        cluster.close()
        restore(cluster.files)
        cluster.start()
        assert tiering.read(cluster, "t") == written
        make_point(cluster)


def pruning_keeps_only_inherited_objects(folder: Path, _: S3) -> None:
    settings = tiering.in_folder(folder)
    with Cluster(folder / "old", [1], settings | with_backups(folder)) as old:
        old.start()
        written = fill(old)
        make_point(old)

    with Cluster(folder / "new", [1], settings) as new:
        mainstem("restore", "-c", new.files[0], "--from", f"file://{folder}/backups")
        new.start()
        prune = ["tier", "prune", "main", "-c", new.files[0], "--execute"]
        assert "has written" in mainstem(*prune, code=2)
        for path in folder.glob("bucket/tier/main/**/*"):
            os.utime(path, (0, 0))

        before = tiering.stored_bytes(folder)
        tiering.delete_records(new, 150)
        until("pruning", lambda: mainstem(*prune) and tiering.stored_bytes(folder) < before)
        assert tiering.read(new, "t") == written[150:]

        new.run("topic", "delete", "t", "--yes")
        until("deletion", lambda: not list(folder.glob("bucket/**/manifests/*")))
        mainstem(*prune)
        assert tiering.stored_bytes(folder) == 0


def a_topic_is_restored_with_records_that_its_settings_now_refuse(folder: Path, _: S3) -> None:
    with Cluster(folder, [1], with_backups(folder)) as cluster:
        cluster.start()
        create_on(cluster, "t", [1], {})
        cluster.run("produce", "t", "without a key")
        write(cluster, "t", records(3))
        limits = ["--config=cleanup.policy=compact", "--config=max.message.bytes=1000"]
        cluster.run("topic", "alter", "t", *limits)
        make_point(cluster)

        cluster.run("backup", "restore-topic", "t", "--as", "u", "-c", cluster.files[0])
        assert tiering.read(cluster, "u") == tiering.read(cluster, "t")
        assert "compact" in cluster.run("topic", "describe", "u")

        command = ["backup", "restore-topic", "t", "-c", cluster.files[0], "-b", cluster.address]
        mainstem(*command, "--as", "refused", "--topic-config", "retention.ms=x", code=2)
        assert "refused" not in cluster.run("topic", "list")
        assert "only brokers" in mainstem(*command, "--as", "__share_group_state", code=2)


def a_replaced_leader_acknowledges_nothing_and_controllers_may_fail(folder: Path, _: S3) -> None:
    with Cluster(folder, [1, 2, 3, 4, 5], SMALL, controllers=3) as cluster:
        cluster.format()
        cluster.start()
        create_on(cluster, "t", [4, 5], {})
        producer = Producer({"bootstrap.servers": cluster.address, "acks": 1, "log_level": 0})
        errors = []

        def send(value: bytes) -> None:
            producer.produce("t", value, on_delivery=lambda error, _: errors.append(error))

        send(b"first")
        until("commit", lambda: producer.flush(1) == 0 and read(cluster, "t"))
        cluster.nodes[3].process.send_signal(signal.SIGSTOP)
        send(b"frozen")
        logs = list(folder.glob("*/log"))
        until("failover", lambda: any("the broker is silent" in it.read_text() for it in logs))
        cluster.nodes[3].process.send_signal(signal.SIGCONT)
        assert producer.flush(TIMEOUT_S) == 0
        until("record", lambda: b"frozen" in dict(read(cluster, "t")).values(), 30)

        cluster.kill(slice(2))
        for _second in range(12):
            time.sleep(1)
            send(b"without controllers")
            assert producer.flush(20) == 0
        assert not any(errors), errors


def a_locked_bucket_elsewhere_outlives_the_tier(folder: Path, s3: S3) -> None:
    def demands_checksums(request: BaseHTTPRequestHandler) -> int | None:
        if "/eu-north-1/" not in request.headers["Authorization"]:
            return 403
        return (
            400
            if request.command == "PUT" and "x-amz-checksum-sha256" not in request.headers
            else None
        )

    s3.client.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
    s3.client.put_object_lock_configuration(
        Bucket="locked", ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule}
    )
    own_login = login(Gateway(s3.port, demands_checksums).server_port)
    settings = {
        **SMALL,
        **login(s3.port),
        **{key.replace("rsm.config", "mainstem.backup"): value for key, value in own_login.items()},
        "mainstem.backup.storage.s3.region": "eu-north-1",
        "mainstem.backup.url": "s3://locked/kafka",
        "mainstem.backup.tiered.enable": "true",
    }
    with Cluster(folder / "old", [1], settings | {"mainstem.remote.url": "s3://data/lost"}) as old:
        old.start()
        written = fill(old)
        make_point(old)

    with Cluster(folder / "new", [1], settings | {"mainstem.remote.url": "s3://data/new"}) as new:
        assert "is intact" in mainstem("backup", "verify", "-c", new.files[0])
        mainstem("restore", "-c", new.files[0], "--adopt")
        new.start()
        written += write(new, "t", records(10))
        until("upload", lambda: local_start(new, 1) == 310)
        assert tiering.read(new, "t") == written
        make_point(new)


def writes_name_the_kms_key(folder: Path, s3: S3) -> None:
    keys = set()

    def note_key(request: BaseHTTPRequestHandler) -> int | None:
        if request.command != "PUT":
            return None
        keys.add(request.headers["x-amz-server-side-encryption-aws-kms-key-id"])
        return 403

    settings = login(Gateway(s3.port, note_key).server_port) | {
        "mainstem.backup.url": "s3://data/kms",
        "rsm.config.storage.s3.sse.kms.key.id": "alias/kafka",
    }
    tiering.refusal(folder, settings)
    assert keys == {"alias/kafka"}, keys


def a_drill_only_reads_and_resumes_after_a_kill(folder: Path, s3: S3) -> None:
    settings = SMALL | {
        "mainstem.remote.url": "s3://data/read",
        "mainstem.backup.url": "s3://data/read",
    }
    with Cluster(folder / "old", [1], settings | login(s3.port)) as old:
        old.start()
        tiered = fill(old, 20)
        old.run("topic", "create", "plain", "-p", 1)
        plain = write(old, "plain", records(300))
        make_point(old)
        plain += write(old, "plain", records(300))
        last = int(make_point(old))

    def read_only(request: BaseHTTPRequestHandler) -> int | None:
        return None if request.command == "GET" else 403

    def slow_down(request: BaseHTTPRequestHandler) -> int | None:
        is_last_chunk = f"/data/main/{last:020}" in request.path and "Range" in request.headers
        return 503 if is_last_chunk else read_only(request)

    gateway = Gateway(s3.port, slow_down)
    with Cluster(folder / "drill", [1], settings | login(gateway.server_port)) as drill:
        command = [BINARY, "restore", "-c", str(drill.files[0])]
        with running(command, folder / "first"):
            until("progress", lambda: "MiB of" in (folder / "first/log").read_text())
        gateway.rule = read_only
        with running(command, folder / "second") as process:
            assert process.wait(TIMEOUT_S) == 0
        assert "of an interrupted restore" in (folder / "second/log").read_text()

        drill.start()
        assert tiering.read(drill, "t") == tiered
        assert tiering.read(drill, "plain") == plain


def bad_partitions_do_not_stop_the_points(folder: Path, _: S3) -> None:
    with Cluster(
        folder / "old", [1, 2], with_backups(folder) | {"offsets.topic.replication.factor": "1"}
    ) as old:
        old.start()
        for topic, broker in [("t", 1), ("damaged", 1), ("scratch", 2)]:
            create_on(old, topic, [broker], {})
            old.run("produce", topic, "first")
        make_point(old)
        for topic, value in [("t", "second"), ("damaged", "second"), ("damaged", "third")]:
            old.run("produce", topic, value)
        old.kill(slice(1, 2))
        segment = old.folder / f"1/data/damaged-0/{0:020}.log"
        with segment.open("r+b") as file:
            file.seek(segment.read_bytes().index(b"second"))
            file.write(b"SECOND")

        def lacks_both() -> bool:
            found = " ".join(mainstem("backup", "now", "-b", old.address, code=1).split())
            return "without damaged-0, scratch-0" in found

        until("point", lacks_both)
        assert "without damaged-0, scratch-0" in doctor(old)

    with Cluster(folder / "new", [1], with_backups(folder)) as new:
        mainstem("restore", "-c", new.files[0])
        new.start()
        assert [len(read(new, topic)) for topic in ("t", "damaged", "scratch")] == [2, 1, 1]


def saved_schemas_are_written_into_a_new_cluster(folder: Path, _: S3) -> None:
    with Cluster(folder, [1], SMALL) as cluster:
        cluster.start()
        version = {"subject": "s", "version": 1}
        key = version | {"keytype": "SCHEMA", "magic": 1}
        value = version | {"id": 7, "schema": '"string"', "deleted": False}
        write(cluster, "_schemas", [(json.dumps(key).encode(), json.dumps(value).encode())])

        url = f"http://127.0.0.1:{free_port()}"
        settings = [
            f"--override=listeners={url}",
            f"--override=kafkastore.bootstrap.servers={cluster.address}",
        ]
        with running([BINARY, "registry", "server", *settings], folder / "registry"):
            until("schema", lambda: http("GET", f"{url}/schemas/ids/7")[0] == 200)


CHECKS = [
    a_platform_is_restored_under_its_old_parts,
    an_old_broker_is_cut_off_when_its_controller_is_restored,
    a_standalone_worker_reports_the_loss,
    a_cut_of_the_tier_waits_for_a_person,
    a_waiting_cut_outlives_a_restart,
    followers_keep_their_records_while_a_cut_waits,
    an_accepted_cut_keeps_the_keys,
    kept_keys_may_pass_the_end_of_the_tier,
    an_old_copy_that_has_outgrown_its_compacted_tier_is_noticed,
    a_restarted_copy_keeps_its_records_at_compacted_offsets,
    an_old_copy_without_own_records_continues_its_compacted_tier,
    an_unclean_election_in_an_outage_keeps_the_keys_and_goes_on,
    old_copies_of_all_disks_continue_the_tier,
    a_policy_may_list_prefixes_and_forbid_overwriting_backups,
    pruning_keeps_only_inherited_objects,
    a_topic_is_restored_with_records_that_its_settings_now_refuse,
    a_replaced_leader_acknowledges_nothing_and_controllers_may_fail,
    a_locked_bucket_elsewhere_outlives_the_tier,
    writes_name_the_kms_key,
    a_drill_only_reads_and_resumes_after_a_kill,
    bad_partitions_do_not_stop_the_points,
    saved_schemas_are_written_into_a_new_cluster,
]


def main(folder: Path, only: list[str]) -> None:
    with seaweedfs(folder / "s3") as s3:
        for function in CHECKS:
            if all(part in function.__name__ for part in only):
                check(function, folder, s3)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2:])
