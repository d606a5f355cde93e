"""Runs `mainstem mirror --keep-offsets` and its commands."""

import json
import subprocess
from typing import Self

from clusters import Cluster, attempt, log_path
from confluent_kafka import KafkaException

from suitekit.processes import kill, start
from suitekit.servers import MAINSTEM
from suitekit.waiting import until, until_matches


class Mirror:
    """It runs inside a `with` block, which ends with a kill."""

    def __init__(self, source: Cluster, target: Cluster, topics: str, *options: str) -> None:
        self.source = source
        self.target = target
        self.arguments = ["--from", source.address, "--to", target.address, "--topics", topics]
        self.options = ["--keep-offsets", *options]

    def __enter__(self) -> Self:
        log = log_path(f"mirror-from-{self.source.name}")
        self.process = start(MAINSTEM, "mirror", *self.arguments, *self.options, log=log)
        return self

    def __exit__(self, *_: object) -> None:
        kill(self.process)

    def command(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Without `--keep-offsets`, which a mirror that has begun does not need."""
        return attempt("mirror", *words, *self.arguments)

    def status(self) -> str:
        done = self.command("status", "--keep-offsets", "-o", "json")
        rows = json.loads(done.stdout or "[]")
        return "".join("{state} {name} {message}\n".format(**row) for row in rows) + done.stderr

    def health(self) -> str:
        done = attempt("doctor", "--parts", "mirrors", "-o", "ndjson", "-b", self.target.address)
        return done.stdout

    def catch_up(self, *topics: str) -> None:
        def has_same_bounds() -> bool:
            assert self.process.poll() is None, "the mirror has ended"
            exist = self.target.topics().keys() >= set(topics)
            return exist and all(self.source.bounds(it) == self.target.bounds(it) for it in topics)

        until(f"{topics} are copied", has_same_bounds, ignoring=(KafkaException,))

    def finish(self) -> None:
        until_matches(lambda: repr(self.command("finish")), "It is safe to cut over.")

    def assert_same(self, topic: str, partition: int = 0) -> None:
        records = self.source.read(topic, partition)
        assert records
        assert self.target.read(topic, partition) == records
