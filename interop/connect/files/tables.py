"""Tables as Hadoop has them, written by pyarrow and Python's codecs: ORC, compressed text, partitions and character sets."""

import bz2
import gzip
import io
import json
import lzma
import random
import struct
import zlib
from collections.abc import Callable
from decimal import Decimal

import cramjam
import fastavro
import pyarrow as pa
import pyarrow.parquet as pq
import topics
from formats import (
    ARROW,
    PLAIN_JSON,
    ROWS,
    Row,
    as_json,
    parquet,
    record,
    same,
    source,
    values,
)
from pyarrow import orc
from servers import S3, Folder, Settings, Worker

from suitekit.waiting import until


def start(
    worker: Worker, store: Folder, topic: str, files: dict[str, bytes], settings: Settings
) -> None:
    for name, content in files.items():
        store.put(f"{topic}/{name}", content)
    topics.create(topic)
    worker.create(
        topic,
        source(store, topic)
        | PLAIN_JSON
        | {"policy.recursive": "true", "file.settle.ms": "0"}
        | settings,
    )


def expect(worker: Worker, topic: str, rows: list[Row]) -> None:
    def has_all() -> bool:
        assert "cannot be read" not in (status := str(worker.tasks(topic))), status
        return topics.end_offset(topic) >= len(rows)

    until(f"records of {topic}", has_all)
    same(values(topic, len(rows)), rows)
    worker.delete(topic)


def to_orc(table: pa.Table, **options: object) -> bytes:
    orc.write_table(table, out := io.BytesIO(), **options)
    return out.getvalue()


def orc_with_each_codec(worker: Worker, store: Folder) -> None:
    """The files have no ending, like those of Hive."""
    table = pa.Table.from_pylist(ROWS, ARROW)
    files = {
        it: to_orc(table, compression=it)
        for it in ("uncompressed", "zlib", "snappy", "lz4", "zstd")
    }
    for version in ("0.11", "0.12"):
        files[version] = to_orc(
            table,
            file_version=version,
            dictionary_key_size_threshold=1.0,
            batch_size=99,
            stripe_size=1,
        )
    start(worker, store, "orc", files | {"empty.orc": b""}, {"time.precision.mode": "connect"})
    expect(worker, "orc", [as_json(it) for it in ROWS] * len(files))


def orc_with_each_kind_of_run(worker: Worker, store: Folder) -> None:
    pick, numbers = random.Random(1), [-(2**63), 2**63 - 1]
    for bits in range(1, 64):
        base = pick.getrandbits(min(bits, 40)) * pick.choice([-1, 1])
        noise = [pick.getrandbits(bits) for _ in range(20)]
        outliers = [
            base + pick.getrandbits(min(bits, 62) if n % 40 == 7 else 3) for n in range(100)
        ]
        for run in (
            noise,
            sorted(noise),
            sorted(noise, reverse=True),
            outliers,
            range(base, base + 90, 9),
        ):
            numbers += [*run, *[base] * pick.randrange(3, 14)]
    table = pa.table({"n": numbers, "at": pa.array([n // 2 for n in numbers], pa.timestamp("ns"))})
    files = {
        it: to_orc(table, file_version=it, compression="zlib", compression_strategy="compression")
        for it in ("0.11", "0.12")
    }
    start(worker, store, "runs", files, {"time.precision.mode": "nanoseconds"})
    expect(worker, "runs", [{"n": n, "at": n // 2} for n in numbers] * 2)


def hadoop_block(compress: Callable[[bytes], object]) -> Callable[[bytes], bytes]:
    def block(plain: bytes) -> bytes:
        chunks = [bytes(compress(it)) for it in (plain[:700], plain[700:])]
        return struct.pack(">I", len(plain)) + b"".join(
            struct.pack(">I", len(it)) + it for it in chunks
        )

    return block


CODECS = {
    "gz": gzip.compress,
    "deflate": zlib.compress,
    "bz2": bz2.compress,
    "xz": lzma.compress,
    "zst": cramjam.zstd.compress,
    "sz": cramjam.snappy.compress,
    "frames.lz4": cramjam.lz4.compress,
    "snappy": hadoop_block(cramjam.snappy.compress_raw),
    "lz4": hadoop_block(lambda it: cramjam.lz4.compress_block(it, store_size=False)),
}
LINES = [f"{n},customer {n * 7}" for n in range(200)]
TEXT = "".join(f"{it}\n" for it in LINES).encode()


def text_with_each_codec(worker: Worker, store: Folder) -> None:
    """Each file has two streams, and is read with and without its ending."""
    files = {
        f"part.{it}{more}": bytes(compress(TEXT)) * 2
        for it, compress in CODECS.items()
        for more in ("", "_copy_1")
    }
    files["part.br"] = bytes(cramjam.brotli.compress(TEXT * 2))
    start(worker, store, "codecs", files, {})
    expect(worker, "codecs", [{"value": it} for it in LINES] * 2 * len(files))


def files_that_are_not_understood_stay(worker: Worker, store: Folder) -> None:
    files = {
        f"cut-{cut}.{it}": bytes(compress(TEXT))[:-cut]
        for it, compress in CODECS.items()
        for cut in (1, 8, 99)
    }
    files |= {"orc": to_orc(pa.table({"n": [1]})), "noise": random.Random(1).randbytes(3000)}
    files |= {
        "raw.snappy": bytes(cramjam.snappy.compress_raw(TEXT)),
        "twice.gz": gzip.compress(CODECS["snappy"](TEXT)),
    }
    settings = {"file_reader.class": "TextFileReader", "file_reader.text.encoding": "windows-1252"}
    start(
        worker,
        store,
        "kept",
        files | {"z": TEXT},
        settings | {"errors.tolerance": "all", "policy.cleanup": "delete"},
    )
    until("cleanup", lambda: "kept/z" not in store.paths("kept"))
    deleted = set(files) - {it.removeprefix("kept/") for it in store.paths("kept")}
    assert not deleted, deleted
    assert {it["value"] for it in values("kept", len(LINES))} == set(LINES)
    worker.delete("kept")


def partitions_of_pyarrow(worker: Worker, store: Folder) -> None:
    rows = [
        {"n": n, "shop": shop, "zip": "007"} for n, shop in enumerate([None, "a/b=c 50%", "zoë+"])
    ]
    pq.write_to_dataset(pa.Table.from_pylist(rows), store.root / "partitions", ["shop", "zip"])
    paths, done = store.paths("partitions"), f"{store.uri}/done/partitions"
    settings = {"file.partition.columns": "below", "file.path.header": "uri"}
    start(
        worker,
        store,
        "partitions",
        {},
        settings | {"policy.cleanup": "move", "policy.cleanup.move": done},
    )
    assert [it.headers() for it in topics.consume("partitions", 3)] == [
        [("uri", f"file:{store.root}/{it}".encode())] for it in paths
    ]
    until("cleanup", lambda: store.paths("done") == [f"done/{it}" for it in paths])
    expect(worker, "partitions", rows)


def parquet_as_dremio_writes_it(worker: Worker, store: Folder) -> None:
    """The column gets a dictionary at the offset 0, and its field 13, a list, becomes the field 15."""
    whole = parquet(pa.table({"n": [7]}), use_dictionary=False, write_statistics=False)
    changed = (
        whole[:-8]
        .replace(b"\x26\x08\x49", b"\x26\x08\x26\x00\x49")
        .replace(b"\x02\x00\x3c", b"\x02\x00\x1c")
    )
    changed += struct.pack("<I", struct.unpack("<I", whole[-8:-4])[0] + 2) + b"PAR1"
    start(worker, store, "dremio", {"a.parquet": changed}, {})
    expect(worker, "dremio", pq.ParquetFile(io.BytesIO(changed)).read().to_pylist())


def avro_with_a_field_of_the_type_null(worker: Worker, store: Folder) -> None:
    rows = [{"nothing": None, "n": 1}]
    fastavro.writer(out := io.BytesIO(), record("Row", {"nothing": "null", "n": "int"}), rows)
    start(worker, store, "nulls", {"a.avro": out.getvalue()}, {})
    expect(worker, "nulls", rows)


def parquet_with_delta_encodings(worker: Worker, store: Folder) -> None:
    rows = [
        {"text": f"key{it**3}" if it % 7 else None, "same": "x" * 500, "none": None}
        for it in range(300)
    ]
    table = pa.Table.from_pylist(rows, pa.schema([(name, pa.string()) for name in rows[0]]))
    files = {
        f"{encoding}-{codec}.parquet": parquet(
            table,
            use_dictionary=False,
            column_encoding=encoding,
            data_page_version=version,
            compression=codec,
        )
        for encoding in ("DELTA_BYTE_ARRAY", "DELTA_LENGTH_BYTE_ARRAY")
        for version, codec in (("1.0", "gzip"), ("2.0", "snappy"))
    }
    start(worker, store, "deltas", files, {})
    expect(worker, "deltas", rows * len(files))


def character_sets(worker: Worker, store: Folder) -> None:
    texts = {
        "windows-1250": "Łódź",
        "ISO-8859-1": "é\x80",
        "ISO8859_15": "€",
        "KOI8-R": "Москва",
        "Shift_JIS": "ソ表〜" * 50_000,
        "MS932": "①髙",
        "EUC-KR": "서울",
        "GB18030": "北京😀",
        "Big5": "許功蓋",
        "UTF-16LE": "😀",
        "Cp866": "Москва",
    }
    for name, text in texts.items():
        start(
            worker,
            store,
            name,
            {"a.csv": f"n,text\n1,{text}\n".encode(name)},
            {"file_reader.delimited.encoding": name},
        )
    for name, text in texts.items():
        same(values(name, 1), [{"n": "1", "text": text}])
        worker.delete(name)


def json_keeps_its_digits_in_one_schema(worker: Worker, store: Folder) -> None:
    lines = [b'{"a":null,"b":2,"c":1}', b'{"a":5,"b":2.5,"c":0.123456789012345678901}']
    settings = {
        "value.converter.schemas.enable": "true",
        "value.converter.decimal.format": "BASE64",
    }
    start(worker, store, "digits", {"a.json": b"\n".join(lines)}, settings)
    first, second = values("digits", 2)
    assert first["schema"] == second["schema"]
    same(
        [first["payload"], second["payload"]], [json.loads(it, parse_float=Decimal) for it in lines]
    )
    worker.delete("digits")


def a_role_that_may_only_write(worker: Worker, store: S3) -> None:
    sink = (
        store.sink
        | PLAIN_JSON
        | {"topics": "direct", "format.class": "JsonFormat", "flush.size": "2"}
    )
    sink["aws.access.key.id"] = "writer"
    assert b"commit.log.enabled=false" in worker.validate(sink)
    topics.create("direct")
    topics.produce("direct", [b"1", b"2", b"3", b"4"])
    worker.create("direct", sink | {"commit.log.enabled": "false"})
    until(
        "files",
        lambda: [store.get(it) for it in store.paths("topics/direct")] == [b"1\n2\n", b"3\n4\n"],
    )
    assert not store.paths("logs/direct")
    worker.delete("direct")
