"""Public files are cut in half, loaded into a table, and corrected. DuckDB gives their totals.

The files are all CSV of the npm package vega-datasets.
"""

import os
from pathlib import Path

import duckdb
import pytest

from suitekit.processes import run
from suitekit.servers import MAINSTEM, Dev

FOLDER = Path(os.environ["PACKAGES"]).parent / "public-files/node_modules/vega-datasets/data"
FILES = sorted(FOLDER.glob("*.[ct]sv"))


def test_there_are_at_least_twenty_files() -> None:
    assert len(FILES) >= 20


def totals_of(columns: list[tuple]) -> str:
    """Returns a select list with a total for each column, by the type that DuckDB has found."""
    totals = ["count(*)"]
    for name, kind, *_ in columns:
        column = f'"{name.lower() if name.isidentifier() else name}"'
        totals.append(f"count({column})")
        if kind in ("BIGINT", "DOUBLE"):
            totals.append(f"sum({column})::float8")
        elif kind == "VARCHAR":
            totals.append(f"sum(length({column}::text))")
        else:
            totals.append(f"max({column})::text")
    return ", ".join(f"{total} AS t{number}" for number, total in enumerate(totals))


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.name)
def test_halves_and_corrections_give_the_totals_of_duckdb(
    dev: Dev, tmp_path: Path, file: Path
) -> None:
    header, *rows = file.read_text(encoding="utf-8").splitlines()
    name = file.stem.replace("-", "_")
    loaded: dict[str, list[str]] = {}

    def write(part: str, lines: list[str]) -> Path:
        path = tmp_path / f"{part}{file.suffix}"
        path.write_text("\n".join([header, *lines, ""]), encoding="utf-8")
        return path

    def judge(lines: list[str]) -> str:
        # DuckDB does not detect the names of months.
        dates = ", dateformat = '%b %d %Y'" if name in ("sp500", "stocks") else ""
        return f"FROM read_csv('{write('whole', lines)}', sample_size = -1{dates})"

    def load(part: str, lines: list[str]) -> None:
        loaded[part] = lines
        target = ["--table", "--name", name, "--sql-url", dev.addresses["sql"]]
        run(MAINSTEM, "load", write(part, lines), *target)

    def compare() -> None:
        judged = duckdb.sql(f"SELECT {totals} {judge(loaded['1'] + loaded['2'])}").fetchall()[0]
        # DuckDB adds doubles, and so rounds its sums.
        expected = [pytest.approx(it, rel=1e-11) if isinstance(it, float) else it for it in judged]
        dev.query("FLUSH")
        for query in [f"SELECT {totals} FROM {name}", f"TABLE {name}_totals"]:
            assert dev.query(query) == [tuple(expected)]

    totals = totals_of(duckdb.sql(f"DESCRIBE {judge(rows)}").fetchall())
    first = rows[: len(rows) // 2]
    second = rows[len(rows) // 2 :]
    load("1", first)
    dev.query(f"CREATE MATERIALIZED VIEW {name}_totals AS SELECT {totals} FROM {name}")
    load("2", second)
    compare()

    # The correction loses every seventh row, doubles one, gains one, and has another order.
    kept = [row for number, row in enumerate(first) if number % 7]
    load("1", [second[-1], kept[0], *reversed(kept)])
    compare()
    dev.query(f"DROP TABLE {name} CASCADE")
