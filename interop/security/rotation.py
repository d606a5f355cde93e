"""Replaces all credentials of three nodes and their servers as the manual says, under load.

librdkafka writes numbers, a query turns them into Avro, and a connector writes them to a file. No
server restarts. Sessions are short, so each connection logs in again during each step.
"""

import json
import re
import subprocess
import sys
import threading
import time
from pathlib import Path

from confluent_kafka import KafkaError, Message, Producer
from secured import (
    BINARY,
    FOLDER,
    PORT_OFFSETS,
    TIMEOUT_S,
    Platform,
    enter_folder,
    fails,
    options,
    replace_file,
    run_checks,
    wait,
)

from suitekit.processes import run, start, stop

SESSION_S = 12
RECORDS_PER_SECOND = 100


class Load:
    """A program of a team, which is deployed again to get new settings."""

    def __init__(self, platform: Platform) -> None:
        self.platform = platform
        self.sent = 0
        self.errors: list[KafkaError] = []
        self.is_stopping = threading.Event()

    def start(self, user: str) -> None:
        producer = Producer(
            self.platform.client((user, f"{user}-secret")) | {"enable.idempotence": True}
        )
        self.is_stopping.clear()
        self.thread = threading.Thread(target=self.write, args=[producer], daemon=True)
        self.thread.start()

    def stop(self) -> None:
        self.is_stopping.set()
        self.thread.join()

    def write(self, producer: Producer) -> None:
        while not self.is_stopping.wait(0.5):
            for _ in range(RECORDS_PER_SECOND // 2):
                producer.produce(
                    "shop-orders",
                    json.dumps({"id": self.sent}),
                    str(self.sent),
                    on_delivery=self.note,
                )
                self.sent += 1
            producer.poll(0)
        producer.flush(TIMEOUT_S)

    def note(self, error: KafkaError | None, _: Message) -> None:
        if error:
            self.errors.append(error)

    def outlast_sessions(self) -> None:
        """Fails unless records flow after all sessions of now have ended."""
        time.sleep(SESSION_S)
        expected = set(range(self.sent))
        wait("the records reach the file", lambda: set(numbers_in("first")) >= expected)
        assert set(self.platform.probes()) == {200}


def numbers_in(pipeline: str) -> list[int]:
    return [int(number) for number in re.findall(r"ID=(\d+)}", Path(f"{pipeline}.txt").read_text())]


def post(platform: Platform, server: str, path: str, body: object) -> None:
    status, response = platform.request(server, path, platform.admin, body)
    assert status < 300, response


def sql(platform: Platform, statement: str) -> None:
    post(
        platform,
        "sql",
        "/ksql",
        {"ksql": statement, "streamsProperties": {"auto.offset.reset": "earliest"}},
    )


def add_pipeline(platform: Platform, name: str) -> None:
    target = f"WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='AVRO')"
    sql(platform, f"CREATE STREAM {name}_copy {target} AS SELECT id AS {name}_id FROM orders;")
    config = {
        "connector.class": "FileStreamSink",
        "topics": name,
        "file": str(FOLDER / f"{name}.txt"),
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": "io.confluent.connect.avro.AvroConverter",
    }
    post(platform, "connect", "/connectors", {"name": name, "config": config})


def add_user(platform: Platform, name: str) -> None:
    platform.command(f"user create {name} --password-stdin", f"{name}-secret")
    platform.command(f"acl join Group:shop {name}")


def change_passwords(platform: Platform, load: Load) -> None:
    files = {server: Path(f"secure/{server}/password") for server in PORT_OFFSETS}
    for server, file in files.items():
        replace_file(file, f"{file.read_text()}new-{server}\n")
        platform.command(f"user alter mainstem-{server} --password-stdin", f"new-{server}")
    add_pipeline(platform, "during")
    load.outlast_sessions()
    for server, file in files.items():
        replace_file(file, f"new-{server}\n")

    add_user(platform, "shop-2")
    load.stop()
    load.start("shop-2")
    platform.command("user delete shop-1")

    platform.command("user alter admin --password-stdin", "new-admin")
    platform.admin = ("admin", "new-admin")
    load.outlast_sessions()


def change_key(platform: Platform, load: Load) -> None:
    files = [Path(f"secure/{server}/secrets.keys") for server in ("connect", "sql")]
    run(BINARY, "security", "secrets", "rotate", *files)
    (key,) = re.findall(r"^active (\w+)", files[0].read_text(), re.MULTILINE)
    load.outlast_sessions()

    wait("Connect uses the new key", lambda: key in read_topic(platform, "_connect-config"))
    assert "first.txt" not in read_topic(platform, "_connect-config")


def change_authority(platform: Platform, load: Load) -> None:
    run(BINARY, "security", "new-authority", "secure-2")
    old, new = (Path(folder, "ca.pem").read_text() for folder in ("secure", "secure-2"))

    def trust(issuers: str) -> None:
        for store in (platform.trusted, *Path("secure").glob("*/ca.pem")):
            replace_file(store, issuers)
        load.stop()
        load.start("shop-2")
        load.outlast_sessions()

    trust(old + new)
    issue = [BINARY, "security", "issue", "secure-2", "localhost", "--file"]
    for node in platform.nodes:
        run(*issue, f"secure/{node}/node.pem")
    for server in PORT_OFFSETS:
        run(*issue, f"secure/{server}/http.pem", "--http")
    load.outlast_sessions()
    trust(new)

    outdated = platform.client(platform.admin) | {"ssl.ca.location": "secure/ca.pem"}
    fails("certificate", run, BINARY, "topic", "list", *options(outdated))


def read_topic(platform: Platform, topic: str) -> str:
    return run("kcat", "-C", "-e", "-t", topic, *options(platform.client(platform.admin)))


def no_record_is_lost_while_all_credentials_change(platform: Platform) -> None:
    sql(
        platform,
        "CREATE STREAM orders (id INT) WITH (KAFKA_TOPIC='shop-orders', VALUE_FORMAT='JSON');",
    )
    add_pipeline(platform, "first")
    add_user(platform, "shop-1")
    load = Load(platform)
    load.start("shop-1")
    load.outlast_sessions()

    for change in (change_passwords, change_key, change_authority):
        change(platform, load)

    # This ends each connection from before, which could hide a part that has missed a change.
    for node in platform.nodes:
        platform.restart(node)
    add_pipeline(platform, "last")
    load.stop()

    expected = list(range(load.sent))
    written = [json.loads(line)["id"] for line in read_topic(platform, "shop-orders").splitlines()]
    assert not load.errors and sorted(written) == expected, load.errors
    for name in ("first", "during", "last"):
        wait(f"{name} has all", lambda name=name: set(numbers_in(name)) == set(expected))
        print(f"{name}: {len(numbers_in(name))} of {load.sent} records", file=sys.stderr)
    assert platform.request("console", "/api/topics", platform.admin)[0] == 200


def a_deleted_user_stops_reading(platform: Platform) -> None:
    add_user(platform, "leaver")
    platform.command("topic create shop-news")
    platform.command("produce shop-news tea")
    login = options(platform.client(("leaver", "leaver-secret")))
    reader = start(BINARY, "consume", "shop-news", *login, stdout=subprocess.PIPE)
    assert reader.stdout and reader.stdout.readline() == "tea\n"

    platform.command("user delete leaver")
    assert reader.wait(TIMEOUT_S) != 0


def probes_fail_while_a_password_is_outdated(platform: Platform) -> None:
    for server in PORT_OFFSETS:
        platform.command(f"user alter mainstem-{server} --password-stdin", "sudden")
    wait("all probes fail", lambda: set(platform.probes()) == {503})
    assert platform.request("sql", "/healthcheck")[0] == 503

    for server in PORT_OFFSETS:
        replace_file(Path(f"secure/{server}/password"), "sudden\n")
    stop(platform.processes["sql"])
    platform.start("sql")
    wait("all servers recover", lambda: set(platform.probes()) == {200})


def main() -> None:
    enter_folder()
    platform = Platform(3)
    assert "connections.max.reauth.ms" in Path("secure/node-1/server.properties").read_text()
    for node in platform.nodes:
        platform.configure(node, {"connections.max.reauth.ms": SESSION_S * 1000})
    platform.configure("connect", {"offset.flush.interval.ms": 2000})
    platform.configure("sql", {"ksql.streams.commit.interval.ms": 1000})

    platform.start_nodes()
    platform.command("topic create shop-orders --partitions 3")
    platform.command("acl grant Group:shop owner --prefix shop-")
    platform.start_servers()
    checks = [
        no_record_is_lost_while_all_credentials_change,
        a_deleted_user_stops_reading,
        probes_fail_while_a_password_is_outdated,
    ]
    run_checks(checks, platform)


if __name__ == "__main__":
    main()
