"""Clients reach every port as `localhost`, whichever of its two addresses they pick."""

import json
import socket
import subprocess
from contextlib import ExitStack
from urllib.parse import urlsplit

import psycopg
import pytest

from suitekit.ports import free_port, is_listening
from suitekit.processes import CommandError, run, running
from suitekit.servers import MAINSTEM, until
from suitekit.web import fetch

# Half of these starts would fail on a broker that listens on one address.
STARTS = 20
# Reserved for documentation (RFC 3849 and 5737). Only the suite's own network has them.
OTHER_ADDRESS = "2001:db8::1"
# The resolver leaves out a family for which only the other one has a further address.
OTHER_IPV4_ADDRESS = "192.0.2.1"
HOSTS = f"""\
::1 localhost
127.0.0.1 localhost
{OTHER_ADDRESS} only-ipv6 both
127.0.0.1 both
"""


@pytest.fixture(scope="module", autouse=True)
def laptop(tmp_path_factory):
    """Gives the suite's own namespaces the names of a laptop, and further addresses."""
    with open("/proc/1/comm") as first_process:
        is_isolated = first_process.read() == "sh\n"
    links = json.loads(run("ip", "-json", "address", "show", "up"))
    if not is_isolated or [link["ifname"] for link in links] != ["lo"]:
        pytest.skip("the suite has no namespaces of its own")
    if not any(address["local"] == "::1" for address in links[0]["addr_info"]):
        pytest.skip("this machine has no IPv6")

    hosts = tmp_path_factory.mktemp("etc") / "hosts"
    hosts.write_text(HOSTS)
    run("mount", "--bind", hosts, "/etc/hosts")
    run("ip", "address", "add", OTHER_ADDRESS, "dev", "lo", "nodad")
    run("ip", "address", "add", OTHER_IPV4_ADDRESS, "dev", "lo")
    yield
    run("ip", "address", "delete", f"{OTHER_IPV4_ADDRESS}/32", "dev", "lo")
    run("ip", "address", "delete", f"{OTHER_ADDRESS}/128", "dev", "lo")
    run("umount", "/etc/hosts")


@pytest.fixture
def start_server(tmp_path):
    """Starts a broker with these settings, and waits until it is ready."""
    with ExitStack() as servers:

        def start(*settings):
            admin = free_port()
            settings = [
                f"log.dirs={tmp_path}/data",
                f"mainstem.admin.listener=127.0.0.1:{admin}",
                *settings,
            ]
            (tmp_path / "server.properties").write_text("\n".join(settings))
            servers.enter_context(running([MAINSTEM, "server", "server.properties"], tmp_path))
            until(lambda: is_listening(admin) and "started" in (tmp_path / "log").read_text())

        yield start


def is_open(address, port):
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.socket(family) as probe:
        return probe.connect_ex((address, port)) == 0


def produce(host, port, *options):
    options = ["-X", "message.timeout.ms=30000", *options]
    run("kcat", "-b", f"{host}:{port}", "-P", "-t", "clicks", *options, stdin="click\n")


def test_each_start_of_kcat_connects(dev):
    port = dev.addresses["kafka"].split(":")[1]
    for _ in range(STARTS):
        produce("localhost", port)
    assert dev.command("consume", "clicks", "-e") == "click\n" * STARTS


@pytest.mark.parametrize("host", ["127.0.0.1", "[::1]"])
def test_every_port_of_dev_serves_both_addresses(dev, host):
    for part, path in [
        ("admin", "/livez"),
        ("connect", "/connectors"),
        ("console", "/"),
        ("registry", "/subjects"),
        ("sql", "/info"),
    ]:
        port = dev.addresses[part].rsplit(":", 1)[1]
        assert fetch(f"http://{host}:{port}{path}"), part

    port = urlsplit(dev.addresses["postgres"]).port
    with psycopg.connect(f"postgresql://ada@{host}:{port}/postgres") as connection:
        assert connection.execute("SELECT 1").fetchall() == [(1,)]


@pytest.mark.parametrize(
    ("listener", "advertised", "is_open_to_others"),
    [
        ("localhost", "localhost", False),
        ("127.0.0.1", "localhost", False),
        ("", "localhost", False),
        ("0.0.0.0", "both", False),
        ("0.0.0.0", "only-ipv6", True),
        ("[::]", "localhost", True),
    ],
)
def test_the_addresses_of_a_listener(start_server, listener, advertised, is_open_to_others):
    port = free_port()
    start_server(
        f"listeners=PLAINTEXT://{listener}:{port}",
        f"advertised.listeners=PLAINTEXT://{advertised}:{port}",
    )

    for host in ["127.0.0.1", "[::1]"]:
        assert "1 brokers" in run("kcat", "-b", f"{host}:{port}", "-L")
    assert is_open(OTHER_ADDRESS, port) == is_open_to_others


def test_a_rule_for_127_0_0_1_holds_for_clients_of_both_addresses(start_server):
    port = free_port()
    start_server(
        f"listeners=PLAINTEXT://:{port}",
        f"advertised.listeners=PLAINTEXT://localhost:{port}",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    )
    acls = [MAINSTEM, "kafka-acls", "--bootstrap-server", f"127.0.0.1:{port}", "--add"]
    run(*acls, "--topic", "clicks", "--allow-principal", "User:*", "--allow-host", "127.0.0.1")
    over_ipv6 = ["-X", "broker.address.family=v6"]
    produce("localhost", port, *over_ipv6)

    run(*acls, "--topic", "clicks", "--deny-principal", "User:*", "--deny-host", "127.0.0.1")
    with pytest.raises(CommandError, match="authorization failed"):
        produce("localhost", port, *over_ipv6)


def test_the_start_goes_on_if_another_program_has_the_second_address(start_server, tmp_path):
    port = free_port()
    with socket.create_server(("::1", port), family=socket.AF_INET6):
        start_server(f"listeners=PLAINTEXT://127.0.0.1:{port}")
        produce("127.0.0.1", port)
    assert f"another program listens on [::1]:{port}" in (tmp_path / "log").read_text()


def test_dev_shows_that_warning_on_the_terminal():
    port = free_port()
    command = [MAINSTEM, "dev", "--ephemeral", "--free-ports", "--stop-with-stdin"]
    with socket.create_server(("::1", port), family=socket.AF_INET6):
        ended = subprocess.run(
            [*command, f"--console-port={port}"],
            input="",
            capture_output=True,
            text=True,
            check=True,
        )
    assert f"another program listens on [::1]:{port}" in ended.stderr


def test_doctor_finds_all_parts_of_a_container_with_listeners(tmp_path):
    # It looks for SQL on the usual port, which is free in the suite's own network.
    port = free_port()
    variables = [
        "MAINSTEM_ROLE=platform",
        "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0",
        f"KAFKA_LOG_DIRS={tmp_path}/data",
        f"KAFKA_LISTENERS=PLAINTEXT://:{port}",
        f"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://{OTHER_IPV4_ADDRESS}:{port}",
    ]
    with running(["env", *variables, MAINSTEM, "container"], tmp_path):
        until(lambda: (tmp_path / "log").read_text().count(" is ready at ") == 4)
        run(MAINSTEM, "sql", "-e", "CREATE TABLE prices (id INT PRIMARY KEY)")
        report = run(MAINSTEM, "doctor", "-b", f"localhost:{port}")
    assert "connectors healthy, queries healthy, registry healthy" in report


def test_two_listeners_can_share_a_port_number(start_server):
    port = free_port()
    start_server(
        f"listeners=FOUR://127.0.0.1:{port},SIX://[::1]:{port}",
        "listener.security.protocol.map=FOUR:PLAINTEXT,SIX:PLAINTEXT",
        "inter.broker.listener.name=FOUR",
    )

    assert f"at 127.0.0.1:{port}" in run("kcat", "-b", f"127.0.0.1:{port}", "-L")
    assert f"at ::1:{port}" in run("kcat", "-b", f"[::1]:{port}", "-L")
