"""What a worker keeps from its connectors: its memory."""

import functools
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from servers import Worker
from topics import await_records, create, produce

from suitekit.waiting import until

PLAIN_JSON = {"value.converter": "JsonConverter", "value.converter.schemas.enable": "false"}
# Each record grows to 5 MB.
GROWTH = {
    "transforms": "wrap,grow",
    "transforms.wrap.type": "HoistField$Value",
    "transforms.wrap.field": "note",
    "transforms.grow.type": "io.mainstem.connect.transforms.Sql",
    "transforms.grow.select": f"REPLACE(LPAD(note, 5000, 'b'), 'b', '{'x' * 1000}') AS note",
    "value.converter": "StringConverter",
}
MAX_MEMORY_MIB = 450


def records_that_grow_stay_within_the_memory(folder: Path) -> None:
    (folder / "notes").write_text("a\n" * 150)
    create("notes")
    produce("notes", [b"a"] * 150)
    sink = {"connector.class": "FileStreamSink", "topics": "notes", "file": str(folder / "grown")}
    source = {"connector.class": "FileStreamSource", "topic": "grown", "file": f"{folder}/notes"}

    with Worker(folder / "growth", {}) as worker:
        worker.create("grown-sink", sink | GROWTH)
        until("output", lambda: any(it.stat().st_size for it in folder.glob("grown")))
        worker.delete("grown-sink")
        worker.create("grown-source", source | GROWTH)
        until("refusal", lambda: "max.request.size" in str(worker.tasks("grown-source")))
        assert worker.peak_memory_mib() < MAX_MEMORY_MIB, worker.peak_memory_mib()
    (folder / "grown").unlink()


def a_large_worker_takes_a_record_that_grows_large(folder: Path) -> None:
    """The record has 150 MB between two transformations."""
    create("swollen")
    produce("swollen", [b"a"])
    copies = ", ".join(f"note AS copy{number}" for number in range(30))
    sink = {
        "connector.class": "FileStreamSink",
        "topics": "swollen",
        "file": str(folder / "swollen"),
        "transforms": "wrap,grow,copy,shrink",
        "transforms.copy.type": GROWTH["transforms.grow.type"],
        "transforms.copy.select": copies,
        "transforms.shrink.type": GROWTH["transforms.grow.type"],
        "transforms.shrink.select": "LEN(copy29) AS letters",
    }
    with Worker(folder / "large", {}) as worker:
        worker.create("swollen", GROWTH | sink)
        until("output", lambda: "4999001" in (folder / "swollen").read_text(), ignoring=(OSError,))


def a_dense_response_stays_within_the_memory(folder: Path) -> None:
    (folder / "dense.json").write_text(f"[{'0,' * 4_000_000}0]")
    handler = functools.partial(SimpleHTTPRequestHandler, directory=folder)
    server = ThreadingHTTPServer(("127.0.0.1", 0), handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    source = {
        "connector.class": "HttpSourceConnector",
        "url": f"http://127.0.0.1:{server.server_port}/dense.json",
        "topic.name.pattern": "dense",
    }

    create("dense")
    with Worker(folder / "dense", {}) as worker:
        worker.create("dense", source | PLAIN_JSON)
        await_records("dense", 1)
        assert worker.peak_memory_mib() < MAX_MEMORY_MIB, worker.peak_memory_mib()
