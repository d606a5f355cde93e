"""Files that other people's libraries have written go into topics, and they read what the sinks write."""

import base64
import csv
import datetime
import gzip
import io
import json
import tempfile
import uuid
from decimal import Decimal
from pathlib import Path
from typing import Any

import duckdb
import fastavro
import pyarrow as pa
import pyarrow.parquet as pq
import topics
from servers import Folder, Settings, Worker

from suitekit.waiting import until

Row = dict[str, Any]
PLAIN_JSON = {
    "value.converter": "org.apache.kafka.connect.json.JsonConverter",
    "value.converter.schemas.enable": "false",
    "value.converter.decimal.format": "NUMERIC",
}
MOMENT = datetime.datetime(2024, 2, 29, 12, 30, 1, 250_000, datetime.UTC)
MOMENT_MS, DAY = 1_709_209_801_250, 19_782
COUNT = 600


def source(store: Folder, topic: str, reader: str = "Agnostic") -> Settings:
    return store.source | {
        "connector.class": "com.github.mmolimar.kafka.connect.fs.FsSourceConnector",
        "fs.uris": f"{store.uri}/{topic}",
        "topic": topic,
        "file_reader.class": f"com.github.mmolimar.kafka.connect.fs.file.reader.{reader}FileReader",
        "file_reader.delimited.settings.header": "true",
        "policy.sleepy.sleep": "100",
    }


def values(topic: str, count: int) -> list[Row]:
    return [json.loads(it.value(), parse_float=Decimal) for it in topics.consume(topic, count)]


def same(found: list[Row], expected: list[Row]) -> None:
    for index, (row, wanted) in enumerate(zip(found, expected, strict=False)):
        assert row == wanted, f"record {index} is {row}, not {wanted}"
    assert len(found) == len(expected), f"{len(found)} records, not {len(expected)}"


def row(n: int) -> Row:
    """Has each kind of null and empty collection for some `n`."""
    items = [
        None,
        [],
        [None, {"sku": "a", "sizes": [n, None]}, {"sku": None, "sizes": None}],
        [{"sku": "", "sizes": []}],
    ]
    return {
        "id": n,
        "name": [f'Zoë "{n}",\n😀', None, ""][n % 3],
        "price": None if n % 5 == 0 else Decimal(f"-12345678901234567890.{n % 100:02}"),
        "day": MOMENT.date(),
        "at": MOMENT,
        "blob": bytes([n % 256, 0]),
        "items": items[n % 4],
        "tags": {"x": 0.5, "y": None} if n % 2 else {},
    }


def as_json(it: Row) -> Row:
    return it | {"day": DAY, "at": MOMENT_MS, "blob": base64.b64encode(it["blob"]).decode()}


ROWS = [row(n) for n in range(COUNT)]
ARROW = pa.schema(
    {
        "id": pa.int64(),
        "name": pa.string(),
        "price": pa.decimal128(30, 2),
        "day": pa.date32(),
        "at": pa.timestamp("ms", "UTC"),
        "blob": pa.binary(),
        "items": pa.list_(pa.struct({"sku": pa.string(), "sizes": pa.list_(pa.int32())})),
        "tags": pa.map_(pa.string(), pa.float64()),
    }
)


def record(name: str, fields: Row) -> Row:
    return {
        "type": "record",
        "name": name,
        "fields": [{"name": k, "type": v} for k, v in fields.items()],
    }


ITEM = record(
    "Item",
    {"sku": ["null", "string"], "sizes": ["null", {"type": "array", "items": ["null", "int"]}]},
)
AVRO = record(
    "Order",
    {
        "id": "long",
        "name": ["null", "string"],
        "price": ["null", {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}],
        "day": {"type": "int", "logicalType": "date"},
        "at": {"type": "long", "logicalType": "timestamp-millis"},
        "blob": "bytes",
        "items": ["null", {"type": "array", "items": ["null", ITEM]}],
        "tags": {"type": "map", "values": ["null", "double"]},
    },
)


def parquet(table: pa.Table, **options: object) -> bytes:
    out = io.BytesIO()
    pq.write_table(table, out, **options)
    return out.getvalue()


def avro(codec: str) -> bytes:
    out = io.BytesIO()
    fastavro.writer(out, AVRO, ROWS, codec=codec, sync_interval=2000)
    return out.getvalue()


def through_duckdb(content: bytes) -> bytes:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "in").write_bytes(content)
        duckdb.connect().execute(
            f"copy (from read_parquet('{folder}/in')) to '{folder}/out' (format parquet)"
        )
        return Path(folder, "out").read_bytes()


def binary_files_of_others(worker: Worker, store: Folder) -> None:
    topic, table = f"binary-{store.name}", pa.Table.from_pylist(ROWS, ARROW)
    whole = parquet(table, row_group_size=280, data_page_size=300, write_batch_size=50)
    files = {
        "1.parquet": whole,
        "2.parquet": parquet(
            table, compression="zstd", data_page_version="2.0", use_dictionary=False
        ),
        "3.parquet": parquet(table, compression="gzip", use_deprecated_int96_timestamps=True),
        "4.parquet": parquet(table, compression="lz4", use_compliant_nested_type=False),
        "4-brotli.parquet": parquet(table, compression="brotli"),
        "4-brotli-2.parquet": parquet(table, compression="brotli", data_page_version="2.0"),
        "5 by DuckDB%.parquet": through_duckdb(whole),
    } | {
        f"6-{codec}.avro": avro(codec)
        for codec in ("null", "deflate", "snappy", "zstandard", "bzip2", "xz")
    }
    for name, content in (files | {"0-truncated.parquet": whole[:-100], "_SUCCESS": b"x"}).items():
        store.put(f"{topic}/{name}", content)
    topics.create(topic)
    worker.create(
        topic,
        source(store, topic)
        | PLAIN_JSON
        | {"time.precision.mode": "connect", "file.settle.ms": "0"},
    )
    same(values(topic, COUNT * len(files)), [as_json(it) for it in ROWS] * len(files))
    [task] = worker.tasks(topic)
    assert (
        task["state"] == "RUNNING"
        and "0-truncated.parquet: the Parquet file has no footer" in task["waits_for"]
    ), task
    worker.delete(topic)


def rare_types_of_parquet(worker: Worker, store: Folder) -> None:
    topic, identifier = f"rare-{store.name}", uuid.UUID(int=1 << 100)
    columns = {
        "tiny": (pa.int8(), -128, -128),
        "u8": (pa.uint8(), 255, 255),
        "u32": (pa.uint32(), 2**32 - 1, 2**32 - 1),
        "u64": (pa.uint64(), 2**64 - 1, 2**64 - 1),
        "half": (pa.float16(), -1.5, Decimal("-1.5")),
        "flag": (pa.bool_(), True, True),
        "small": (pa.decimal128(5, 3), Decimal("-1.250"), Decimal("-1.250")),
        "micros": (pa.timestamp("us"), -1, -1),
        "nanos": (pa.timestamp("ns"), 10**18 + 1, 10**18 + 1),
        "time": (pa.time32("ms"), 1000, 1000),
        "uuid": (pa.uuid(), identifier.bytes, str(identifier)),
        "nothing": (pa.null(), None, None),
        "matrix": (
            pa.list_(pa.list_(pa.int16())),
            [[1, 2], [], None, [3]],
            [[1, 2], [], None, [3]],
        ),
    }
    table = pa.table({name: pa.array([value], kind) for name, (kind, value, _) in columns.items()})
    store.put(f"{topic}/rare.parquet", parquet(table, store_decimal_as_integer=True))
    topics.create(topic)
    worker.create(topic, source(store, topic, "Parquet") | PLAIN_JSON)
    same(values(topic, 1), [{name: expected for name, (_, _, expected) in columns.items()}])
    worker.delete(topic)


def text_files_are_read_and_moved(worker: Worker, store: Folder) -> None:
    topic, rows = (
        f"text-{store.name}",
        [{"id": str(n), "name": f'Zoë "{n}";\n😀'} for n in range(50)],
    )
    table = io.StringIO()
    csv.writer(table, delimiter=";").writerows(
        [["Customers"], [], ["id", "name"], *(it.values() for it in rows)]
    )
    files = {
        "1.csv": table.getvalue().encode("utf-8-sig"),
        "2.csv.gz": gzip.compress(table.getvalue().encode("utf-16")),
        "3.json": json.dumps(rows, indent=2).encode(),
        "4.json.gz": gzip.compress("\n".join(map(json.dumps, rows)).encode()),
        "5.log": b"one\r\ntwo",
    }
    for name, content in files.items():
        store.put(f"{topic}/{name}", content)
    topics.create(topic)
    cleanup = {
        "policy.cleanup": "move",
        "policy.cleanup.move": f"{store.uri}/done-{topic}",
        "file.settle.ms": "200",
    }
    worker.create(topic, source(store, topic) | PLAIN_JSON | cleanup)
    until("cleanup", lambda: not store.paths(topic))
    same(values(topic, 202), rows * 4 + [{"value": "one"}, {"value": "two"}])
    assert {path.split("/")[1]: store.get(path) for path in store.paths(f"done-{topic}")} == files
    worker.delete(topic)


def read_parquet(content: bytes) -> list[Row]:
    def rows(content: bytes) -> list[Row]:
        return pq.ParquetFile(io.BytesIO(content)).read().to_pylist(maps_as_pydicts="strict")

    same(rows(through_duckdb(content)), rows(content))
    return rows(content)


def read_json(content: bytes) -> list[Row]:
    return [json.loads(line, parse_float=Decimal) for line in gzip.decompress(content).splitlines()]


def read_csv(content: bytes) -> list[Row]:
    rows = csv.DictReader(io.StringIO(content.decode(), newline=""))
    return [{name: it[name] for name in ("id", "name", "price", "at")} for it in rows]


def sinks_write_what_others_read(worker: Worker, store: Folder) -> None:
    """Also reads the files back into topics, with Confluent's sources."""
    topic = f"orders-{store.name}"
    store.put(f"{topic}/orders.avro", avro("null"))
    topics.create(topic)
    worker.create(topic, source(store, topic))
    cells = [
        {"id": str(it["id"]), "name": it["name"] or "", "price": str(it["price"] or "")}
        for it in ROWS
    ]
    zipped = {"s3.compression.type" if store.name == "s3" else "compression.type": "gzip"}
    cases = {
        "Parquet": ({}, read_parquet, ROWS),
        "Avro": ({"avro.codec": "snappy"}, lambda it: list(fastavro.reader(io.BytesIO(it))), ROWS),
        "Json": (
            zipped | {"json.decimal.format": "NUMERIC"},
            read_json,
            [as_json(it) for it in ROWS],
        ),
        "Csv": ({}, read_csv, [it | {"at": "2024-02-29T12:30:01.25Z"} for it in cells]),
    }
    common = {
        kind: {"format.class": f"{kind}Format", "topics.dir": f"{topic}-{kind}"} for kind in cases
    }
    for kind, (settings, _, _) in cases.items():
        worker.create(
            f"{topic}-{kind}",
            store.sink | common[kind] | settings | {"topics": topic, "flush.size": "300"},
        )
    for kind, (_, read, expected) in cases.items():
        until(f"files of {kind}", lambda kind=kind: len(store.paths(f"{topic}-{kind}")) == 2)
        paths = store.paths(f"{topic}-{kind}")
        assert paths[1].startswith(f"{topic}-{kind}/{topic}/partition=0/{topic}+0+0000000300"), (
            paths
        )
        same([it for path in paths for it in read(store.get(path))], expected)
        worker.delete(f"{topic}-{kind}")
    for kind in ("Parquet", "Avro", "Json"):
        name = f"{topic}-{kind}-restored"
        topics.create(name)
        rename = {
            "transforms": "r",
            "transforms.r.type": "org.apache.kafka.connect.transforms.RegexRouter",
        }
        rename |= {"transforms.r.regex": topic, "transforms.r.replacement": name}
        worker.create(name, store.restore | common[kind] | PLAIN_JSON | rename)
        same(values(name, COUNT), [as_json(it) for it in ROWS])
        worker.delete(name)
    worker.delete(topic)


def spooldir(worker: Worker, store: Folder) -> None:
    cases = {
        "Csv": ({"csv.first.row.as.header": "true"}, b"id,name\n1,Ada\n", b"id,name\n1,2,3\n"),
        "Json": ({}, b'{"id": 1, "name": "Ada"}\n', b"{"),
    }
    for kind, (settings, good, bad) in cases.items():
        topic = f"spool-{kind}"
        store.put(f"{topic}/in/a.txt", bad)
        store.put(f"{topic}/in/b.txt", good)
        topics.create(topic)
        settings |= {
            f"{key}.path": f"{store.root}/{topic}/{key[:2]}"
            for key in ("input", "finished", "error")
        }
        settings |= {
            "connector.class": f"SpoolDir{kind}SourceConnector",
            "topic": topic,
            "file.settle.ms": "0",
        }
        settings |= {"input.file.pattern": r".*\.txt", "schema.generation.enabled": "true"}
        worker.create(topic, settings | PLAIN_JSON | {"schema.generation.key.fields": "id"})
    for topic in (f"spool-{kind}" for kind in cases):
        until(
            "cleanup",
            lambda topic=topic: store.paths(topic) == [f"{topic}/er/a.txt", f"{topic}/fi/b.txt"],
        )
        [message] = topics.consume(topic, 1)
        assert (message.key(), message.value()) == (b"Struct{id=1}", b'{"id":"1","name":"Ada"}'), (
            message.value()
        )
        assert dict(message.headers())["file.name"] == b"b.txt"
        worker.delete(topic)


def wrong_keys_and_buckets_are_named(worker: Worker, store: Folder) -> None:
    sink = store.sink | {"topics": "t", "format.class": "JsonFormat", "flush.size": "1"}
    for config, reason in [
        (sink | {"aws.secret.access.key": "expired-secret"}, b"SignatureDoesNotMatch"),
        (sink | {"s3.bucket.name": "missing"}, b"NoSuchBucket"),
        (source(store, "t") | {"policy.fs.fs.s3a.access.key": "unknown"}, b"InvalidAccessKeyId"),
    ]:
        body = worker.validate(config)
        assert reason in body and b"expired-secret" not in body, [
            it["value"] for it in json.loads(body)["configs"]
        ]


def any_key_works_or_is_named(worker: Worker, store: Folder) -> None:
    """The topic has a word that errors of S3's client have, too."""
    topic, good = "redirects", ["a b+c&d%2F.csv", "é?#.csv", "z.csv"]
    for name in ["Icon\r.csv", *good]:
        store.put(f"{topic}/{name}", f'name\n"{name}"\n'.encode())
    topics.create(topic)
    worker.create(topic, source(store, topic))
    worker.create(
        f"{topic}-sink",
        store.sink | {"topics": topic, "format.class": "JsonFormat", "flush.size": "3"},
    )
    until("file of the sink", lambda: store.paths(f"topics/{topic}"))
    [path] = store.paths(f"topics/{topic}")
    assert [json.loads(line)["name"] for line in store.get(path).splitlines()] == sorted(good)
    until("bad key in the status", lambda: "cannot use the key" in str(worker.tasks(topic)))
    worker.delete(topic)
    worker.delete(f"{topic}-sink")
