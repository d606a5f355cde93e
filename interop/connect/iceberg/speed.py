"""Measures the rows per CPU second of this sink and of Apache's, with the same records and settings."""

import argparse
import functools
import json
import subprocess
from pathlib import Path

from apache import APACHE, OURS, standalone
from servers import Settings
from stage import Stage

from suitekit.measurements import CpuTimer, report
from suitekit.waiting import until

COMMANDS = {"mainstem": OURS, "peer": APACHE}
MODES: dict[str, Settings] = {
    "appends": {},
    "upserts": {
        "iceberg.tables.upsert-mode-enabled": "true",
        "iceberg.tables.default-id-columns": "id",
    },
}


def committed_rows(metadata: Path) -> int:
    newest = max(
        metadata.glob("v*.metadata.json"),
        key=lambda it: int(it.name[1:].split(".")[0]),
        default=None,
    )
    summaries = (
        [it["summary"] for it in json.loads(newest.read_text())["snapshots"]] if newest else []
    )
    return sum(int(it.get("added-records", 0)) for it in summaries if it["operation"] != "replace")


@functools.cache
def orders(numbers: range) -> bytes:
    """Each id comes again after a million records."""
    line = '{"id":%d,"customer":"customer-%d","price":%d.25,"note":"%x"}\n'
    return "".join(
        line % (it * 7919 % 10**6, it % 50_000, it % 9973, it**3) for it in numbers
    ).encode()


def measure(stage: Stage, mode: str, side: str, options: argparse.Namespace) -> None:
    """Each batch gets its own commit, so that our sink also compacts."""
    name, rows = f"{side}-{mode}", options.rows
    folder, timers = stage.folder / name, []
    sink = {
        "name": name,
        "topics": name,
        "iceberg.tables": "db.orders",
        "iceberg.control.commit.interval-ms": "2000",
    }
    metadata = folder / "db/orders/metadata"
    stage.create_topic(name, 3)
    with standalone(
        stage,
        folder,
        COMMANDS[side],
        [sink | MODES[mode] | {"iceberg.control.commit.timeout-ms": "2000"}],
    ) as process:
        for end in range(rows, (options.warm_up + options.batches + 1) * rows, rows):
            timers.append(CpuTimer(process.pid))
            subprocess.run(
                [OURS[0], "produce", "-b", stage.address, name],
                input=orders(range(end - rows, end)),
                capture_output=True,
                check=True,
            )
            until(f"{end} rows", lambda end=end: committed_rows(metadata) == end)
        timer = timers[options.warm_up]
        report(
            mode,
            "thousand rows per CPU-s",
            options.batches * rows / 1000 / timer.seconds(),
            side,
            timer.jit_share(),
        )
        peak_mib = (
            int(Path(f"/proc/{process.pid}/status").read_text().split("VmHWM:")[1].split()[0])
            // 1024
        )
        report(f"{mode}, peak memory", "MiB", peak_mib, side)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--rows", type=int, default=250_000, help="of each batch")
    parser.add_argument("--batches", type=int, default=8)
    parser.add_argument("--warm-up", type=int, default=4, help="batches that do not count")
    options = parser.parse_args()
    with Stage(options.folder) as stage:
        stage.restart_broker()
        for mode, side in [("appends", "mainstem"), ("appends", "peer"), ("upserts", "mainstem")]:
            measure(stage, mode, side, options)


if __name__ == "__main__":
    main()
