"""Documents per CPU second of our worker and of Apache Kafka's with the original jars. The best run counts, so that Java is warm."""

import argparse
from contextlib import ExitStack
from datetime import UTC, datetime

from rig import CHANGES, Broker, ReplicaSet, Worker, until

from suitekit.measurements import CpuTimer, report

KINDS = {
    "stream": "MongoDB's source, stream",
    "copy": "MongoDB's source, copy",
    "debezium-stream": "Debezium's source, stream",
    "debezium-snapshot": "Debezium's source, snapshot",
    "sink": "MongoDB's sink",
}
SIDES = {"ours": "mainstem", "theirs": "peer"}


def measure(name: str, rows: int, runs: int, kinds: list[str]) -> None:
    """Each run works off the same backlog of inserts."""
    with ExitStack() as stack:
        database, broker = ReplicaSet(stack), Broker(stack)
        worker, start = (
            Worker(stack, broker, name),
            database.client.admin.command("ping")["operationTime"],
        )
        until("next second", lambda: datetime.now(UTC).timestamp() > start.time + 1)
        order = {
            "customer": "Ada Lovelace",
            "at": datetime.now(UTC),
            "items": [{"sku": "a-1", "price": 9.95}] * 3,
            "note": "x" * 100,
        }
        database.client.d.c.insert_many(order | {"n": number} for number in range(rows))
        source = database.source("d") | {
            "startup.mode": "timestamp",
            "startup.mode.timestamp.start.at.operation.time": str(start.time + 1),
        }
        debezium = database.debezium("d") | {
            "key.converter.schemas.enable": "false",
            "value.converter.schemas.enable": "false",
        }
        sources = {"stream": source, "copy": database.source("d"), "debezium-snapshot": debezium}
        sources["debezium-stream"] = debezium | {
            "snapshot.mode": "no_data",
            "capture.start.op.time": str((start.time + 1) << 32),
        }

        def run(kind: str, number: int) -> float:
            connector, timer = f"{kind}{number}", CpuTimer(worker.process.pid)
            if kind == "sink":
                worker.create(
                    connector, database.sink("stream0.d.c") | CHANGES | {"collection": connector}
                )
                until(
                    "documents",
                    lambda: database.client["copy"][connector].estimated_document_count() == rows,
                    900,
                )
            else:
                worker.create(connector, sources[kind] | {"topic.prefix": connector})
                until("records", lambda: broker.count(f"{connector}.d.c") == rows, 900)
            seconds, jit = timer.seconds(), timer.jit_share()
            worker.request("DELETE", f"/connectors/{connector}")
            # Java's compilers do not count, because their work ends in a long run.
            return rows / max(seconds * (1 - jit), 0.01)

        if "sink" in kinds and "stream" not in kinds:
            run("stream", 0)
        for kind in (it for it in KINDS if it in kinds):
            rate = max(run(kind, number) for number in range(runs))
            report(KINDS[kind], "thousand documents per CPU-s", rate / 1000, SIDES[name])
        report("peak memory of the worker", "MiB", worker.peak_mebibytes(), SIDES[name])


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--rows", type=int, default=100_000)
parser.add_argument("--runs", type=int, default=4)
parser.add_argument("--only", nargs="+", choices=KINDS, default=list(KINDS))
options = parser.parse_args()
for contestant in SIDES:
    measure(contestant, options.rows, options.runs, options.only)
