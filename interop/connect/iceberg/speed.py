"""Measures the rows per CPU second of this sink and of Apache's, with the same records and settings."""

import functools
import json
import os
import subprocess
import sys
from pathlib import Path

from apache import APACHE, OURS, standalone
from servers import Settings, until
from stage import Stage

BATCH_ROWS, WARM_UP_BATCHES, BATCHES = 250_000, 4, 8


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def committed_rows(metadata: Path) -> int:
    newest = max(metadata.glob("v*.metadata.json"), key=lambda it: int(it.name[1:].split(".")[0]), default=None)
    summaries = [it["summary"] for it in json.loads(newest.read_text())["snapshots"]] if newest else []
    return sum(int(it.get("added-records", 0)) for it in summaries if it["operation"] != "replace")


@functools.cache
def orders(numbers: range) -> bytes:
    """Each id comes again after a million records."""
    line = '{"id":%d,"customer":"customer-%d","price":%d.25,"note":"%x"}\n'
    return "".join(line % (it * 7919 % 10**6, it % 50_000, it % 9973, it**3) for it in numbers).encode()


def measure(stage: Stage, name: str, command: list[str], more: Settings) -> float:
    """Each batch gets its own commit, so that our sink also compacts."""
    folder, seconds = stage.folder / name, []
    sink = {"name": name, "topics": name, "iceberg.tables": "db.orders", "iceberg.control.commit.interval-ms": "2000"}
    metadata = folder / "db/orders/metadata"
    stage.create_topic(name, 3)
    with standalone(stage, folder, command, [sink | more | {"iceberg.control.commit.timeout-ms": "2000"}]) as process:
        for end in range(BATCH_ROWS, (WARM_UP_BATCHES + BATCHES + 1) * BATCH_ROWS, BATCH_ROWS):
            subprocess.run(
                [OURS[0], "produce", "-b", stage.address, name],
                input=orders(range(end - BATCH_ROWS, end)),
                capture_output=True,
                check=True,
            )
            until(f"{end} rows", lambda end=end: committed_rows(metadata) == end)
            seconds.append(cpu_seconds(process.pid))
        peak_mib = int(Path(f"/proc/{process.pid}/status").read_text().split("VmHWM:")[1].split()[0]) // 1024
    rate = BATCHES * BATCH_ROWS / (seconds[-1] - seconds[-1 - BATCHES])
    print(f"figure: {name}: {rate:,.0f} rows per CPU second, at most {peak_mib} MiB", file=sys.stderr)
    return rate


def appends_beside_apaches_sink(stage: Stage) -> None:
    ratio = measure(stage, "appends", OURS, {}) / measure(stage, "apache-appends", APACHE, {})
    print(f"figure: {ratio:.1f} times the rate of Apache's sink", file=sys.stderr)


def upserts(stage: Stage) -> None:
    measure(stage, "upserts", OURS, {"iceberg.tables.upsert-mode-enabled": "true", "iceberg.tables.default-id-columns": "id"})
