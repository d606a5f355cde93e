"""`mainstem load`: a table equals the latest versions of its files, as DuckDB reads them."""

import datetime
import json
import random
import subprocess
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import duckdb
import openpyxl
import psycopg
import pytest
from servers import TIMEOUT

from suitekit.processes import run, start
from suitekit.servers import MAINSTEM, Dev


class Table:
    """A table with a folder for its files. In a statement, `$t` is its name."""

    def __init__(self, dev: Dev, folder: Path, name: str) -> None:
        self.dev = dev
        self.folder = folder
        self.name = name

    def run(self, *arguments: object, code: int = 0) -> str:
        addresses = self.dev.addresses
        target = ["--name", self.name, "--sql-url", addresses["sql"], "-b", addresses["kafka"]]
        done = subprocess.run(
            [MAINSTEM, "load", *target, *map(str, arguments)],
            cwd=self.folder,
            capture_output=True,
            text=True,
            timeout=TIMEOUT,
            check=False,
        )
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def load(self, file: str, text: str, *options: str, code: int = 0) -> str:
        (self.folder / file).write_text(text)
        return self.run(file, *options, code=code)

    def sql(self, text: str) -> list[tuple]:
        return self.dev.query(text.replace("$t", self.name))

    def rows(self) -> list[tuple]:
        return self.sql("SELECT * FROM $t ORDER BY 1, 2")

    def types(self) -> list[str]:
        return [row[1] for row in self.sql("DESCRIBE $t")]

    def keep(self, query: str) -> None:
        self.sql(f"CREATE MATERIALIZED VIEW $t_kept AS {query}")

    def kept(self) -> list[tuple]:
        self.sql("FLUSH")
        return self.sql("SELECT * FROM $t_kept ORDER BY 1")

    def records(self) -> int:
        return self.sql("SELECT count(*) FROM topics.$t")[0][0]


@pytest.fixture
def table(dev: Dev, tmp_path: Path):
    made = Table(dev, tmp_path, tmp_path.name.lower())
    yield made
    made.sql("DROP TABLE IF EXISTS $t CASCADE")


def test_a_correction_writes_only_the_difference_under_a_view(table: Table) -> None:
    table.load("01.csv", "shop,amount\na,10\nb,20\n")
    assert "also has 2 rows" in table.load("02.csv", "shop,amount\nc,300\nd,40\n")
    table.keep("SELECT sum(amount) FROM $t")

    assert "1 added, 1 deleted, 1 unchanged" in table.load("02.csv", "shop,amount\nd,40\nc,30\n")
    assert table.kept() == [(100,)]
    table.run("--table", "01.csv", "02.csv")
    assert table.records() == 6


def test_random_reloads_equal_their_files(table: Table, dice: random.Random) -> None:
    query = "SELECT shop, count(*), sum(amount) FROM {} GROUP BY shop ORDER BY 1"
    files = f"read_csv('{table.folder}/*.csv', types={{'amount': 'decimal(9, 2)'}})"
    for step in range(8):
        amounts = ["1", "-7", ""] + ["2.5", "0.25"] * (step > 3)
        lines = [
            f"{dice.choice('abc')},{dice.choice(amounts)}\n" for _ in range(dice.randint(1, 30))
        ]
        table.load(
            f"{dice.randrange(3)}.csv",
            "shop,amount\nz,3\n" + "".join(lines),
            "--deletions=allow",
            "--totals=keep",
        )
        if step == 0:
            table.keep(query.format("$t"))

        expected = duckdb.sql(query.format(files)).fetchall()
        assert table.sql(query.format("$t")) == table.kept() == expected


def test_the_latest_file_owns_a_key(table: Table) -> None:
    table.load("jan.csv", "id,amount\n1,10\n2,20\n", "--key=id")
    table.load("feb.csv", "id,amount\n2,25\n3,30\n")
    table.load("jan.csv", "id,amount\n1,11\n")
    expected = [(1, 11, "jan.csv"), (2, 25, "feb.csv"), (3, 30, "feb.csv")]
    assert table.sql("SELECT *, _file FROM $t ORDER BY id") == expected

    assert "line 3: the column id is in the key" in table.load(
        "x.csv", "id,amount\n4,1\n,2\n", code=2
    )
    assert "cannot change" in table.load("x.csv", "id,amount\n4.5,1\n", code=2)
    assert "cannot change" in table.load("x.csv", "id,amount\n4,1\n", "--key=amount", code=2)


def test_a_wrong_key_creates_nothing(table: Table) -> None:
    text = "id,part\n1,a\n1,b\n"
    assert "line 3: an earlier row has the same key" in table.load(
        "a.csv", text, "--key=id", code=2
    )
    table.load("a.csv", text, "--key=id,part")
    assert table.rows() == [(1, "a"), (1, "b")]


def test_later_files_widen_and_add_columns(table: Table) -> None:
    first = "code,amount,day,rebate\nA1,10,2026-01-31,\n"
    table.load("1.csv", first)
    table.sql("CREATE VIEW $t_all AS SELECT * FROM $t")
    table.keep("SELECT max(amount) AS amount, max(day) AS day FROM $t_all")

    table.load("2.csv", "Amount,note,code,day,rebate\n119.988,x,1.10,2026-02-01 10:00,5\n")
    assert table.types() == ["text", "numeric", "timestamp without time zone", "bigint", "text"]
    latest = (Decimal("119.988"), datetime.datetime.fromisoformat("2026-02-01 10:00"))
    assert table.kept() == [latest]
    assert table.rows()[0] == ("1.10", *latest, 5, "x")
    assert ": 1 unchanged" in table.load("1.csv", first)


def test_an_empty_column_takes_a_type_only_while_it_is_empty(table: Table) -> None:
    table.load("1.csv", "id,a,b\n1,,\n")
    table.sql("UPDATE $t SET a = 'kept', b = 'gone'")
    table.sql("UPDATE $t SET b = NULL")
    table.load("2.csv", "id,a,b\n2,5,6\n")
    table.keep("SELECT * FROM $t")
    assert table.kept() == [(1, "kept", None), (2, "5", 6)]


def test_a_change_to_text_asks_and_breaks_no_view(table: Table) -> None:
    table.load("1.csv", "id,boss\n1,7\n")
    table.keep("SELECT sum(boss) FROM $t")
    later = "id,boss\n2,xx\n3,8\n"
    assert "--type boss=text" in table.load("2.csv", later, code=2)
    assert "cannot follow" in table.load("2.csv", later, "--type=boss=text", code=2)

    table.load("2.csv", later, "--odd-cells=null")
    assert table.kept() == [(15,)]
    table.sql("DROP MATERIALIZED VIEW $t_kept")
    table.load("2.csv", later, "--type=boss=text")
    assert table.rows() == [(1, "7"), (2, "xx"), (3, "8")]


@pytest.mark.parametrize("bad_row", ["Smith, Jones,5000", "big,1O000"])
def test_a_bad_row_is_left_out_only_if_that_is_allowed(table: Table, bad_row: str) -> None:
    table.load("a.csv", "shop,amount\nfirst,1\n")
    rows = "".join(f"shop{it},{100 + it}\n" for it in range(30))
    text = f"shop,amount\n{rows}{bad_row}\n{rows}"

    output = table.load("b.csv", text, code=2)
    assert "line 32" in output
    assert "--rejections allow" in output
    assert table.rows() == [("first", 1)]

    assert "Rejected 1 row" in table.load("b.csv", text, "--rejections=allow")
    assert table.sql("SELECT count(*), count(amount) FROM $t") == [(61, 61)]


def test_a_repeated_header_and_a_skipped_total_need_no_permission(table: Table) -> None:
    table.load("a.csv", "shop,amount\na,10\nshop,amount\nb,25\nTotal,35\n", "--totals=skip")
    assert table.rows() == [("a", 10), ("b", 25)]


def test_an_odd_cell_can_keep_its_row(table: Table) -> None:
    text = "post,boss\ntop,xx\n" + "clerk,1\n" * 30
    assert "--odd-cells null" in table.load("a.csv", text, code=2)
    assert "`--strict` was removed" in table.load("a.csv", text, "--strict", code=2)
    output = table.load("a.csv", text, "--odd-cells=null")
    assert "line 2:" in output
    assert "Took NULL for 1 cell" in output
    assert table.rows()[-1] == ("top", None)


def test_large_losses_ask_first(table: Table) -> None:
    table.load("a.csv", "id,n\n1,1\n2,1\n5,1\n")
    before = table.rows()
    assert "--deletions allow" in table.load("a.csv", "id,n,more\n1,1,\n", code=2)
    assert "--rejections allow" in table.load(
        "b.csv", "id,n\n1,1\n2,x\n5,y\n", "--odd-cells=reject", code=2
    )
    preamble = "field,value\n" + "account,x\n" * 24 + "a,b,c,d\n" + "1,2,3,4\n" * 5
    assert "--skip-lines 25" in table.load("c.csv", preamble, code=2)
    assert "--as" in table.load("a.csv", "id,n\n1,1\n2,1\n5,1\n", "./a.csv", code=2)
    assert table.rows() == before

    table.load("a.csv", "id,n\n7,1\n", "--as=other")
    table.load("a.csv", "id,n\n8,1\n", "--deletions=allow")
    assert table.rows() == [(7, 1), (8, 1)]


def test_the_text_of_a_workbook_stays_text(table: Table) -> None:
    book = openpyxl.Workbook()
    day = datetime.date(2026, 1, 31)
    for row in [["item", "price", "day"], ["1.10", 2.5, day], ["2.0", "3", day]]:
        book.active.append(row)
    book.save(table.folder / "a.xlsx")
    table.run("--table", "a.xlsx")
    assert table.rows() == [("1.10", 2.5, day), ("2.0", 3, day)]


def test_parquet_and_json_keep_their_values(table: Table) -> None:
    row = """SELECT 1 AS id, 1.25 AS price, 1e-7 AS ratio, true AS ok, DATE '2026-01-31' AS day,
        TIMESTAMP '2026-01-31 10:00:00.123456' AS seen, TIME '10:00:00.000001' AS clock,
        [1, 2] AS list, {'a': 'x"y'} AS nested"""
    duckdb.sql(f"COPY ({row}) TO '{table.folder}/a.parquet'")
    table.run("--table", "a.parquet")
    assert table.rows() == duckdb.sql(row).fetchall()

    table.load("b.json", json.dumps([{"nested": {"b": [1]}, "id": 2, "list": "a\nb"}], indent=1))
    assert table.sql("SELECT nested, list FROM $t WHERE id = 2") == [({"b": [1]}, "a\nb")]


def test_a_blank_after_a_comma_is_not_part_of_the_value(table: Table) -> None:
    output = table.load("a.csv", 'id, city\n1, London\n2, " Rome "\n')
    assert table.rows() == [(1, "London"), (2, " Rome ")]
    assert "blanks around values are removed" in output


def test_pythons_nan_is_null(table: Table) -> None:
    rows = [{"id": 1, "amount": 1.5}, {"id": 2, "amount": float("nan")}]
    table.load("a.jsonl", "".join(json.dumps(row) + "\n" for row in rows))
    assert table.rows() == [(1, Decimal("1.5")), (2, None)]


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("a.jsonl", '{"id": 1, "x": 1.5}\n{"id": 2, "x": -Infinity}\n{"id": 3, "x": NaN}\n'),
        ("a.csv", "id,x\n1,1.5\n2,-inf\n3,NaN\n"),
    ],
)
def test_infinity_makes_a_column_of_doubles(table: Table, name: str, content: str) -> None:
    table.load(name, content)
    assert table.rows() == [(1, 1.5), (2, float("-inf")), (3, None)]


def test_bytes_of_parquet_stay_bytes_or_are_read_as_text(table: Table) -> None:
    row = "SELECT 1 AS id, '\\xFF\\x00'::BLOB AS raw, '01/01/09'::BLOB AS day"
    duckdb.sql(f"COPY ({row}) TO '{table.folder}/a.parquet'")
    table.run("--table", "a.parquet", "--type", "day=text")
    assert table.rows() == [(1, b"\xff\x00", "01/01/09")]


def test_a_declared_table_keeps_its_rules(table: Table) -> None:
    table.sql(
        "CREATE TABLE $t (id serial, zip text NOT NULL, price numeric(6, 2) CHECK (price > 0), unit text DEFAULT 'kg')"
    )
    table.load("a.csv", "zip,price\n3000,1.5\n")
    for row, reason in [
        ("1,-1", "check constraint"),
        (",1", "not-null"),
        ("1,1.2345", "would round"),
    ]:
        assert reason in table.load("b.csv", f"zip,price\n{row}\n", code=2)
    assert table.rows() == [(1, "3000", 1.5, "kg")]


def test_texts_of_a_later_file_do_not_change_their_meaning(table: Table) -> None:
    table.load("a.csv", "item,day,seen\n1,2026-01-31,2026-01-31 10:00\n")
    book = openpyxl.Workbook()
    for row in [["item"], ["1.1"], ["1.10"]]:
        book.active.append(row)
    book.save(table.folder / "b.xlsx")
    assert "stores as text" in table.run("--table", "b.xlsx", code=2)

    row = "SELECT '007' AS item, '01/02/2026' AS day, '2026-02-01T10:00:00+02:00' AS seen"
    duckdb.sql(f"COPY ({row}) TO '{table.folder}/c.parquet'")
    assert "--type item=text" in table.run("--table", "c.parquet", code=2)
    assert "--date-order" in table.run("--table", "c.parquet", "--type=item=text", code=2)
    table.run("--table", "c.parquet", "--type=item=text", "--date-order=dmy")
    assert list(map(str, table.rows()[0])) == ["007", "2026-02-01", "2026-02-01 08:00:00"]


def test_names_that_differ_only_in_case_keep_their_columns(table: Table) -> None:
    for number, text in enumerate(['{"t":1,"T":10}', '{"T":20,"t":2}', '{"T":30}']):
        table.load(f"{number}.json", text)
    assert table.sql('SELECT sum(t), sum("T") FROM $t') == [(3, 60)]


def test_nested_times_of_parquet_stay_times(table: Table) -> None:
    row = """SELECT [{'day': DATE '2026-01-31', 'n': 1}, NULL] AS list,
        MAP {'seen': TIMESTAMP '2026-01-31 10:00:00.123456'} AS map"""
    duckdb.sql(f"COPY ({row}) TO '{table.folder}/a.parquet'")
    table.run("--table", "a.parquet")
    assert table.sql("SELECT list, (map ->> 'seen')::timestamp::text FROM $t") == [
        ([{"day": "2026-01-31", "n": 1}, None], "2026-01-31 10:00:00.123456")
    ]


def test_a_file_without_rows_empties_its_part(table: Table) -> None:
    assert "no rows" in table.load("a.csv", "id,n\n", code=2)
    table.load("a.csv", "id,n\n1,1\n", "--key=id")
    table.load("b.csv", "id,n\n2,2\n")
    assert "--deletions allow" in table.load("a.csv", "id,n\n", code=2)
    assert "was bigint" not in table.load("a.csv", "id,n\n", "--key=id", "--deletions=allow")
    assert table.rows() == [(2, 2)]


@pytest.mark.parametrize("key", ["", ", PRIMARY KEY (id)", ", PRIMARY KEY (shop)"])
def test_generated_values_outlast_a_reload(table: Table, key: str) -> None:
    table.sql(
        f"CREATE TABLE $t (id serial, since timestamptz DEFAULT now(), shop text, n int{key})"
    )
    table.load("a.csv", "shop,n\na,1\nb,2\n")
    first, second = table.rows()
    assert ": 2 unchanged" in table.load("a.csv", "shop,n\nb,2\na,1\n")

    table.load("a.csv", "shop,n\nb,5\na,1\n")
    unchanged, corrected = table.rows()
    assert unchanged == first
    assert corrected[2:] == ("b", 5)
    assert (corrected[:2] == second[:2]) == ("shop" in key)


def test_a_generated_key_replaces_no_other_row(table: Table) -> None:
    table.sql("CREATE TABLE $t (id serial PRIMARY KEY, shop text)")
    table.load("a.csv", "id,shop\n1,a\n")
    assert "same key" in table.load("b.csv", "shop\nb\n", code=2)
    assert table.rows() == [(1, "a")]


def test_a_copy_follows_large_and_small_corrections(table: Table) -> None:
    # The long rows go straight into the files of the copy, and the short ones through its journal.
    for count, length in [(50, 1), (48, 100_000), (46, 2)]:
        lines = "".join(f"{number},{'x' * length}\n" for number in range(count))
        table.load("a.csv", "id,note\n" + lines, "--key=id")
        assert table.sql("SELECT count(*), sum(length(note)) FROM $t") == [(count, count * length)]


def test_the_last_of_repeated_members_counts(table: Table) -> None:
    assert "twice" in table.load("a.json", '{"id":1,"n":2,"id":3}')
    assert table.rows() == [(3, 2)]


def test_statements_do_not_see_the_column_of_the_file(table: Table) -> None:
    table.load("a.csv", "id,n\n1,1\n")
    with pytest.raises(psycopg.errors.SyntaxError):
        table.sql("INSERT INTO $t VALUES (2, 2, 'a.csv')")
    table.sql("ALTER TABLE $t ADD note text")
    assert table.sql("INSERT INTO $t VALUES (2, 2, 'own') RETURNING *") == [(2, 2, "own")]

    table.load("a.csv", "id,n\n1,5\n", "--deletions=allow")
    assert table.rows() == [(1, 5, None), (2, 2, "own")]
    assert table.sql("SELECT count(*) FROM information_schema.columns WHERE table_name = '$t'") == [
        (3,)
    ]


def test_loads_at_the_same_time_double_nothing(table: Table) -> None:
    (table.folder / "a.csv").write_text(
        "id,note\n" + "".join(f"{n},{'x' * 300}\n" for n in range(2000))
    )
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda _: table.run("--table", "a.csv"), range(3)))
    assert table.sql("SELECT count(*), count(DISTINCT id) FROM $t") == [(2000, 2000)]


def test_a_broken_upload_changes_nothing(table: Table) -> None:
    table.load("a.csv", "id,n\n1,1\n")
    columns = [{"name": "id", "type": "int8"}]
    header = {"schema": "public", "table": table.name, "file": "b.csv", "columns": columns}
    for lines, reason in [
        ([], "first line"),
        ([header, [1, 5]], "does not end"),
        ([header, [1, 5], {"rows": 2}], "does not end"),
        ([header, [1, 5], [2], {"rows": 2}], "row 2"),
        ([header, [1, 5], [2, 1.5], {"rows": 2}], "line 2: invalid input"),
    ]:
        body = "\n".join(map(json.dumps, lines)).encode()
        with pytest.raises(HTTPError) as refusal:
            urlopen(Request(table.dev.addresses["sql"] + "/load", body), timeout=TIMEOUT)
        assert reason in json.load(refusal.value)["message"]
    assert table.rows() == [(1, 1)]


def test_a_load_into_a_stream_leaves_a_table_alone(table: Table) -> None:
    table.load("a.csv", "id,n\n1,1\n")
    for options in [["--existing=replace"], ["--existing=append", "--no-stream", "--key=id"]]:
        assert "as a table" in table.run("a.csv", *options, code=2)
    assert table.rows() == [(1, 1)]


def test_a_file_goes_on_into_the_stream_that_it_has(table: Table) -> None:
    table.load("a.csv", "id,n\n1,1\n", "--stream")
    assert "is a stream" in table.load("a.csv", "id,n\n1,1\n2,2\n")
    assert table.dev.query(f"SELECT count(rowoffset) FROM {table.name}") == [(2,)]
    assert "DROP STREAM" in table.run("a.csv", "--table", code=2)
    table.sql("DROP STREAM $t")


def test_a_killed_server_loads_all_or_nothing(dev: Dev, start_sql_server, tmp_path: Path) -> None:
    server = start_sql_server(dev.addresses["kafka"])
    server.query("CREATE TABLE killed (id bigint)")
    file = tmp_path / "killed.csv"
    file.write_text("id\n" + "".join(f"{number}\n" for number in range(20_000)))
    command = [MAINSTEM, "load", file, "--table", "--sql-url", server.http]

    # The first batch arrives well before the commit.
    loading = start(*command)
    dev.command(
        "consume", "killed", "--from-beginning", "-n", 1, "-X", "isolation.level=read_uncommitted"
    )
    server.process.kill()
    server.process.wait()
    loading.wait(TIMEOUT)

    server.start()
    count = "SELECT count(*) FROM killed"
    assert server.query(count) in ([(0,)], [(20_000,)])
    run(*command)
    assert server.query(count) == [(20_000,)]
