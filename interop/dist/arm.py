"""Checks of the archive for Arm, under QEMU. That emulates its instructions, but not its weaker memory ordering."""

import shlex
import subprocess
from pathlib import Path

from commands import same
from packages import start_logged, unpack
from pipeline import Http
from readme import five_minutes

from suitekit.processes import run
from suitekit.waiting import eventually

PROGRAM = Path("emulated/mainstem")
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
KCAT = ("kcat", "-b", "localhost:9092")
RECORDS = 2000


def install(packages: Path) -> None:
    unpack(packages)
    binary = shlex.quote(str(Path("bin/mainstem").resolve()))
    PROGRAM.parent.mkdir()
    PROGRAM.write_text(f'#!/bin/sh\nexec qemu-aarch64 -cpu neoverse-n1 {binary} "$@"\n')
    PROGRAM.chmod(0o755)


def start_platform() -> subprocess.Popen[str]:
    server = start_logged(str(PROGRAM), "dev", "--data-dir", "data")
    eventually(Http().call, "http://localhost:8088/healthcheck")
    return server


def readme(packages: Path) -> None:
    install(packages)
    five_minutes(PROGRAM.parent)


def codecs(packages: Path) -> None:
    """Checksums and codecs have code of their own for Arm. kcat runs on this machine's processor."""
    install(packages)
    lines = "".join(f"{number} {'Zürich' * (number % 50)}\n" for number in range(RECORDS))
    server = start_platform()
    for codec in CODECS:
        run(*KCAT, "-P", "-t", codec, "-p", "0", "-z", codec, stdin=lines)
    server.kill()
    server.wait()

    start_platform()
    for codec in CODECS:
        same(run(*KCAT, "-C", "-e", "-t", codec, "-X", "check.crcs=true"), lines)
        same(run(PROGRAM, "consume", codec, "-n", str(RECORDS)), lines)
