"""Commands reach the installation of their profile, and never the local one in its place.

The local installation has the default ports, so this suite needs a network namespace of its own.
"""

import json
import subprocess
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import pytest

from suitekit.ports import free_port, is_listening
from suitekit.processes import start, stop
from suitekit.servers import MAINSTEM, Dev, until
from suitekit.web import fetch

STREAM = "CREATE STREAM {0} (n INT) WITH (KAFKA_TOPIC='{0}', FORMAT='JSON', PARTITIONS=1)"


def mainstem(*arguments: str, code: int = 0) -> str:
    done = subprocess.run(
        [MAINSTEM, *arguments], capture_output=True, text=True, timeout=120, check=False
    )
    assert done.returncode == code, done
    return done.stdout + done.stderr


def streams(*options: str) -> str:
    return mainstem("sql", "-e", "SHOW STREAMS", *options)


@pytest.fixture(scope="module", autouse=True)
def local() -> Iterator[None]:
    process = start(MAINSTEM, "dev", "--ephemeral", "--json", stdout=subprocess.PIPE)
    try:
        addresses = json.loads(process.stdout.readline())
        ports = [addresses[part][-4:] for part in ("kafka", "connect", "sql")]
        assert ports == ["9092", "8083", "8088"], "the default ports are taken"
        mainstem("sql", "-e", STREAM.format("of_local"))
        yield
    finally:
        stop(process)


@pytest.fixture(scope="module")
def remote(dev: Dev) -> dict[str, str]:
    """An installation whose servers cannot be discovered, like those of another machine."""
    for file in Path(dev.addresses["data_dir"]).glob("*.url"):
        file.unlink()
    dev.query(STREAM.format("of_remote"))
    return dev.addresses


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    Path("sales.csv").write_text("n\n1\n")


def test_the_server_of_another_cluster_is_refused(remote: dict[str, str]) -> None:
    assert "another cluster" in mainstem("load", "sales.csv", "-b", remote["kafka"], code=2)

    mainstem("profile", "create", "far", "--use", "-b", remote["kafka"])
    for command, option in [
        (["sql", "-e", "DROP STREAM of_local DELETE TOPIC"], "--sql"),
        (["load", "sales.csv"], "--sql"),
        (["module", "list"], "--sql"),
        (["connect", "list"], "--connect"),
    ]:
        assert f"mainstem profile set far {option} URL" in mainstem(*command, code=2)

    assert "OF_LOCAL" in streams("--url", "localhost")
    mainstem("load", "sales.csv", "--no-stream", "--name=bare")


def test_a_cluster_that_is_down_is_not_replaced_by_the_local_one() -> None:
    mainstem("profile", "create", "down", "--use", "-b", f"127.0.0.1:{free_port()}")
    assert "another cluster" in mainstem("sql", "-e", "SHOW STREAMS", code=2)


def test_a_profile_of_the_local_cluster_needs_no_addresses() -> None:
    without_profile = streams()
    mainstem("profile", "create", "here", "--use", "-b", "127.0.0.1:9092")
    assert streams() == without_profile
    assert "warning" not in mainstem("connect", "list")


def test_a_server_that_cannot_be_checked_is_used_with_a_warning() -> None:
    login = "-Xsecurity.protocol=SSL"
    mainstem("profile", "create", "wrong", "--use", "-b", "localhost:9092", login)
    shown = streams()
    assert "OF_LOCAL" in shown
    assert "cannot check" in shown


def test_the_servers_of_another_dev_are_found(start_dev: Callable[..., Dev]) -> None:
    other = start_dev()
    mainstem("profile", "create", "other", "--use", "-b", other.addresses["kafka"])
    mainstem("load", "sales.csv")
    assert other.query("SELECT n FROM sales") == [(1,)]
    assert "OF_LOCAL" not in streams()


def test_all_commands_take_the_addresses_of_a_profile(remote: dict[str, str]) -> None:
    mainstem("profile", "create", "far", "-b", remote["kafka"], "--sql", remote["sql"])
    mainstem("profile", "set", "far", *(f"--{it}={remote[it]}" for it in ("connect", "registry")))
    assert "OF_REMOTE" in streams("--profile", "far")
    assert "OF_LOCAL" in streams()

    mainstem("profile", "use", "far")
    mainstem("load", "sales.csv", "--stream")
    assert "SALES" in streams("--url", remote["sql"])
    Path("copy.properties").write_text("name=copy\nconnector.class=FileStreamSink\ntopics=sales")
    mainstem("connect", "create", "copy.properties")
    assert json.loads(fetch(remote["connect"] + "/connectors")) == ["copy"]

    for shown in [mainstem("profile", "show"), mainstem("doctor", "--versions")]:
        assert remote["sql"] in shown
        assert remote["connect"] in shown

    # Other brokers have other servers.
    mainstem("load", "sales.csv", "--stream", "--name=nearby", "-b", "localhost:9092")
    assert "NEARBY" in streams("--url", "localhost")

    mainstem("profile", "set", "far", "--sql=")
    mainstem("sql", "-e", "SHOW STREAMS", code=2)


@pytest.mark.parametrize("option", ["--sql", "--connect", "--registry"])
def test_an_address_without_a_scheme_warns_that_it_gives_up_tls(option: str) -> None:
    mainstem("profile", "create", "prod", "-b", "localhost:9092", option, "https://localhost:1")
    assert "warning" not in mainstem("profile", "set", "prod", option, "https://localhost:2")
    assert "to keep TLS" in mainstem("profile", "set", "prod", option, "localhost:3")
    assert "warning" not in mainstem("profile", "set", "prod", option, "localhost:4")


def test_plain_http_to_a_port_with_tls_gets_advice() -> None:
    mainstem("cluster", "init", "prod", "--node", "localhost:9192")
    node = start(MAINSTEM, "server", "prod/node-1/server.properties")
    try:
        for command, port, code in [
            (["sql", "-e", "SELECT 1"], 8188, 1),
            (["module", "list"], 8188, 2),
            (["connect", "list"], 8183, 2),
        ]:
            until(partial(is_listening, port))
            shown = mainstem(*command, "--url", f"localhost:{port}", code=code)
            assert "begin its address with https://" in shown
    finally:
        stop(node)


@pytest.mark.parametrize(
    ("option", "command"),
    [
        ("--sql", ["sql", "-e", "SELECT 1"]),
        ("--sql", ["module", "list"]),
        ("--connect", ["connect", "list"]),
    ],
)
def test_a_server_that_is_down_is_traced_to_its_profile(option: str, command: list[str]) -> None:
    address = f"http://127.0.0.1:{free_port()}"
    mainstem("profile", "create", "prod", "--use", "-b", "localhost:9092", option, address)
    assert f"`mainstem profile set prod {option} ADDRESS`" in mainstem(*command, code=3)

    # The option wins over the profile, so a change of the profile would not help.
    assert "profile set" not in mainstem(*command, "--url", address, code=3)


def test_the_console_takes_the_addresses_of_its_profiles(remote: dict[str, str]) -> None:
    mainstem("profile", "create", "far", "-b", remote["kafka"], "--sql", remote["sql"])
    mainstem("profile", "create", "here", "-b", "localhost:9092", "--connect", "localhost")
    port = free_port()
    console = start(MAINSTEM, "console", "--profile=far", "--cluster=here", f"--port={port}")
    try:
        until(lambda: is_listening(port))
        for prefix, expected in [("", (True, [])), ("/clusters/here", (False, ["default"]))]:
            session = json.loads(fetch(f"http://127.0.0.1:{port}{prefix}/api/console"))
            assert (session["hasSql"], session["connect"]) == expected
    finally:
        stop(console)
