"""Tables that Spark and Hadoop's codecs have written to HDFS, and their way to Firestore through kills."""

import datetime
import json
import os
import re
import subprocess
import sys
from decimal import Decimal
from pathlib import Path

import topics
from faults import ROOT, group
from formats import PLAIN_JSON
from servers import JAVA, Hdfs, Worker, firestore
from tables import expect, start

from suitekit.pages import code_blocks
from suitekit.processes import running
from suitekit.waiting import until

ORDERS, LINES = 1500, 3000
TEXT_CODECS = ["snappy", "lz4", "bzip2", "deflate", "gzip"]
TEXT_CODECS += [f"io.airlift.compress.{it}Codec" for it in ("lzo.Lzo", "lzo.Lzop", "zstd.Zstd")]
ORC_CODECS = ["none", "zlib", "snappy", "lzo", "lz4", "zstd"]
TIMES = [
    "0001-01-01 00:00:00",
    "1500-03-01 12:00:00",
    "1850-06-01 12:00:00",
    "1960-07-01 01:02:03.5",
]
TIMES += ["2024-01-15 12:00:00.000001", "2024-07-15 12:00:00", "9999-12-31 23:59:59.999999"]


def spark_writes(folder: Path, hdfs: Hdfs) -> None:
    def table(path: str, form: str, query: str) -> str:
        return f"CREATE TABLE {re.sub('[/.]', '_', path)} USING {form} LOCATION '{hdfs.uri}/{path}' AS {query}"

    def orders(first: int) -> str:
        return f"""SELECT string(id) id, concat('Byron, Ada ', id) customer, '4111111111111111' card, id / 2 total,
            concat('2024-03-0', id % 3 + 1) dt, if(id % 2 = 0, 'DE', 'A/B') country FROM range({first}, {first + ORDERS})"""

    lines = f"SELECT concat(id, repeat(string(id * 7919 % 1000), int(id % 70))) FROM range({LINES})"
    times = f"""SELECT timestamp(t) at, date(t) day, cast(-1.5 AS decimal(38, 10)) price, map('k', array(1Y, null)) tags
        FROM (SELECT explode(array({", ".join(map(repr, TIMES))})) t)"""
    statements = [
        table(f"lines/{it}", f"text OPTIONS (compression '{it}')", lines) for it in TEXT_CODECS
    ]
    statements += [
        table(f"times/{it}", f"orc OPTIONS (compression '{it}')", times) for it in ORC_CODECS
    ]
    statements += [
        table("warehouse/orc", "orc PARTITIONED BY (dt, country)", orders(0)),
        table(
            "warehouse/text",
            "csv OPTIONS (compression 'snappy', header true) PARTITIONED BY (dt, country)",
            orders(ORDERS),
        ),
    ]
    opens = [
        f"--add-opens=java.base/{it}=ALL-UNNAMED"
        for it in ("java.nio", "sun.nio.ch", "sun.util.calendar")
    ]
    command = [
        "env",
        "SPARK_LOCAL_IP=127.0.0.1",
        *JAVA,
        "-Xmx1g",
        *opens,
        "-cp",
        os.environ["SPARK_CLASSES"],
    ]
    with running(
        [*command, str(Path(__file__).with_name("SparkSql.java")), *statements], folder / "spark"
    ) as spark:
        assert spark.wait(1200) == 0, (folder / "spark/log").read_text()[-3000:]


def spark_tables_are_read(worker: Worker, hdfs: Hdfs) -> None:
    start(worker, hdfs, "lines", {}, {})
    expect(
        worker,
        "lines",
        [{"value": str(n) + str(n * 7919 % 1000) * (n % 70)} for n in range(LINES)]
        * len(TEXT_CODECS),
    )
    epoch = datetime.datetime.fromtimestamp(0, datetime.UTC)
    times = [datetime.datetime.fromisoformat(f"{it}Z") - epoch for it in TIMES]
    rows = [
        {
            "at": it // it.resolution,
            "day": it.days,
            "price": Decimal("-1.5"),
            "tags": {"k": [1, None]},
        }
        for it in times
    ]
    start(worker, hdfs, "times", {}, {})
    expect(worker, "times", rows * len(ORC_CODECS))


def spark_tables_reach_firestore_through_kills(folder: Path, hdfs: Hdfs) -> None:
    page = (ROOT / "docs/connect/walkthroughs.md").read_text()
    reading, writing = (json.loads(it)["config"] for it in code_blocks(page, "json")[:2])
    reading |= dict(it.split("=") for it in code_blocks(page, "properties")[0].split())
    # A transaction for each small batch keeps the source within its files for several kills.
    reading |= {
        "fs.uris": f"{hdfs.uri}/warehouse",
        "topic": "tables",
        "file_reader.batch_size": "3",
    }
    del writing["gcp.firebase.credentials.path"]
    writing |= {
        "topics": "tables",
        "gcp.firebase.project.id": "tables",
        "transforms": "r",
        "transforms.r.regex": ".*",
    }
    writing |= {
        "transforms.r.type": "org.apache.kafka.connect.transforms.RegexRouter",
        "transforms.r.replacement": "orders",
    }
    topics.create("tables")
    with (
        firestore(folder / "firestore-tables") as address,
        Worker(folder / "tables", group("tables")) as worker,
    ):
        worker.create("from-hadoop", reading)
        worker.create("to-firestore", writing | {"firestore.url": f"http://{address}"})
        kills = []
        for count in range(300, 2 * ORDERS - 300, 400):
            topics.await_records("tables", count)
            worker.kill()
            kills.append(len(topics.consume("tables", count)))
            worker.restart()
        read = [
            sys.executable,
            ROOT / "interop/connect/read_firebase.py",
            "firestore",
            address,
            "tables",
        ]
        until("documents", lambda: len(json.loads(subprocess.check_output(read))) == 2 * ORDERS)
        for name, document in json.loads(subprocess.check_output(read)).items():
            n = int(name)
            expected = {
                "id": name,
                "customer": f"Byron, Ada {n}",
                "card": "****",
                "total": n / 2,
                "origin": "hadoop",
            }
            expected |= {"dt": f"2024-03-0{n % 3 + 1}", "country": ["DE", "A/B"][n % 2]}
            assert document == {key: repr(value) for key, value in expected.items()}, document
    assert sorted(int(it.key()) for it in topics.consume("tables", 2 * ORDERS)) == list(
        range(2 * ORDERS)
    )
    assert kills[0] < ORDERS and any(ORDERS < it < 2 * ORDERS for it in kills), (
        f"a table met no kill: {kills}"
    )
    print(
        f"figure: {2 * ORDERS} rows of ORC and Snappy text in Firestore, with kills after {kills}",
        file=sys.stderr,
    )


def an_encryption_zone(folder: Path, worker: Worker, hdfs: Hdfs) -> None:
    """Hadoop's own client encrypts what the source reads, and decrypts what the sink writes."""
    hdfs.call("PUT", "zone", "MKDIRS")
    admin = [
        *JAVA,
        "-cp",
        os.environ["HADOOP_CLASSES"],
        "org.apache.hadoop.hdfs.tools.CryptoAdmin",
        "-fs",
        hdfs.uri,
    ]
    subprocess.run(
        [*admin, "-createZone", "-keyName", "key", "-path", "/zone"], check=True, stdout=sys.stderr
    )
    provider = f"<name>hadoop.security.key.provider.path</name><value>{hdfs.key_provider}</value>"
    (folder / "core-site.xml").write_text(
        f"<configuration><property>{provider}</property></configuration>"
    )
    start(worker, hdfs, "zone", {"a.csv": b"n\nsecret\n"}, {"hadoop.conf.dir": str(folder)})
    expect(worker, "zone", [{"n": "secret"}])
    sink = (
        hdfs.sink
        | PLAIN_JSON
        | {"hadoop.conf.dir": str(folder), "topics": "zone", "topics.dir": "zone/topics"}
    )
    sink |= {"format.class": "JsonFormat", "flush.size": "1"}
    worker.create("zone-sink", sink)
    until("advice", lambda: "into the same zone" in str(worker.tasks("zone-sink")))
    worker.create("zone-sink", sink | {"logs.dir": "zone/logs"})
    until("file", lambda: hdfs.paths("zone/topics"))
    [path] = hdfs.paths("zone/topics")
    raw = hdfs.get(f".reserved/raw/{path}")
    assert hdfs.get(path) == b'{"n":"secret"}\n' != raw and len(raw) == 15
    worker.delete("zone-sink")
