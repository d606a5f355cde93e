"""Checks of the image by itself."""

import json
from pathlib import Path

from commands import ROOT, contains, same
from engine import Container, Engine
from pipeline import Http, consume, produce
from readme import type_commands

from suitekit.processes import run

BROKER = {
    "NODE_ID": "1",
    "PROCESS_ROLES": "broker,controller",
    "LISTENERS": "PLAINTEXT://:9092,CONTROLLER://:9093",
    "CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "CONTROLLER_QUORUM_VOTERS": "1@localhost:9093",
}
# Testcontainers appends a command that formats the folder, and then runs the steps one by one.
CONFLUENT_STEPS = """
    . /etc/confluent/docker/bash-config
    sed -i /ZOOKEEPER/d /etc/confluent/docker/configure
    echo "kafka-storage format -t $(kafka-storage random-uuid) -c /etc/kafka/kafka.properties" >>/etc/confluent/docker/configure
    : >/etc/confluent/docker/ensure
    /etc/confluent/docker/configure
    exec /etc/confluent/docker/launch
"""
# The prefix of its variables, its user, its start, its data, and a tool.
IMAGES = {
    "apache": (
        "KAFKA_",
        "1000:1000",
        "/etc/kafka/docker/run",
        "/var/lib/mainstem",
        "/opt/kafka/bin/kafka-topics.sh",
    ),
    "confluent": ("KAFKA_", None, CONFLUENT_STEPS, "/var/lib/kafka/data", "/usr/bin/kafka-topics"),
    "bitnami": (
        "KAFKA_CFG_",
        "1001:0",
        "/entrypoint.sh /run.sh",
        "/bitnami/kafka",
        "/opt/bitnami/kafka/bin/kafka-topics.sh",
    ),
}
HEALTH_CHECKS = """
    nc -z "$(hostname -i)" 9092
    timeout 30 bash -c '</dev/tcp/localhost/9092'
    curl -f http://localhost:9644/readyz
    wget -q --spider http://localhost:9644/readyz
    kafka-broker-api-versions --bootstrap-server localhost:9092
    cub kafka-ready -b localhost:9092 1 30
    sleep 0.1
"""


def formats(packages: Path) -> None:
    [archive] = packages.glob("*.oci.tar")
    configs = [
        json.loads(run("skopeo", "inspect", "--config", f"{kind}-archive:{archive}"))
        for kind in ("oci", "docker")
    ]
    same(*configs)


def readme(packages: Path) -> None:
    engine = Engine(packages)
    host = engine.add_host("platform")
    for port in (9092, 8080, 8083, 8088):
        host.publish(port, port)
    container = Container(
        engine, host, mounts={"/var/lib/mainstem": engine.volume("data", "/var/lib/mainstem")}
    ).start()
    container.until(Http().call, "http://localhost:8080/sql/healthcheck")
    type_commands(engine.image / "usr/local/bin", {})
    same(container.run("stat", "-c", "%U", "/proc/1/"), "mainstem\n")
    links = container.run("mainstem", "link-kafka-tools", "links").split()
    same(
        sorted({Path(link).stem for link in links}),
        (ROOT / "packaging/tools.txt").read_text().split(),
    )

    container.stop()
    Container(
        engine,
        host,
        ["dump", "var/lib/mainstem/clicks-0/00000000000000000000.log"],
        mounts=container.mounts,
    ).start().wait()
    container.start()
    neighbour = Container(engine, engine.add_host("client"), ["sleep", "600"]).start()
    contains(
        container.until(
            neighbour.run, "mainstem", "consume", "clicks", "-n", "1", "-b", "platform:19092"
        ),
        "home",
    )


def start_scripts(packages: Path) -> None:
    engine = Engine(packages)
    for name, (prefix, user, start, data, tool) in IMAGES.items():
        host, volume = engine.add_host(name), engine.volume(name, data)
        settings = BROKER | {"ADVERTISED_LISTENERS": f"PLAINTEXT://{host.address}:9092"}
        variables = {prefix + key: value for key, value in settings.items()}
        container = Container(
            engine, host, ["sh", "-ec", start], variables, {data: volume}, user=user
        ).start()
        container.until(container.run, "sh", "-exc", HEALTH_CHECKS)
        container.run(tool, "--bootstrap-server", "localhost:9092", "--create", "--topic", "names")
        produce(["-b", host.address], "names", name)
        same(consume(["-b", host.address], "names"), [name])
        container.stop()
        assert any(volume.rglob("names-0")), f"the data of {name} is not in {data}"
