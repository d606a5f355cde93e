"""Documents per CPU second of our worker and of Apache Kafka's with the original jars. The best run counts, so that Java is warm."""

import argparse
import os
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from pathlib import Path

from rig import CHANGES, Broker, ReplicaSet, Worker, until

KINDS = ["stream", "copy", "debezium-stream", "debezium-snapshot", "sink"]


def ticks(stat: str) -> int:
    return sum(int(field) for field in stat.rsplit(")", 1)[1].split()[11:13])


def cpu_seconds(worker: Worker) -> float:
    """Java's compilers do not count, because their work ends in a long run."""
    process = Path(f"/proc/{worker.process.pid}")
    total = ticks((process / "stat").read_text())
    for thread in (process / "task").iterdir():
        with suppress(OSError):
            stat = (thread / "stat").read_text()
            total -= ticks(stat) if "CompilerThre" in stat else 0
    return total / os.sysconf("SC_CLK_TCK")


def measure(name: str, rows: int, runs: int, kinds: list[str]) -> dict[str, float]:
    """Each run works off the same backlog of inserts."""
    with ExitStack() as stack:
        database, broker = ReplicaSet(stack), Broker(stack)
        worker, start = (Worker(stack, broker, name), database.client.admin.command("ping")["operationTime"])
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
        debezium = database.debezium("d") | {"key.converter.schemas.enable": "false", "value.converter.schemas.enable": "false"}
        sources = {"stream": source, "copy": database.source("d"), "debezium-snapshot": debezium}
        sources["debezium-stream"] = debezium | {"snapshot.mode": "no_data", "capture.start.op.time": str((start.time + 1) << 32)}

        def run(kind: str, number: int) -> float:
            connector, before = f"{kind}{number}", cpu_seconds(worker)
            if kind == "sink":
                worker.create(connector, database.sink("stream0.d.c") | CHANGES | {"collection": connector})
                until("documents", lambda: database.client["copy"][connector].estimated_document_count() == rows, 900)
            else:
                worker.create(connector, sources[kind] | {"topic.prefix": connector})
                until("records", lambda: broker.count(f"{connector}.d.c") == rows, 900)
            seconds = cpu_seconds(worker) - before
            worker.request("DELETE", f"/connectors/{connector}")
            return rows / max(seconds, 0.01)

        if "sink" in kinds and "stream" not in kinds:
            run("stream", 0)
        results = {
            f"{kind}, documents/CPU-s": max(run(kind, number) for number in range(runs)) for kind in KINDS if kind in kinds
        }
        return results | {"peak resident memory, MiB": worker.peak_mebibytes()}


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--rows", type=int, default=100_000)
parser.add_argument("--runs", type=int, default=4)
parser.add_argument("--only", nargs="+", choices=KINDS, default=KINDS)
options = parser.parse_args()
ours, theirs = (measure(name, options.rows, options.runs, options.only) for name in ("ours", "theirs"))
print("| what | Mainstem | originals | ours : theirs |\n|---|---:|---:|---:|")
for what, value in ours.items():
    print(f"| {what} | {value:,.0f} | {theirs[what]:,.0f} | {value / theirs[what]:.2f} |")
