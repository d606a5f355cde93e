"""Documents per CPU second of our worker and of Apache Kafka's with the original jars. They take turns; the first run warms up."""

import argparse
import os
import statistics
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path

from rig import CHANGES, Broker, ReplicaSet, Worker, until

RUNS = 4


def cpu_seconds(worker: Worker) -> float:
    fields = Path(f"/proc/{worker.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure(name: str, rows: int) -> dict[str, float]:
    """Each run works off the same backlog of inserts."""
    with ExitStack() as stack:
        database, broker = ReplicaSet(stack), Broker(stack)
        worker, start = Worker(stack, broker, name), database.client.admin.command("ping")["operationTime"]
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

        def run(kind: str, number: int) -> float:
            connector, before = f"{kind}{number}", cpu_seconds(worker)
            if kind == "sink":
                worker.create(connector, database.sink("stream0.d.c") | CHANGES | {"collection": connector})
                until("documents", lambda: database.client["copy"][connector].estimated_document_count() == rows, 900)
            else:
                settings = {"stream": source, "copy": database.source("d"), "debezium-snapshot": debezium}[kind]
                worker.create(connector, settings | {"topic.prefix": connector})
                until("records", lambda: broker.count(f"{connector}.d.c") == rows, 900)
            seconds = cpu_seconds(worker) - before
            worker.request("DELETE", f"/connectors/{connector}")
            return rows / max(seconds, 0.01)

        kinds = ("stream", "copy", "debezium-snapshot", "sink")
        results = {
            f"{kind}, documents/CPU-s": statistics.median([run(kind, number) for number in range(RUNS)][1:]) for kind in kinds
        }
        status = Path(f"/proc/{worker.process.pid}/status").read_text()
        return results | {"peak resident memory, MiB": int(status.split("VmHWM:")[1].split()[0]) / 1024}


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--rows", type=int, default=200_000)
ours, theirs = (measure(name, parser.parse_args().rows) for name in ("ours", "theirs"))
print("| what | Mainstem | originals | ours : theirs |\n|---|---:|---:|---:|")
for what, value in ours.items():
    print(f"| {what} | {value:,.0f} | {theirs[what]:,.0f} | {value / theirs[what]:.2f} |")
