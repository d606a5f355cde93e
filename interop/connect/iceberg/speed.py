"""Measures the rows per CPU second of this sink and of Apache's, with the same records and settings."""

import json
import os
import sys
from pathlib import Path

from apache import APACHE, OURS, standalone
from servers import Settings, until
from stage import Stage

WARM_UP_ROWS, ROWS = 500_000, 2_000_000


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def committed_rows(metadata: Path) -> int:
    newest = max(metadata.glob("v*.metadata.json"), key=lambda it: int(it.name[1:].split(".")[0]), default=None)
    summaries = [it["summary"] for it in json.loads(newest.read_text())["snapshots"]] if newest else []
    return sum(int(it.get("added-records", 0)) for it in summaries if it["operation"] != "replace")


def order(number: int) -> dict[str, object]:
    """Each id comes again after a million records."""
    return {
        "id": number * 7919 % 10**6,
        "customer": f"customer-{number % 50_000}",
        "price": number % 9973 + 0.25,
        "note": f"{number**3:x}",
    }


def measure(stage: Stage, name: str, command: list[str], more: Settings) -> float:
    folder = stage.folder / name
    sink = {"name": name, "topics": name, "iceberg.tables": "db.orders", "iceberg.control.commit.interval-ms": "5000"}
    metadata = folder / "db/orders/metadata"
    stage.produce(name, map(order, range(WARM_UP_ROWS)))
    with standalone(stage, folder, command, [sink | more]) as process:
        until("warm-up", lambda: committed_rows(metadata) >= WARM_UP_ROWS, 600)
        before = cpu_seconds(process.pid)
        stage.produce(name, map(order, range(WARM_UP_ROWS, WARM_UP_ROWS + ROWS)))
        until("all rows", lambda: committed_rows(metadata) >= WARM_UP_ROWS + ROWS, 600)
        rate = ROWS / (cpu_seconds(process.pid) - before)
        peak_mib = int(Path(f"/proc/{process.pid}/status").read_text().split("VmHWM:")[1].split()[0]) // 1024
    assert committed_rows(metadata) == WARM_UP_ROWS + ROWS
    print(f"figure: {name}: {rate:,.0f} rows per CPU second, at most {peak_mib} MiB", file=sys.stderr)
    return rate


def beside_apaches_sink(stage: Stage) -> None:
    ratio = measure(stage, "appends", OURS, {}) / measure(stage, "apache-appends", APACHE, {})
    print(f"figure: {ratio:.1f} times the rate of Apache's sink", file=sys.stderr)
    measure(stage, "upserts", OURS, {"iceberg.tables.upsert-mode-enabled": "true", "iceberg.tables.default-id-columns": "id"})
