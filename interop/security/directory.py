"""Passwords and groups from OpenLDAP, on the ports of Kafka, HTTP and PostgreSQL."""

import os
import signal
import socket
import ssl
import struct
import time
from pathlib import Path

from login_servers import BASE, Ldap, user_dn
from secured import (
    BINARY,
    FOLDER,
    TIMEOUT_S,
    Platform,
    enter_folder,
    fails,
    options,
    run_checks,
    wait,
)

from suitekit.ports import free_port
from suitekit.processes import run

PASSWORD = "pä ß*(\\,"
SPECIAL_NAMES = ["Doe, Jane (ops)", "a*b\\c", "zoë+1@example.test"]
ALICE = ("alice", PASSWORD)
# How long a broker asks no server after all have failed.
BACKOFF_S = 2
# The further listeners, each with what differs from the one of `security init`.
LISTENERS = ("memberof", "posix", "untrusted")


def start(platform: Platform, ldap: Ldap) -> None:
    for name in ["alice", "bob", "carol", "dave", "admin", "CN=mainstem-node", *SPECIAL_NAMES]:
        ldap.add_user(name, PASSWORD)
    ldap.add_group("shop", ["alice", "carol", *SPECIAL_NAMES])
    ldap.write(f"cn=pay,ou=groups,{BASE}", objectClass="posixGroup", gidNumber="7", memberUid="bob")
    run(BINARY, "security", "new-authority", "other")

    ports = platform.ports
    ports |= {name: free_port() for name in (*LISTENERS, "postgres")}
    ports |= {
        "clients": ports["node-1"],
        "controller": ports["node-1"] + 1,
        "brokers": ports["node-1"] + 2,
    }
    protocols = dict.fromkeys(("clients", *LISTENERS), "SASL_SSL") | {
        "controller": "SSL",
        "brokers": "SSL",
    }
    listeners = ",".join(f"{name.upper()}://localhost:{ports[name]}" for name in protocols)
    one_is_down = f"ldap://localhost:{free_port()} ldap://localhost:{ldap.port}"
    settings = {
        "listeners": listeners,
        "advertised.listeners": listeners,
        "listener.security.protocol.map": ",".join(map(":".join, protocols.items())).upper(),
        "sasl.enabled.mechanisms": "SCRAM-SHA-256,SCRAM-SHA-512,PLAIN",
        "mainstem.ldap.mechanisms": "PLAIN",
        "ldap.refresh.interval.ms": 0,
        "listener.name.memberof.ldap.java.naming.provider.url": one_is_down,
        "listener.name.memberof.ldap.search.mode": "USERS",
        "listener.name.memberof.ldap.user.search.filter": f"(memberOf=cn=shop,ou=groups,{BASE})",
        "listener.name.memberof.ldap.user.memberof.attribute.pattern": "CN=([^,]*),.*",
        "listener.name.posix.mainstem.ldap.mechanisms": "",
        "listener.name.posix.plain.sasl.server.callback.handler.class": (
            "io.confluent.security.auth.provider.ldap.LdapAuthenticateCallbackHandler"
        ),
        "listener.name.posix.ldap.group.object.class": "posixGroup",
        "listener.name.posix.ldap.group.member.attribute": "memberUid",
        "listener.name.untrusted.ldap.ssl.truststore.location": FOLDER / "other/ca.pem",
        "mainstem.http.authentication": "cluster",
        "mainstem.http.ssl.keystore.location": FOLDER / "ldap.pem",
    }
    platform.configure("node-1", ldap.broker_settings() | settings)
    platform.configure("sql", {"mainstem.postgres.listeners": f"127.0.0.1:{ports['postgres']}"})
    platform.start_nodes()

    for team in ("shop", "pay"):
        platform.command(f"topic create {team}-orders")
        platform.command(f"acl grant Group:{team} owner --prefix {team}-")
    platform.command("produce shop-orders", '{"id":1}\n')
    platform.command("acl allow Group:shop describe --cluster")
    platform.start_servers()


def topics(platform: Platform, name: str, listener: str = "clients") -> list[str]:
    """Returns the topics with orders that kcat sees as this user."""
    settings = platform.client((name, PASSWORD), "PLAIN")
    settings["bootstrap.servers"] = f"localhost:{platform.ports[listener]}"
    listing = run("kcat", "-L", "-m", TIMEOUT_S, *options(settings))
    return [topic for topic in listing.split('"')[1::2] if topic.endswith("-orders")]


def answer(platform: Platform, name: str, password: str, listener: str = "clients") -> str:
    """Logs in without a client, because those refuse to send an empty password."""
    message = f"\0{name}\0{password}".encode()
    requests = [(17, b"\0\x05PLAIN"), (36, struct.pack(">i", len(message)) + message)]
    tls = ssl.create_default_context(cafile=platform.trusted)
    plain = socket.create_connection(("127.0.0.1", platform.ports[listener]), TIMEOUT_S)

    with (
        tls.wrap_socket(plain, server_hostname="localhost") as stream,
        stream.makefile("rb") as responses,
    ):
        for key, body in requests:
            stream.sendall(struct.pack(">ihhih", 10 + len(body), key, 1, 0, -1) + body)
            response = responses.read(int.from_bytes(responses.read(4)))
    return {b"\0\0": "accepted", b"\0\x3a": "refused", b"": "closed"}[response[4:6]]


def psql(platform: Platform, name: str, password: str) -> str:
    target = f"host=localhost port={platform.ports['postgres']} user={name} gssencmode=disable"
    query = 'SELECT count(*) FROM "shop-orders"'
    return run("psql", target, "-XAtwc", query, env=os.environ | {"PGPASSWORD": password})


def groups_give_rights(platform: Platform, _: Ldap) -> None:
    for name in ["alice", *SPECIAL_NAMES]:
        assert topics(platform, name) == ["shop-orders"], name
    assert topics(platform, "bob") == []
    assert topics(platform, "bob", "posix") == ["pay-orders"]
    assert topics(platform, "alice", "memberof") == ["shop-orders"]
    assert answer(platform, "bob", PASSWORD, "memberof") == "refused"


def every_port_takes_the_password(platform: Platform, _: Ldap) -> None:
    routes = {
        "registry": "/subjects",
        "connect": "/connectors",
        "sql": "/status",
        "console": "/api/topics",
        "node-1-admin": "/metrics",
    }
    for server, path in routes.items():
        status, body = platform.request(server, path, ALICE)
        assert status == 200, (server, status, body)
        assert platform.request(server, path, ("bob", ""))[0] == 401, server

    assert psql(platform, *ALICE) == "1\n"
    fails("are wrong", psql, platform, "bob", "wrong")
    lines = Path("node-1.log").read_text().splitlines()
    assert not [line for line in lines if "unknown user" in line and "User:alice" in line]


def work_runs_with_the_groups_of_its_owner(platform: Platform, _: Ldap) -> None:
    config = {
        "connector.class": "DatagenConnector",
        "kafka.topic": "shop-made",
        "quickstart": "orders",
        "iterations": "1",
    }
    platform.command("topic create shop-made")
    status, body = platform.request(
        "connect", "/connectors", ALICE, {"name": "shop-made", "config": config}
    )
    assert status == 201, body
    assert platform.command("consume shop-made --max-messages 1")


def bad_logins_are_refused(platform: Platform, _: Ldap) -> None:
    for password in ("", " ", "*", "x" * 5000):
        assert answer(platform, "alice", password) == "refused", password
    for name in ("*", "ali*", "alice)(uid=*", "\\61lice", "admin", "ADMIN", "CN=mainstem-node"):
        assert answer(platform, name, PASSWORD) == "refused", name
    assert answer(platform, *ALICE, "untrusted") == "closed"


def another_spelling_escapes_no_denial(platform: Platform, _: Ldap) -> None:
    assert topics(platform, "CAROL") == ["shop-orders"]
    platform.command("acl deny carol all --topic shop-orders")
    wait("the denial counts", lambda: topics(platform, "CAROL") == [])


def an_outage_is_no_wrong_password(platform: Platform, ldap: Ldap) -> None:
    assert answer(platform, *ALICE) == answer(platform, "bob", PASSWORD) == "accepted"
    ldap.write(user_dn("bob"), "modify", userPassword="changed")
    assert answer(platform, "bob", "changed") == "accepted"

    ldap.stop()
    assert topics(platform, "alice") == ["shop-orders"]
    for login in (("alice", "wrong"), ("bob", PASSWORD), ("dave", PASSWORD)):
        assert answer(platform, *login) == "closed", login
    assert platform.request("connect", "/connectors", ("dave", PASSWORD))[0] == 503
    _, metrics = platform.request("node-1-admin", "/metrics", platform.admin)
    assert 'mainstem_ldap_available{listener="CLIENTS"} 0' in metrics

    # A silent server must not hold recent users up.
    ldap.start()
    ldap.process.send_signal(signal.SIGSTOP)
    try:
        time.sleep(BACKOFF_S)
        assert platform.request("connect", "/connectors", ("bob", "changed"))[0] == 200
    finally:
        ldap.process.send_signal(signal.SIGCONT)

    wait("new users can log in", lambda: answer(platform, "dave", PASSWORD) == "accepted")
    assert "manager-secret" not in Path("node-1.log").read_text()


def main() -> None:
    enter_folder()
    platform = Platform(1)
    ldap = Ldap()
    start(platform, ldap)
    checks = [
        groups_give_rights,
        every_port_takes_the_password,
        work_runs_with_the_groups_of_its_owner,
        bad_logins_are_refused,
        another_spelling_escapes_no_denial,
        an_outage_is_no_wrong_password,
    ]
    run_checks(checks, platform, ldap)


if __name__ == "__main__":
    main()
