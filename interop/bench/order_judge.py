"""Compares the results of all engines with DuckDB's, in the same types."""

import json
from dataclasses import dataclass
from pathlib import Path

from order_input import Input
from order_jobs import Job
from shop import Platform, open_judge, require_equal

from suitekit.servers import folder

MONEY = "DECIMAL(18, 4)"
COLUMNS = {
    "id": "VARCHAR",
    "seq": "INTEGER",
    "placed": "TIMESTAMPTZ",
    "status": "VARCHAR",
    "total": MONEY,
    "country": "VARCHAR",
    "customer_id": "INTEGER",
    "note": "VARCHAR",
    "user_agent": "VARCHAR",
    "buyer": "STRUCT(name VARCHAR, email VARCHAR, tier VARCHAR)",
    "address": """STRUCT(street VARCHAR, city VARCHAR, zip VARCHAR,
        geo STRUCT(lat DOUBLE, lon DOUBLE))""",
    "items": f"STRUCT(sku VARCHAR, title VARCHAR, quantity INTEGER, price {MONEY})[]",
}


@dataclass(frozen=True)
class JsonRows:
    """A result with one row on each line."""

    file: Path


@dataclass(frozen=True)
class ParquetRows:
    files: list[str]


type Rows = JsonRows | ParquetRows


def json_rows(text: str) -> JsonRows:
    file = folder() / "rows.jsonl"
    file.write_text(text)
    return JsonRows(file)


def topic_rows(platform: Platform, job: Job, topic: str) -> JsonRows:
    """Reads a result from its topic, which it then deletes."""
    has_schema = job.is_original and job.value_format != "JSON"
    value = "%v{json}" if has_schema else "%v"
    line = f"%k\\t{value}\\n" if job.key else f"{value}\\n"
    committed = "isolation.level=read_committed"
    text = platform.command("consume", topic, "-o", "beginning", "-e", "-X", committed, "-f", line)
    platform.command("topic", "delete", topic, "--yes")
    if not job.key:
        return json_rows(text)

    latest = dict(record.split("\t") for record in text.splitlines())
    rows = (json.loads(value) for value in latest.values() if value)
    return json_rows("".join(f"{json.dumps(row)}\n" for row in rows))


class Judge:
    def __init__(self, orders: Input) -> None:
        self.duckdb = open_judge()
        self.duckdb.execute("CREATE MACRO jsonb_array_length(list) AS len(list)")
        self.duckdb.execute(
            "CREATE TABLE orders AS FROM read_json(?, columns = ?)", [str(orders.file), COLUMNS]
        )
        self.duckdb.execute(f"""CREATE TABLE customers (customer int, city text, segment text);
            COPY customers FROM '{orders.customers_file}' (HEADER false)""")
        self.job: Job | None = None

    def check(self, engine: str, job: Job, rows: Rows) -> None:
        if self.job != job:
            self.duckdb.execute(f"CREATE OR REPLACE TABLE expected AS {job.duckdb or job.mainstem}")
            self.job = job
        columns = self.duckdb.execute("DESCRIBE expected").fetchall()
        types = {name: kind for name, kind, *_ in columns}

        match rows:
            case JsonRows(file):
                found = f"FROM read_json('{file}', format = 'nd', columns = {types})"
            case ParquetRows(files):
                found = self.parquet_query(files, types)
        require_equal(self.duckdb, f"{job.name}: {engine}", found, "FROM expected")

        if isinstance(rows, JsonRows):
            rows.file.unlink()

    @staticmethod
    def parquet_query(files: list[str], types: dict[str, str]) -> str:
        """A nested column can be a text of JSON, or have its own types."""
        casts = (
            f"{name}::JSON::{kind}" if "STRUCT" in kind else f"{name}::{kind}"
            for name, kind in types.items()
        )
        return f"SELECT {', '.join(casts)} FROM read_parquet({files})"
