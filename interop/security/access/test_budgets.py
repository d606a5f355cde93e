"""Joins that explode, and workbooks that unpack to much, on servers with a cap on their memory."""

import base64
import io
import json
import random
import re
import resource
import shutil
import time
import zipfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import psycopg
import pytest
from company import SMALL_BUDGET, TINY_BUDGET, Company
from secured import wait

from suitekit.processes import peak_memory_mib
from suitekit.servers import Dev

# Its result has 8 GB for 1,000 rows.
PAIRS = "SELECT a.id, b.id AS other, a.body, b.body AS more FROM lab.wide a JOIN lab.wide b USING (kind)"
TABLE = "CREATE TABLE lab.wide (id int PRIMARY KEY, kind int, body text)"
ROWS = "INSERT INTO lab.wide SELECT n, 0, repeat(md5(n::text), 125) FROM generate_series({}) n"
# The server caches a size for a second, and a view relies on what it has read for another.
STALE_SIZES_S = 2.1


@contextmanager
def capped(company: Company, server: str, further_mib: int) -> Iterator[None]:
    """The server aborts if it maps more than this beyond what it has."""
    process = company.processes[server]
    mapped_kib = int(Path(f"/proc/{process.pid}/status").read_text().split("VmData:")[1].split()[0])
    _, hard = resource.prlimit(process.pid, resource.RLIMIT_DATA)
    earlier = resource.prlimit(
        process.pid, resource.RLIMIT_DATA, ((mapped_kib << 10) + (further_mib << 20), hard)
    )
    peak = peak_memory_mib(process.pid)
    try:
        yield
        assert peak_memory_mib(process.pid) < peak + further_mib
    finally:
        assert process.poll() is None, f"{server} has ended"
        resource.prlimit(process.pid, resource.RLIMIT_DATA, earlier)


def test_a_join_stops_at_the_budget_of_its_team(company: Company) -> None:
    company.add_team("lab")
    company.sql("lab", TABLE)
    company.sql("lab", "CREATE TABLE lab.small (id int PRIMARY KEY)")
    company.sql("lab", "CREATE MATERIALIZED VIEW lab.size AS SELECT count(*) FROM lab.small")
    company.sql("lab", f"CREATE MATERIALIZED VIEW lab.early AS {PAIRS}")

    with capped(company, "sql", 768):
        company.sql("lab", ROWS.format("1, 1000"))
        wait("it stops", lambda: "budget" in str(company.view("lab.early")["error"]))
        assert "Join" in company.view("lab.early")["error"]
        assert company.view("lab.early")["stateBytes"] <= SMALL_BUDGET
        assert "budget" in company.attempt("admin", "doctor").stdout

        company.sql("lab", "INSERT INTO lab.small VALUES (1)")
        wait("the small view goes on", lambda: company.sql("lab", "TABLE lab.size") == [(1,)])
        company.sql("lab", "DROP MATERIALIZED VIEW lab.early DELETE TOPIC")

        with pytest.raises(psycopg.Error, match=rf"Group:lab .* budget of {SMALL_BUDGET} .*Join"):
            company.sql(
                "lab", f"CREATE MATERIALIZED VIEW lab.late WITH (partitions = 2) AS {PAIRS}"
            )
        company.sql("lab", "DROP MATERIALIZED VIEW lab.late DELETE TOPIC")

    # Each has a result of 12 MB, and needs more while it is built.
    def create(number: int) -> None:
        query = f"SELECT id, repeat(id::text || {number}, 3000) AS body FROM lab.wide"
        company.sql("lab", f"CREATE MATERIALIZED VIEW lab.part{number} AS {query}")

    create(0)
    with pytest.raises(psycopg.Error, match="budget"):
        for number in range(1, 5):
            create(number)
    company.sql("lab", "DROP SCHEMA lab CASCADE")


@pytest.fixture(scope="module")
def desk_team(company: Company) -> str:
    company.add_team("desk")
    return "desk"


@pytest.fixture
def desk(company: Company, desk_team: str) -> Iterator[Callable[[str], list]]:
    """Runs statements. Afterwards it deletes their views, because the tests share one budget."""
    views = set()

    def execute(statement: str) -> list:
        views.update(re.findall(r"MATERIALIZED VIEW (\S+)", statement))
        return company.sql(desk_team, statement)

    yield execute

    # A name can belong to both a running view and a dropped one.
    for name in sorted(views) * 2:
        with suppress(psycopg.errors.UndefinedTable):
            company.sql(desk_team, f"DROP MATERIALIZED VIEW {name} DELETE TOPIC")


def test_an_idle_view_counts_what_others_have_added(company: Company, desk: Callable) -> None:
    for name in ["desk.idle", "desk.busy"]:
        desk(f"CREATE TABLE {name}_ids (id int PRIMARY KEY)")
        query = f"SELECT id, repeat(id::text, {TINY_BUDGET // 1200}) FROM {name}_ids"
        desk(f"CREATE MATERIALIZED VIEW {name} AS {query}")
    time.sleep(STALE_SIZES_S)

    # Each result takes more than half of the budget.
    desk("INSERT INTO desk.busy_ids SELECT generate_series(100, 349)")
    desk("FLUSH desk.busy")
    time.sleep(STALE_SIZES_S)

    desk("INSERT INTO desk.idle_ids SELECT generate_series(100, 349)")
    wait("it stops", lambda: "budget" in str(company.view("desk.idle")["error"]))


def test_a_dropped_view_counts_until_it_is_deleted(company: Company, desk: Callable) -> None:
    desk("CREATE TABLE desk.ids (id int PRIMARY KEY)")
    desk("INSERT INTO desk.ids SELECT generate_series(100, 199)")
    query = f"SELECT id, repeat(id::text, {TINY_BUDGET // 1200}) FROM desk.ids"
    with pytest.raises(psycopg.Error, match="of a dropped view") as refusal:
        for number in range(5):
            desk(f"CREATE MATERIALIZED VIEW desk.v{number} WITH (family = false) AS {query}")
            desk(f"DROP MATERIALIZED VIEW desk.v{number}")
            # Sizes are cached for a second, within which views can exceed the budget together.
            time.sleep(1.1)

    advice = str(refusal.value).split("`")[1]
    with pytest.raises(psycopg.errors.UndefinedTable):
        company.sql("pay", advice)
    before = set(company.command("topic list --internal -o name").split())
    desk(advice)

    def state_is_gone() -> bool:
        gone = before - set(company.command("topic list --internal -o name").split())
        return all(part in str(gone) for part in ("desk-v", "changelog", "results"))

    wait("its topics are deleted", state_is_gone)
    wait("the last view goes on", lambda: not company.view(f"desk.v{number}")["error"])
    assert len(desk(f"TABLE desk.v{number}")) == 100
    for name in {f"desk.v{it}" for it in range(number + 1)} - set(advice.split()):
        desk(f"DROP MATERIALIZED VIEW {name} DELETE TOPIC")


def test_no_advice_drops_the_heir_of_a_name(company: Company, desk: Callable) -> None:
    def add_rows(first: int, last: int) -> None:
        desk(f"INSERT INTO desk.keys SELECT generate_series({first}, {last})")

    desk("CREATE TABLE desk.keys (id int PRIMARY KEY)")
    query = f"SELECT id, repeat(id::text, {TINY_BUDGET // 1200}) FROM desk.keys"
    desk(f"CREATE MATERIALIZED VIEW desk.blue AS {query}")
    add_rows(100, 299)
    desk("FLUSH desk.blue")
    desk("DROP MATERIALIZED VIEW desk.blue")
    desk(f"CREATE MATERIALIZED VIEW desk.green AS {query} WHERE id >= 300")
    desk("ALTER MATERIALIZED VIEW desk.green RENAME TO blue")

    # The size of the dropped view must not come from the cache.
    time.sleep(STALE_SIZES_S)
    add_rows(300, 549)
    wait("it stops", lambda: "renaming the present desk.blue" in str(company.view("desk.blue")))
    desk("ALTER MATERIALIZED VIEW desk.blue RENAME TO green")
    desk("DROP MATERIALIZED VIEW desk.blue DELETE TOPIC")
    wait("it goes on", lambda: len(desk("TABLE desk.green")) == 250)
    desk("DROP MATERIALIZED VIEW desk.green DELETE TOPIC")


def test_late_rows_count_while_they_are_kept(
    company: Company, desk: Callable, dice: random.Random
) -> None:
    def send(day: int, rows: int) -> None:
        bodies = [
            base64.b85encode(dice.randbytes(TINY_BUDGET // 125)).decode() for _ in range(rows)
        ]
        lines = [json.dumps({"seen": f"2024-05-0{day} 09:00:00", "body": it}) for it in bodies]
        company.command("produce desk-visits", "\n".join(lines))

    company.command("topic create desk-visits")
    watermark = "WATERMARK FOR seen AS seen - INTERVAL '5 seconds'"
    desk(f"CREATE SOURCE desk.visits (seen timestamp, {watermark}) FROM KAFKA")
    windows = "TUMBLE(desk.visits, seen, INTERVAL '1 day') GROUP BY window_start"
    desk(f"CREATE MATERIALIZED VIEW desk.days AS SELECT count(*) FROM {windows}")
    for day, rows in [(2, 1), (1, 60)]:
        send(day, rows)
        desk("FLUSH desk.days")

    send(1, 60)
    send(2, 1)
    wait("it stops", lambda: "bytes of late rows" in str(company.view("desk.days")["error"]))
    kept = len(desk("SHOW LATE ROWS FROM desk.days"))
    assert 60 <= kept < 100

    (topic,) = {
        it["object"] for it in company.who("desk-visits", "--all") if "-late-" in it["object"]
    }
    company.command(f"topic empty {topic} --yes")
    wait("it goes on", lambda: desk("TABLE desk.days") == [(2,)])
    assert len(desk("SHOW LATE ROWS FROM desk.days")) == 120 - kept

    # A rebuild keeps them, so this would fit only if they were forgotten.
    company.command("topic empty desk-visits --yes")
    replace = "CREATE OR REPLACE MATERIALIZED VIEW desk.days WITH (history = 'discard')"
    desk(f"{replace} AS SELECT max(seen) FROM {windows}")
    send(2, 1)
    desk("FLUSH desk.days")
    # The sizes from before the rebuild must not come from the cache.
    time.sleep(STALE_SIZES_S)
    send(1, 90)
    wait("it stops again", lambda: "late rows" in str(company.view("desk.days")["error"]))
    desk("DROP MATERIALIZED VIEW desk.days DELETE TOPIC")


def test_a_view_leaves_free_space_on_the_disk(start_dev: Callable[..., Dev]) -> None:
    dev = start_dev(f"mainstem.sql.state.min.free.bytes={shutil.disk_usage('.').total << 10}")
    for statement in ["CREATE SCHEMA lab", TABLE, ROWS.format("1, 1000")]:
        dev.query(statement)
    with pytest.raises(psycopg.Error, match=r"the disk of `state\.dir` has only"):
        dev.query(f"CREATE MATERIALIZED VIEW lab.pairs AS {PAIRS}")


def upload(company: Company, part: str, pieces: Iterable[str]) -> tuple[int, str]:
    data = io.BytesIO()
    with (
        zipfile.ZipFile(data, "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive,
        archive.open(part, "w") as file,
    ):
        for piece in pieces:
            file.write(piece.encode())

    content = data.getvalue()
    _, text = company.http(
        "pay", "console", "/api/uploads", {"name": "a.xlsx", "size": len(content)}
    )
    path = f"/api/uploads/{json.loads(text)['id']}"
    for offset in range(0, len(content), 1 << 20):
        assert (
            company.http("pay", "console", f"{path}?offset={offset}", content[offset:][: 1 << 20])[
                0
            ]
            == 200
        )
    return company.http("pay", "console", f"{path}/load", {"options": [], "isDryRun": True})


@pytest.mark.parametrize(
    ("part", "start", "piece"),
    [
        ("xl/sharedStrings.xml", "<sst>", "<si><t>{}</t></si>"),
        ("xl/worksheets/sheet1.xml", "<worksheet><sheetData><row><c><is>", "<r><t>{}</t></r>"),
    ],
    ids=["texts", "cell"],
)
def test_a_workbook_is_refused_by_its_unpacked_size(
    company: Company, part: str, start: str, piece: str
) -> None:
    with capped(company, "console", 256):
        status, text = upload(company, part, [start] + [piece.format("x" * 30_000)] * 20_000)
    assert status == 400 and "when it is unpacked" in text, text


def test_an_upload_needs_a_right_to_write(company: Company) -> None:
    company.add_user("guest", "grant guest viewer --prefix pay-")
    company.add_user("founder", "grant founder owner --prefix empty-")
    for user, status in [("guest", 403), ("founder", 200)]:
        assert (
            company.http(user, "console", "/api/uploads", {"name": "a.csv", "size": 1})[0] == status
        )
