"""Runs the files of the image with Java in a root of their own, which needs no Docker."""

import re
from pathlib import Path

from workers import CHEAP_JVM, LOGS, PUBLISHED, Client

from suitekit.ports import free_port, is_listening
from suitekit.processes import CommandError, run, start, stop
from suitekit.servers import MAINSTEM, Dev, folder
from suitekit.waiting import until

PACKAGING = Path(__file__).parents[2] / "packaging"


def test_the_image_runs_a_plugin_without_other_downloads(dev: Dev, counter: Path) -> None:
    root = folder() / "root"
    run(PACKAGING / "image/assemble.sh", MAINSTEM, root)
    run(PACKAGING / "image/add-java.sh", PUBLISHED / "libs", root)
    for name, minor in (("null", 3), ("random", 8), ("urandom", 9)):
        run("mknod", "--mode=666", root / "dev" / name, "c", 1, minor)

    port = free_port()
    recipes = "".join(file.read_text() for file in PACKAGING.glob("Containerfile*"))
    variables = dict(re.findall(r"^ENV (\w+)=(.*)", recipes, re.MULTILINE)) | {
        "CONNECT_BOOTSTRAP_SERVERS": dev.addresses["kafka"],
        "CONNECT_LISTENERS": f"http://127.0.0.1:{port}",
        "CONNECT_MAINSTEM_JAVA_OPTIONS": CHEAP_JVM,
        "CONNECT_PRODUCER_COMPRESSION_TYPE": "snappy",
    }
    container = start(
        *("unshare", "--mount", "sh", "-c"),
        'mount -t proc proc "$0/proc" && exec chroot --userspec=999:999 "$0" entrypoint',
        root,
        env=variables,
        log=LOGS / "image.log",
    )
    until("the worker", lambda: is_listening(port) or container.poll() is not None)

    connect = Client(f"http://127.0.0.1:{port}")
    connect.command("install", counter)
    connect.create("boxed", {"connector.class": "example.Counter"})
    until("records", lambda: dev.command("consume", "boxed", "-e"), ignoring=(CommandError,))
    stop(container)
