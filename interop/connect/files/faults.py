"""The connectors for files through kills, a freeze and an outage, with large inputs, and as the manual has them."""

import contextlib
import io
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pyarrow.parquet as pq
import topics
from formats import PLAIN_JSON, same, source, values
from servers import S3, Folder, Hdfs, Proxy, Settings, Worker, firestore

from suitekit.pages import code_blocks
from suitekit.waiting import until
from suitekit.web import http

PARTITIONS = 3
MAX_MEMORY_MIB = 400
ROOT = Path(__file__).parents[3]
GROUP = {
    "exactly.once.source.support": "enabled",
    "session.timeout.ms": "3000",
    "heartbeat.interval.ms": "300",
    "consumer.session.timeout.ms": "3000",
    "consumer.heartbeat.interval.ms": "300",
    "scheduled.rebalance.max.delay.ms": "0",
}


def group(name: str) -> Settings:
    settings = GROUP | {"group.id": name}
    for kind in ("config", "offset", "status"):
        settings |= {
            f"{kind}.storage.topic": f"{name}-{kind}",
            f"{kind}.storage.replication.factor": "1",
        }
    return settings


class Pipeline:
    """Numbered rows go from CSV files through a topic into Parquet files, which the clock cuts."""

    def __init__(
        self, worker: Worker, store: Folder, name: str, endpoint: str | None = None
    ) -> None:
        self.store, self.topic, self.written = store, f"{name}-{store.name}", 0
        self.files: dict[str, list[int]] = {}
        topics.create(self.topic, PARTITIONS)
        self.write()
        reading = source(store, self.topic) | {"tasks.max": "2", "file_reader.batch_size": "7"}
        writing = store.sink | {
            "topics": self.topic,
            "tasks.max": "2",
            "format.class": "ParquetFormat",
        }
        writing |= {"flush.size": "1000", "rotate.schedule.interval.ms": "700"}
        writing |= {"partitioner.class": "FieldPartitioner", "partition.field.name": "odd"}
        if endpoint:
            reading["policy.fs.fs.s3a.endpoint"] = writing["store.url"] = endpoint
        short = {
            "errors.retry.delay.max.ms": "1000",
            "errors.restart.delay.ms": "500",
            "errors.restart.delay.max.ms": "1000",
        }
        worker.create(f"{self.topic}-source", reading | short)
        worker.create(f"{self.topic}-sink", writing | short)

    def write(self) -> None:
        rows = "".join(f"{n},{n % 2}\n" for n in range(self.written, self.written + 30))
        self.store.put(f"{self.topic}/{self.written:08}.csv", f"n,odd\n{rows}".encode())
        self.written += 30

    def produce(self) -> None:
        """Gives the sink a row that does not come from the source."""
        extra = json.loads(topics.consume(self.topic, 30, PARTITIONS)[0].value())
        extra["payload"]["n"], self.written = str(self.written), self.written + 1
        topics.produce(self.topic, [json.dumps(extra).encode()])

    def stored(self) -> list[int]:
        for path in set(self.store.paths(f"topics/{self.topic}")) - set(self.files):
            self.files[path] = [
                int(n)
                for n in pq.ParquetFile(io.BytesIO(self.store.get(path))).read()["n"].to_pylist()
            ]
        return sorted(n for numbers in self.files.values() for n in numbers)

    def judge(self) -> None:
        until(f"end of {self.topic}", lambda: len(set(self.stored())) == self.written)
        self.files.clear()
        assert self.stored() == list(range(self.written)), (
            f"{self.topic}: {len(self.stored())} of {self.written} rows"
        )
        print(
            f"figure: {self.topic}: {self.written} rows in {len(self.files)} files, each once",
            file=sys.stderr,
        )


def ten_kills_and_a_freeze(folder: Path, stores: list[Folder]) -> None:
    with (
        Worker(folder / "first", group("files")) as first,
        Worker(folder / "second", group("files")) as second,
    ):
        pipelines = [Pipeline(first, store, "kills") for store in stores]

        def work() -> None:
            """Writes until the sinks have passed the rows that exist now, so that each harm meets tasks at work."""
            goals = [it.written for it in pipelines]

            def has_passed() -> bool:
                for pipeline in pipelines:
                    pipeline.write()
                time.sleep(0.5)
                return all(
                    len(it.stored()) >= goal for it, goal in zip(pipelines, goals, strict=True)
                )

            until("progress", has_passed)

        for kill in range(10):
            work()
            [first, second][kill % 2].restart()
        work()
        first.process.send_signal(signal.SIGSTOP)
        work()
        first.process.send_signal(signal.SIGCONT)
        work()
        for pipeline in pipelines:
            pipeline.judge()


def an_outage_of_s3(worker: Worker, store: S3) -> None:
    with Proxy(store.port) as proxy:
        pipeline = Pipeline(worker, store, "outage", proxy.url)
        names = [f"{pipeline.topic}-source", f"{pipeline.topic}-sink"]
        pipeline.judge()
        proxy.is_down = True
        pipeline.write()
        pipeline.produce()
        for name in names:
            until(
                f"503 in the status of {name}", lambda name=name: "503" in str(worker.tasks(name))
            )
        until("retries", lambda: proxy.refused > 100)
        assert all(task["state"] == "RUNNING" for name in names for task in worker.tasks(name))
        proxy.is_down = False
        pipeline.judge()
        for name in names:
            until(f"clean status of {name}", lambda name=name: "503" not in str(worker.tasks(name)))
            worker.delete(name)
        proxy.shutdown()


def a_silent_s3_shows_in_the_status(worker: Worker, store: S3) -> None:
    with Proxy(store.port) as proxy:
        pipeline = Pipeline(worker, store, "silence", proxy.url)
        names = [f"{pipeline.topic}-source", f"{pipeline.topic}-sink"]
        pipeline.judge()
        proxy.is_silent = True
        pipeline.produce()
        until(
            "silence in the status",
            lambda: all("waits_for" in str(worker.tasks(it)) for it in names),
            30,
        )
        proxy.is_silent = False
        pipeline.write()
        pipeline.judge()
        for name in names:
            worker.delete(name)
        proxy.shutdown()


def files_obey_the_settings_of_the_cluster(folder: Path, worker: Worker, hdfs: Hdfs) -> None:
    site = {"fs.permissions.umask-mode": "077", "dfs.replication": 2, "dfs.blocksize": 2 << 20}
    properties = "".join(
        f"<property><name>{name}</name><value>{value}</value></property>"
        for name, value in site.items()
    )
    (folder / "strict").mkdir()
    (folder / "strict/core-site.xml").write_text(f"<configuration>{properties}</configuration>")

    topics.create("salaries")
    topics.produce("salaries", [b'{"pay":9000}'])
    settings = {"topics": "salaries", "format.class": "JsonFormat", "flush.size": "1"}
    settings |= {"hadoop.conf.dir": str(folder / "strict"), "topics.dir": "strict"}
    worker.create("salaries", hdfs.sink | PLAIN_JSON | settings)
    [path] = until("file", lambda: hdfs.paths("strict"))
    worker.delete("salaries")

    file, parent = (
        json.loads(hdfs.call("GET", it, "GETFILESTATUS")[1])["FileStatus"]
        for it in (path, str(Path(path).parent))
    )
    assert (file["permission"], parent["permission"]) == ("600", "700")
    assert (file["replication"], file["blockSize"]) == (2, 2 << 20)


def an_open_file_is_not_deleted(worker: Worker, hdfs: Hdfs) -> None:
    def slowly() -> Iterator[bytes]:
        yield b"n\n1\n"
        for name in ("b.csv", "c.csv"):
            hdfs.put(f"open/{name}", b"n\n")
            until("cleanup of the closed file", lambda: hdfs.paths("open") == ["open/a.csv"])
        yield b"2\n"

    topics.create("open")
    worker.create(
        "open",
        source(hdfs, "open") | PLAIN_JSON | {"policy.cleanup": "delete", "file.settle.ms": "0"},
    )
    _, answer = hdfs.call("PUT", "open/a.csv", "CREATE&noredirect=true")
    assert http("PUT", json.loads(answer)["Location"], slowly())[0] == 201
    until("cleanup", lambda: not hdfs.paths("open"))
    same(values("open", 2), [{"n": "1"}, {"n": "2"}])
    worker.delete("open")


def the_blocks_of_an_open_file_tear_no_row(worker: Worker, hdfs: Hdfs) -> None:
    rows = [f"{n:0999}" for n in range(1500)]

    def slowly() -> Iterator[bytes]:
        yield "\n".join(["n", *rows[:-1], ""]).encode()
        until(
            "end of the first block", lambda: "may still be written" in str(worker.tasks("blocks"))
        )
        yield rows[-1].encode()

    topics.create("blocks")
    worker.create("blocks", source(hdfs, "blocks") | PLAIN_JSON | {"file.settle.ms": "0"})
    _, answer = hdfs.call("PUT", "blocks/a.csv", f"CREATE&noredirect=true&blocksize={1 << 20}")
    assert http("PUT", json.loads(answer)["Location"], slowly())[0] == 201
    assert values("blocks", len(rows)) == [{"n": row} for row in rows]
    worker.delete("blocks")


def measure(folder: Path, topic: str, config: Settings, records: int) -> None:
    topics.create(topic)
    with Worker(folder / topic, {"offset.storage.file.filename": "offsets"}) as worker:
        worker.create(topic, config | PLAIN_JSON)
        until(f"{records} records", lambda: topics.end_offset(topic) >= records, 3600)
        assert topics.end_offset(topic) == records
        check_memory(worker, f"{records} records of {topic}")
        # Only an orderly end is sure to have committed the last offsets.
        worker.process.terminate()
        assert worker.process.wait(60) == 0
        worker.restart()
        worker.create(topic, config | PLAIN_JSON)
        until("first poll", lambda: [it["state"] for it in worker.tasks(topic)] == ["RUNNING"])
        time.sleep(3)
        assert topics.end_offset(topic) == records
        check_memory(worker, f"{topic} after a restart")


def check_memory(worker: Worker, what: str, max_mib: int = MAX_MEMORY_MIB) -> None:
    print(f"figure: {what}: at most {worker.peak_memory_mib()} MiB", file=sys.stderr)
    assert worker.peak_memory_mib() < max_mib


def a_large_file(folder: Path, store: Folder, s3: S3) -> None:
    """Its first 200 MiB then go into one object of S3, in parts, and are read from there."""
    rows = int(os.environ.get("MAINSTEM_FILE_MIB", "80")) * 1024
    (store.root / "large").mkdir(parents=True)
    with (store.root / "large/rows.csv").open("w") as file:
        file.write("n,text\n")
        file.writelines(f"{n:010},{n:01012}\n" for n in range(rows))
    measure(
        folder,
        "large",
        source(store, "large") | {"producer.override.compression.type": "lz4"},
        rows,
    )
    (store.root / "large/rows.csv").unlink()
    size = min(rows, 200 * 1024)
    with Worker(folder / "large-sink", {}) as worker:
        sink = {
            "topics": "large",
            "format.class": "CsvFormat",
            "flush.size": str(size),
            "s3.part.size": str(8 << 20),
        }
        worker.create("large", s3.sink | PLAIN_JSON | sink)
        until("large object", lambda: s3.paths("topics/large"), 900)
        check_memory(worker, f"{size} rows in one object")
    path = s3.paths("topics/large")[0]
    assert s3.get(path).splitlines()[1:] == [b"%010d,%01012d" % (n, n) for n in range(size)]
    measure(
        folder, "large-again", source(s3, "large-again") | {"fs.uris": f"{s3.uri}/{path}"}, size
    )


def many_open_parquet_files(folder: Path, store: Folder) -> None:
    """Twelve partitions have 499 open files each, with more rows than fit into the memory of the task."""
    rows, cells = 60_000, {f"c{n}": "x" * 100 for n in range(30)}
    schema = {
        "type": "struct",
        "fields": [{"field": it, "type": "string"} for it in ("shop", *cells)],
    }
    topics.create("shops", 12)
    topics.produce(
        "shops", (json.dumps({"shop": str(n % 499)} | cells).encode() for n in range(rows)), 12
    )
    sink = store.sink | {
        "topics": "shops",
        "format.class": "ParquetFormat",
        "flush.size": str(rows // 12),
    }
    sink |= {"partitioner.class": "FieldPartitioner", "partition.field.name": "shop"}
    sink |= {
        "value.converter": PLAIN_JSON["value.converter"],
        "value.converter.schema.content": json.dumps(schema),
    }
    with Worker(folder / "shops", {}) as worker:
        worker.create("shops", sink)
        until("files", lambda: len(store.paths("topics/shops")) == 12 * 499, 900)
        check_memory(worker, f"{rows} rows in {12 * 499} open Parquet files", 250)
    files = [pq.read_metadata(store.root / it) for it in store.paths("topics/shops")]
    assert sum(it.num_rows for it in files) == rows and all(it.num_row_groups == 1 for it in files)


def many_files(folder: Path, store: Folder) -> None:
    count = int(os.environ.get("MAINSTEM_FILE_COUNT", "3000"))
    for n in range(count):
        store.put(f"many/{n % 100}/{n}.csv", b"n\n%d\n" % n)
    measure(folder, "many", source(store, "many") | {"policy.recursive": "true"}, count)


def hadoop_to_firestore(folder: Path, hdfs: Folder) -> None:
    page = (ROOT / "docs/connect/walkthroughs.md").read_text()
    [rows] = code_blocks(page, "csv")
    reading, writing = map(json.loads, code_blocks(page, "json")[:2])
    hdfs.put("data/orders/march.csv", rows.encode())
    with firestore(folder / "firestore") as address, Worker(folder / "manual", {}) as worker:
        reading["config"]["fs.uris"] = reading["config"]["fs.uris"].replace(
            "hdfs://namenode:8020", hdfs.uri
        )
        del writing["config"]["gcp.firebase.credentials.path"]
        writing["config"] |= {
            "firestore.url": f"http://{address}",
            "gcp.firebase.project.id": "manual",
        }
        for connector in (reading, writing):
            (folder / "connector.json").write_text(json.dumps(connector))
            command = [
                os.environ["MAINSTEM_BINARY"],
                "connect",
                "create",
                folder / "connector.json",
                "--url",
                worker.url,
            ]
            subprocess.run(command, check=True, stdout=sys.stderr)
        expected = {
            "1001": {
                "id": "'1001'",
                "customer": "'Byron, Ada'",
                "card": "'****'",
                "total": "12.5",
                "origin": "'hadoop'",
            },
            "1002": {
                "id": "'1002'",
                "customer": "'Alan Turing'",
                "card": "'****'",
                "total": "99.0",
                "origin": "'hadoop'",
            },
        }
        read = [
            sys.executable,
            ROOT / "interop/connect/read_firebase.py",
            "firestore",
            address,
            "manual",
        ]
        found = {}

        def has_both() -> bool:
            found.update(json.loads(subprocess.check_output(read)))
            return len(found) == 2

        with contextlib.suppress(AssertionError):
            until("documents", has_both)
        assert found == expected, found
