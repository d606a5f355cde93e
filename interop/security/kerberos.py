"""SASL/GSSAPI with MIT's KDC: between three nodes, for others' clients, and for ours on Kafka."""

import os
import subprocess
import time
from pathlib import Path

from login_servers import REALM, Kdc, Ldap, keytab, kinit
from secured import (
    BINARY,
    TIMEOUT_S,
    Platform,
    Settings,
    enter_folder,
    fails,
    options,
    run_checks,
    serve,
    wait,
)

from suitekit.ports import free_ports
from suitekit.processes import run, start
from suitekit.services import write_settings

NODE = "kafka/localhost"
RULES = f"RULE:[2:$1@$0](Job@{REALM})s/@.*/-runner//L,RULE:[1:$1](stranger)s/$/@/,DEFAULT"
TICKET_S = 8


def login_module(principal: str) -> str:
    return (
        "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true "
        f'keyTab="{keytab(principal)}" principal="{principal}@{REALM}";'
    )


def server_settings(*listeners: str) -> dict[str, object]:
    """GSSAPI is the default of all settings that name a mechanism."""
    return {
        **{
            f"listener.name.{name}.gssapi.sasl.jaas.config": login_module(NODE)
            for name in listeners
        },
        "sasl.kerberos.service.name": "kafka",
        "sasl.kerberos.principal.to.local.rules": RULES,
        "connections.max.reauth.ms": 4000,
    }


def client(platform: Platform, principal: str) -> dict[str, object]:
    return {
        "bootstrap.servers": platform.bootstrap,
        "security.protocol": "SASL_SSL",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": platform.trusted,
        "sasl.kerberos.service.name": "kafka",
        "sasl.jaas.config": login_module(principal),
    }


def mainstem(line: str, settings: Settings, stdin: str = "") -> str:
    return run(BINARY, *line.split(), *options(settings), stdin=stdin)


def java(kdc: Kdc) -> list[str]:
    return [
        "java",
        "-Xmx400m",
        "-XX:TieredStopAtLevel=1",
        "-XX:+UseSerialGC",
        f"-Djava.security.krb5.conf={kdc.config}",
        "-cp",
        os.environ["KAFKA_CLASSES"],
    ]


def start_cluster(platform: Platform, kdc: Kdc) -> None:
    for principal in (NODE, "alice", "ALICE", "bob", "stranger", "Job/host-1"):
        kdc.add(principal)
    kdc.add("brief", f"{TICKET_S}s")
    ldap = Ldap()
    ldap.add_user("alice", "unused")
    ldap.add_group("shop", ["alice"])

    settings = {
        "listener.security.protocol.map": "CLIENTS:SASL_SSL,BROKERS:SASL_PLAINTEXT,CONTROLLER:SASL_SSL",
        "sasl.enabled.mechanisms": "GSSAPI,SCRAM-SHA-512",
        "mainstem.ldap.mechanisms": "GSSAPI",
        "super.users": "User:admin;User:kafka",
        "mainstem.audit.topic.writers": "User:kafka",
    }
    for node in platform.nodes:
        platform.configure(node, server_settings("clients", "brokers", "controller"))
        platform.configure(node, ldap.broker_settings() | settings)
    platform.start_nodes()

    platform.command("topic create shop-orders")
    for principal in ("Group:shop", "job-runner", "brief"):
        platform.command(f"acl grant {principal} owner --prefix shop-")


def java_writes_and_renews_its_session(platform: Platform, kdc: Kdc) -> None:
    write_settings(Path("java.properties"), client(platform, "alice"))
    line = "--topic shop-orders --num-records 200 --throughput 10 --record-size 9 --print-metrics"
    line += " --command-config java.properties"
    output = run(*java(kdc), "org.apache.kafka.tools.ProducerPerformance", *line.split())

    def metric(name: str) -> float:
        return float(output.split(f"producer-metrics:{name}:")[1].split()[2])

    assert metric("record-send-total") >= 200 and metric("record-error-total") == 0, output
    assert metric("successful-reauthentication-total") > 0, output


def librdkafka_and_our_client_use_the_ticket_cache(platform: Platform, _: Kdc) -> None:
    settings = {
        "bootstrap.servers": platform.bootstrap,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": platform.trusted,
        "sasl.mechanism": "GSSAPI",
        "sasl.kerberos.min.time.before.relogin": 0,
    }
    fails("kinit", mainstem, "topic list", settings)

    kinit("alice")
    mainstem("topic create shop-kcat", settings)
    run("kcat", "-P", "-t", "shop-kcat", *options(settings), stdin="tea\n")
    assert mainstem("consume shop-kcat --max-messages 1", settings) == "tea\n"


def rules_and_groups_decide_the_rights(platform: Platform, _: Kdc) -> None:
    assert "shop-orders" in mainstem("topic list", client(platform, "Job/host-1"))
    assert "shop-orders" not in mainstem("topic list", client(platform, "bob"))
    fails("invalid credentials", mainstem, "topic list", client(platform, "stranger"))

    # Active Directory gives a ticket for any spelling. Here the KDC has a second one.
    platform.command("topic create shop-closed")
    platform.command("acl deny alice all --topic shop-closed")
    shouting = client(platform, "ALICE")
    wait("the denial counts", lambda: "shop-closed" not in mainstem("topic list", shouting))
    assert "shop-orders" in mainstem("topic list", shouting)


def the_jaas_file_of_kafka_opts_counts(platform: Platform, _: Kdc) -> None:
    settings = client(platform, "Job/host-1")
    Path("jaas.conf").write_text(f"KafkaClient {{ {settings.pop('sasl.jaas.config')} }};")
    variables = os.environ | {"KAFKA_OPTS": "-Djava.security.auth.login.config=jaas.conf"}
    assert "shop-orders" in run(BINARY, "topic", "list", *options(settings), env=variables)


def mistakes_are_named(platform: Platform, _: Kdc) -> None:
    for reason, change in [
        ("other/localhost", {"sasl.kerberos.service.name": "other"}),
        ("cannot read the keytab", {"sasl.kerberos.keytab": "missing.keytab"}),
        ("alice", {"sasl.kerberos.keytab": keytab("bob")}),
    ]:
        fails(reason, mainstem, "topic list", client(platform, "alice") | change)


def new_keys_need_no_restart(platform: Platform, kdc: Kdc) -> None:
    kdc.change_key(NODE)
    mainstem("produce shop-orders tea", client(platform, "alice"))
    platform.restart("node-3")


def a_producer_outlasts_its_ticket_and_the_kdc(platform: Platform, kdc: Kdc) -> None:
    platform.command("topic create shop-long")
    producer = start(
        BINARY, "produce", "shop-long", *options(client(platform, "brief")), stdin=subprocess.PIPE
    )
    count = 3 * TICKET_S
    for second in range(count):
        print(second, file=producer.stdin, flush=True)
        time.sleep(1)
        if second == TICKET_S:
            kdc.kill()

    kdc.start()
    producer.communicate(timeout=TIMEOUT_S)
    assert producer.returncode == 0
    written = platform.command(f"consume shop-long --max-messages {count}")
    assert written.split() == [str(second) for second in range(count)]


def our_client_logs_in_to_apache_kafka(platform: Platform, kdc: Kdc) -> None:
    port, controller = free_ports(2)
    settings = {
        "node.id": 1,
        "process.roles": "broker,controller",
        "listeners": f"SASL_PLAINTEXT://localhost:{port},PLAINTEXT://localhost:{controller}",
        "controller.listener.names": "PLAINTEXT",
        "controller.quorum.voters": f"1@localhost:{controller}",
        "inter.broker.listener.name": "SASL_PLAINTEXT",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ANONYMOUS;User:kafka;User:job-runner",
        "log.dirs": "kafka-data",
    }
    write_settings(Path("kafka.properties"), settings | server_settings("sasl_plaintext"))
    run(
        *java(kdc),
        "kafka.tools.StorageTool",
        "format",
        "-t",
        "q" * 21 + "A",
        "-c",
        "kafka.properties",
    )
    serve("kafka", port, *java(kdc), "kafka.Kafka", "kafka.properties")

    to_kafka = {"bootstrap.servers": f"localhost:{port}", "security.protocol": "SASL_PLAINTEXT"}
    job = client(platform, "Job/host-1") | to_kafka
    wait("Kafka serves", lambda: mainstem("cluster info", job))
    mainstem("topic create orders", job)
    mainstem("produce orders tea", job)
    assert mainstem("consume orders --max-messages 1", job) == "tea\n"
    assert "orders" not in mainstem("topic list", client(platform, "bob") | to_kafka)


def main() -> None:
    enter_folder()
    platform = Platform(3)
    kdc = Kdc()
    start_cluster(platform, kdc)
    checks = [
        java_writes_and_renews_its_session,
        librdkafka_and_our_client_use_the_ticket_cache,
        rules_and_groups_decide_the_rights,
        the_jaas_file_of_kafka_opts_counts,
        mistakes_are_named,
        new_keys_need_no_restart,
        a_producer_outlasts_its_ticket_and_the_kdc,
        our_client_logs_in_to_apache_kafka,
    ]
    run_checks(checks, platform, kdc)


if __name__ == "__main__":
    main()
