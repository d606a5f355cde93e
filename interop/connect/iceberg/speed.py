"""Measures the rows per CPU second of this sink and of Apache's, with the same records and settings."""

import json
import os
import sys
from pathlib import Path

from servers import Settings, free_ports, running, until
from stage import Stage

WARM_UP_ROWS, ROWS = 500_000, 2_000_000
JSON = "org.apache.kafka.connect.json.JsonConverter"


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def committed_rows(metadata: Path) -> int:
    newest = max(
        metadata.glob("v*.metadata.json"),
        key=lambda it: int(it.name[1:].split(".")[0]),
        default=None,
    )
    summaries = (
        [it["summary"] for it in json.loads(newest.read_text())["snapshots"]]
        if newest
        else []
    )
    return sum(
        int(it.get("added-records", 0))
        for it in summaries
        if it["operation"] != "replace"
    )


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
    folder.mkdir()
    worker = {
        "bootstrap.servers": stage.address,
        "listeners": f"http://127.0.0.1:{free_ports(1)[0]}",
        "offset.storage.file.filename": "offsets",
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": JSON,
        "value.converter.schemas.enable": "false",
    }
    sink = {
        "name": name,
        "topics": name,
        "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
        "iceberg.catalog.type": "hadoop",
        "iceberg.catalog.warehouse": f"file://{folder}",
        "iceberg.tables": "db.orders",
        "iceberg.tables.auto-create-enabled": "true",
        "iceberg.control.commit.interval-ms": "5000",
    }
    for file, settings in [("worker", worker), ("sink", sink | more)]:
        (folder / f"{file}.properties").write_text(
            "".join(f"{key}={value}\n" for key, value in settings.items())
        )
    metadata = folder / "db/orders/metadata"
    stage.produce(name, map(order, range(WARM_UP_ROWS)))
    with running([*command, "worker.properties", "sink.properties"], folder) as process:
        until("warm-up", lambda: committed_rows(metadata) >= WARM_UP_ROWS, 600)
        before = cpu_seconds(process.pid)
        stage.produce(name, map(order, range(WARM_UP_ROWS, WARM_UP_ROWS + ROWS)))
        until("all rows", lambda: committed_rows(metadata) >= WARM_UP_ROWS + ROWS, 600)
        rate = ROWS / (cpu_seconds(process.pid) - before)
        peak_mib = (
            int(
                Path(f"/proc/{process.pid}/status")
                .read_text()
                .split("VmHWM:")[1]
                .split()[0]
            )
            // 1024
        )
    assert committed_rows(metadata) == WARM_UP_ROWS + ROWS
    print(
        f"figure: {name}: {rate:,.0f} rows per CPU second, at most {peak_mib} MiB",
        file=sys.stderr,
    )
    return rate


def beside_apaches_sink(stage: Stage) -> None:
    ours = [os.environ["MAINSTEM_BINARY"], "connect", "run"]
    classes = os.pathsep.join(
        [os.environ["CONNECT_CLASSES"], os.environ["ICEBERG_CLASSES"]]
    )
    apache = [
        "java",
        "-Xms256m",
        "-Xmx2g",
        "-cp",
        classes,
        "org.apache.kafka.connect.cli.ConnectStandalone",
    ]
    ratio = measure(stage, "appends", ours, {}) / measure(
        stage, "apache-appends", apache, {}
    )
    print(f"figure: {ratio:.1f} times the rate of Apache's sink", file=sys.stderr)
    measure(
        stage,
        "upserts",
        ours,
        {
            "iceberg.tables.upsert-mode-enabled": "true",
            "iceberg.tables.default-id-columns": "id",
        },
    )
