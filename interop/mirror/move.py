"""move.py BINARY OLD NEW FOLDER: moves a cluster as the manual says, and checks each step with confluent-kafka.

Both clusters have an authorizer. The old one keeps records for ever, and the new one has the default retention.
"""

import json
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from confluent_kafka import (
    Consumer,
    ConsumerGroupTopicPartitions,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AdminClient,
    ConfigResource,
    NewTopic,
)

from suitekit.processes import start, stop
from suitekit.waiting import attempts

BINARY, OLD, NEW, FOLDER = sys.argv[1:]
ARGUMENTS = ["--from", OLD, "--to", NEW]
LOG = Path(FOLDER) / "mirror.log"
LARGE = b'{"a": 1},' * 400_000
ADMINS = {address: AdminClient({"bootstrap.servers": address}) for address in (OLD, NEW)}


def results(futures: dict[Any, Any]) -> list[Any]:
    return [future.result() for future in futures.values()]


def until(what: str, holds: Callable[[], Any]) -> None:
    if not any(holds() for _ in attempts()):
        raise AssertionError(f"{what}: {open_findings()}")


def write(topic: str, values: list[bytes], cluster: str = OLD) -> None:
    producer = Producer(
        {"bootstrap.servers": cluster, "compression.type": "zstd", "message.max.bytes": 10**7}
    )
    for value in values:
        producer.produce(topic, value)
    assert producer.flush(60) == 0


def read(cluster: str, topic: str) -> list[tuple[bytes, int]]:
    consumer = Consumer(
        {
            "bootstrap.servers": cluster,
            "group.id": "-",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
        }
    )
    consumer.assign([TopicPartition(topic, 0, -2)])
    records = []
    while not (record := consumer.poll(60)).error():
        records.append((record.value(), record.timestamp()[1]))
    consumer.close()
    return records


def commit(
    offset: int, group: str = "connect-search", cluster: str = OLD, topic: str = "device-heartbeats"
) -> None:
    offsets = ConsumerGroupTopicPartitions(group, [TopicPartition(topic, 0, offset)])
    results(ADMINS[cluster].alter_consumer_group_offsets([offsets]))


def member(cluster: str, group: str) -> Consumer:
    consumer = Consumer(
        {"bootstrap.servers": cluster, "group.id": group, "enable.auto.commit": False}
    )
    consumer.subscribe(["orders"])
    until(f"{group} has a member", lambda: consumer.poll(0) or consumer.assignment())
    return consumer


def register(cluster: str, schema: str) -> None:
    write(
        "_schemas",
        [json.dumps({"subject": "s", "version": 1, "id": 1, "schema": f'"{schema}"'}).encode()],
        cluster,
    )


def setting(topic: str, key: str) -> str:
    return results(ADMINS[NEW].describe_configs([ConfigResource("topic", topic)]))[0][key].value


def acls(cluster: str) -> set[AclBinding]:
    return set(
        ADMINS[cluster]
        .describe_acls(AclBindingFilter("ANY", None, "ANY", None, None, "ANY", "ANY"))
        .result()
    )


def run(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [BINARY, "mirror", *words, *ARGUMENTS],
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )


def open_findings() -> set[str]:
    status = run("status", "-o", "json")
    rows = [row for row in json.loads(status.stdout) if row["state"] not in ("ok", "note")]
    assert (status.returncode != 0) == bool(rows), status
    return {f"{row['state']} {row['name']}" for row in rows}


@contextmanager
def mirror(*words: str) -> Iterator[None]:
    process = start(BINARY, "mirror", *words, *ARGUMENTS, log=LOG)
    try:
        yield
        assert process.poll() is None, "the mirror has ended"
    finally:
        stop(process, signal.SIGTERM)


TOPICS = {
    "device-heartbeats": {},
    "secret-scans": {"retention.bytes": "1000000000"},
    "full": {"retention.bytes": "1"},
    "app-x-repartition": {},
    "orders": {},
    "stamped": {"message.timestamp.type": "LogAppendTime", "message.timestamp.before.max.ms": "1"},
}
RULES = [
    AclBinding("TOPIC", "*", "LITERAL", "User:app", "*", "READ", "ALLOW"),
    AclBinding("TOPIC", "secret-", "PREFIXED", "User:app", "*", "READ", "DENY"),
    AclBinding("TOPIC", "orders", "LITERAL", "User:app", "*", "WRITE", "ALLOW"),
    AclBinding("GROUP", "app-", "PREFIXED", "User:app", "*", "READ", "ALLOW"),
]
UNFINISHED = {"unfinished stamped", "unfinished User:app"}


def prepare() -> None:
    results(
        ADMINS[OLD].create_topics(
            [NewTopic(name, 1, config=config) for name, config in TOPICS.items()]
        )
    )
    results(ADMINS[OLD].create_acls(RULES))
    for topic in TOPICS:
        write(topic, [b"a", b"b", LARGE if topic == "secret-scans" else b"c"])
    commit(2)
    for admin in ADMINS.values():
        results(admin.create_topics([NewTopic("_schemas", 1)]))
    register(OLD, "int")


def a_topic_with_records_is_a_conflict() -> None:
    results(ADMINS[NEW].create_topics([NewTopic("orders", 1)]))
    write("orders", [b"foreign"], NEW)
    refused = run("--strict")
    assert refused.returncode == 1 and "orders has records in the target" in refused.stderr, refused
    results(ADMINS[NEW].delete_topics(["orders"]))


def only_schemas_that_clash_stop_the_start() -> None:
    register(NEW, "long")
    refused = run()
    assert refused.returncode == 1 and "another schema with the id 1" in refused.stderr, refused
    results(ADMINS[NEW].delete_topics(["_schemas"]))
    results(ADMINS[NEW].create_topics([NewTopic("_schemas", 1)]))
    register(NEW, "int")


def the_status_waits_for_an_open_transaction() -> None:
    producer = Producer(
        {"bootstrap.servers": OLD, "transactional.id": "open", "transaction.timeout.ms": 600_000}
    )
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce("orders", b"aborted")
    producer.flush()
    write("orders", [b"behind"])
    with mirror():
        until(
            "only one partition lags", lambda: open_findings() == UNFINISHED | {"waiting orders-0"}
        )
        assert acls(NEW) == set(RULES[:2]) and setting("orders", "retention.ms") == "-1"
        producer.abort_transaction()
        until("all is copied", lambda: open_findings() == UNFINISHED)
        assert "the mirror is running" in run("finish").stderr
    for topic in TOPICS:
        assert read(NEW, topic) == read(OLD, topic), topic


def a_deleted_copy_is_a_loss_and_a_purge_is_none() -> None:
    write("app-x-repartition", [b"purged"])
    results(ADMINS[OLD].delete_records([TopicPartition("app-x-repartition", 0, 4)]))
    results(ADMINS[NEW].delete_topics(["orders"]))
    reason = run().stderr.splitlines()[-1]
    assert (
        "its copy was deleted" in reason
        and "--accept-loss" in reason
        and "repartition" not in reason
    ), reason
    commit(1)
    assert open_findings() == UNFINISHED | {"conflict orders-0", "conflict connect-search"}
    commit(3)
    with mirror("--accept-loss"):
        until("all is copied again", lambda: open_findings() == UNFINISHED)
    assert read(NEW, "orders") == read(OLD, "orders")


def finishing_makes_it_safe() -> None:
    finished = run("finish")
    assert finished.returncode == 0 and "It is safe" in finished.stdout, finished
    assert acls(NEW) == acls(OLD)
    assert {key: setting("stamped", key) for key in TOPICS["stamped"]} == TOPICS["stamped"]


def retention_excuses_only_records_that_no_group_waits_for() -> None:
    results(ADMINS[NEW].delete_records([TopicPartition("full", 0, 1)]))
    for cluster in (OLD, NEW):
        commit(0, "slow", cluster, "full")
    assert open_findings() == {"conflict slow"}
    commit(1, "slow", NEW, "full")


def later_damage_makes_it_unsafe() -> None:
    commit(1000, cluster=NEW)
    commit(1, "early")
    members = [member(NEW, "early"), member(OLD, "uncommitted")]
    register(NEW, "long")
    results(
        ADMINS[NEW].create_acls(
            [AclBinding("TOPIC", "orders", "LITERAL", "User:*", "*", "WRITE", "DENY")]
        )
    )
    # Compaction also removes the offset syncs of old records.
    results(ADMINS[NEW].delete_topics(["mm2-offset-syncs.old.internal"]))
    results(ADMINS[NEW].delete_records([TopicPartition("secret-scans", 0, 1)]))
    conflicts = {
        f"conflict {name}"
        for name in ("connect-search", "early", "_schemas", "User:*", "secret-scans-0")
    }
    until("all damage is found", lambda: open_findings() == conflicts | {"waiting uncommitted"})
    for consumer in members:
        consumer.close()


prepare()
a_topic_with_records_is_a_conflict()
only_schemas_that_clash_stop_the_start()
the_status_waits_for_an_open_transaction()
a_deleted_copy_is_a_loss_and_a_purge_is_none()
finishing_makes_it_safe()
retention_excuses_only_records_that_no_group_waits_for()
later_damage_makes_it_unsafe()
