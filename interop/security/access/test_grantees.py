"""What a team can build on a grant, and the grants that new relations get."""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import psycopg
import pytest
from company import MARK, Company
from entrances import create_sink, delivered, subscribe
from psycopg.errors import FeatureNotSupported, InsufficientPrivilege
from secured import FOLDER, wait

from suitekit.servers import start_postgres

TEAM = '"Group:tax"'


@pytest.fixture(scope="module", autouse=True)
def teams(company: Company) -> None:
    company.add_team("tax")
    company.add_team("bank")


def events(folder: Path) -> set[tuple[str, str]]:
    lines = [line for it in folder.glob("*/*/*.json") for line in it.read_text().splitlines()]
    return {(it["_op"], it["name"]) for it in map(json.loads, lines)}


@pytest.mark.parametrize("kind", ["table", "view"])
def test_a_sink_learns_no_row_from_before_its_grant(company: Company, kind: str) -> None:
    def change(statement: str) -> None:
        company.sql("bank", statement)
        company.sql("bank", f"FLUSH {table}_view")

    table = f"bank.for_{kind}"
    granted = table if kind == "table" else f"{table}_view"
    company.sql("bank", f"CREATE TABLE {table} (name text PRIMARY KEY)")
    change(f"CREATE MATERIALIZED VIEW {table}_view AS TABLE {table}")
    change(f"INSERT INTO {table} VALUES ('early'), ('later'), ('meanwhile'), ('kept')")
    change(f"DELETE FROM {table} WHERE name = 'early'")
    change(f"GRANT SELECT ON {granted} TO {TEAM}")

    folder = FOLDER / f"targets/events-{kind}"
    files, database = f"tax.files_{kind}", f"tax.database_{kind}"
    target = f"FILES (url = '{folder}', format = 'json', interval_ms = 0)"
    company.sql("tax", f"CREATE SINK {files} FROM {granted} INTO {target}")
    create_sink(company, "tax", database, granted)
    wait("the rows arrive", lambda: events(folder) and "kept" in delivered(database))

    # A second copy is merged into the first, so it has deletions.
    change(f"DELETE FROM {table} WHERE name = 'later'")
    company.sql("tax", f"REFRESH SINK {files}")
    assert {name for verb, name in events(folder) if verb == "delete"} == {"later"}
    assert "early" not in str(events(folder))
    assert "before the grant" in str(company.sql("tax", f"SHOW SINK {files}"))

    # After a time without the grant, a target is filled anew or says that it is outdated.
    change(f"REVOKE SELECT ON {granted} FROM {TEAM}")
    wait("both stop", lambda: str(company.sql("tax", "SHOW SINKS")).count("lacks the right") == 2)
    # This reason is then in the workers' topic, where the next one must replace it.
    wait("all know", lambda: str(company.sql("tax", "SHOW SINKS")).count("for a repair") == 2)
    change(f"INSERT INTO {table} VALUES ('brief')")
    change(f"DELETE FROM {table} WHERE name IN ('brief', 'meanwhile')")
    change(f"GRANT SELECT ON {granted} TO {TEAM}")
    wait("the database is equal", lambda: "meanwhile" not in delivered(database))
    wait("the files stop", lambda: "empty the target" in str(company.sql("tax", "SHOW SINKS")))
    company.sql("tax", f"REFRESH SINK {files}")
    assert "kept" in delivered(database) and "brief" not in str(events(folder))

    company.sql("tax", f"DROP SINK {files}; DROP SINK {database}")
    company.sql("bank", f"DROP TABLE {table} CASCADE")


@pytest.fixture
def pager() -> Iterator[tuple[str, list[str]]]:
    """The address of a service, and the names in the alerts that it has got."""
    names = []

    class Alerts(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            names.append(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["name"])
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Alerts) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}", names
        server.shutdown()


def test_no_alert_is_from_before_its_grant(company: Company, pager: tuple[str, list[str]]) -> None:
    def change(statement: str) -> None:
        company.sql("bank", statement)
        company.sql("bank", "FLUSH bank.alarms")

    def come_and_go(name: str) -> None:
        change(f"INSERT INTO bank.cases VALUES ('{name}')")
        change(f"DELETE FROM bank.cases WHERE name = '{name}'")

    def status() -> str:
        return str(company.sql("tax", "SHOW SINKS"))

    url, alerts = pager
    company.sql("bank", "CREATE TABLE bank.cases (name text PRIMARY KEY)")
    change("CREATE MATERIALIZED VIEW bank.alarms AS TABLE bank.cases")
    change("INSERT INTO bank.cases VALUES ('kept')")
    come_and_go("early")
    change(f"GRANT SELECT ON bank.alarms TO {TEAM}")

    target = f"HTTP (url = '{url}', send = 'new_rows')"
    company.sql("tax", f"CREATE SINK tax.pager FROM bank.alarms INTO {target}")
    wait("the present row arrives", lambda: alerts == ["kept"])
    come_and_go("later")
    wait("a new row arrives", lambda: alerts == ["kept", "later"])

    change(f"REVOKE SELECT ON bank.alarms FROM {TEAM}")
    wait("it stops", lambda: "lacks the right" in status())
    come_and_go("brief")
    change("INSERT INTO bank.cases VALUES ('meanwhile')")
    change(f"GRANT SELECT ON bank.alarms TO {TEAM}")
    wait("it reports the gap", lambda: "no longer known" in status())
    company.sql("tax", "REFRESH SINK tax.pager")
    wait("it goes on", lambda: set(alerts) == {"kept", "later", "meanwhile"})

    company.sql("tax", "DROP SINK tax.pager")
    company.sql("bank", "DROP TABLE bank.cases CASCADE")


def test_a_materialized_view_follows_its_grants(company: Company) -> None:
    def add(number: int) -> None:
        company.sql("bank", f"INSERT INTO bank.loans VALUES ({number})")
        company.command("produce bank-calls", f'{{"id": {number}}}\n')

    def counts() -> set[int]:
        return {company.sql("tax", f"TABLE tax.{it}")[0][0] for it in names}

    def have_stopped() -> bool:
        return all("lacks the right" in str(company.view(f"tax.{it}")["error"]) for it in names)

    names = ["loans", "calls", "kept"]
    right = "SELECT ON bank.loans, bank.calls, bank.kept"
    company.command("topic create bank-calls")
    for statement in [
        "CREATE TABLE bank.loans (id int PRIMARY KEY)",
        "CREATE SOURCE bank.calls (id int) FROM KAFKA",
        "CREATE SOURCE bank.narrow (other int) FROM KAFKA (topic = 'bank-calls')",
        "CREATE MATERIALIZED VIEW bank.kept AS TABLE bank.loans",
        "CREATE VIEW bank.few AS SELECT id FROM bank.loans WHERE id < 0",
        f"GRANT {right}, bank.narrow, bank.few TO {TEAM}",
    ]:
        company.sql("bank", statement)

    for it in names:
        company.sql("tax", f"CREATE MATERIALIZED VIEW tax.{it} AS SELECT count(id) FROM bank.{it}")
        assert company.view(f"tax.{it}")["owner"] == "Group:tax"
    add(1)
    wait("they follow", lambda: counts() == {1})
    readers = {(it["principal"], it["object"]) for it in company.who("bank-loans")}
    assert {("Group:tax", "tax-loans"), ("Group:tax", "tax-kept")} <= readers

    # The narrower grants on the same topics stay.
    company.sql("bank", f"REVOKE {right} FROM {TEAM}")
    wait("they stop", have_stopped)
    add(2)
    with pytest.raises(InsufficientPrivilege, match="grant a materialized one"):
        company.sql("tax", "CREATE MATERIALIZED VIEW tax.few AS TABLE bank.few")
    assert "tax.loans" in company.attempt("admin", "doctor").stdout
    assert counts() == {1}

    company.sql("bank", f"GRANT {right} TO {TEAM}")
    wait("they go on", lambda: counts() == {2})
    company.sql("bank", "DROP TABLE bank.loans CASCADE")
    company.sql("bank", "DROP SOURCE bank.calls CASCADE")


def test_a_family_follows_its_grant_and_tells_its_team(company: Company) -> None:
    def errors() -> list[str | None]:
        views = json.loads(company.http("tax", "sql", "/views")[1])["views"]
        return [it["error"] for it in views if it["name"] in members]

    members = ["tax.first", "tax.second"]
    company.sql("bank", "CREATE TABLE bank.cards (id int PRIMARY KEY, note text)")
    company.sql("bank", f"INSERT INTO bank.cards VALUES (1, '{MARK}'), (2, 'early')")
    company.sql("bank", "DELETE FROM bank.cards WHERE id = 2")
    company.sql("bank", f"GRANT SELECT ON bank.cards TO {TEAM}")
    for it in members:
        company.sql(
            "tax", f"CREATE MATERIALIZED VIEW {it} WITH (family = true) AS TABLE bank.cards"
        )
        assert subscribe(company, "tax", it)
    assert company.view("tax.first")["family"]["views"] == 2
    assert "early" not in company.command("consume tax-first -e")
    assert errors() == [None, None]

    company.sql("bank", f"REVOKE SELECT ON bank.cards FROM {TEAM}")
    wait("both stop", lambda: all("lacks the right" in str(it) for it in errors()))
    company.sql("bank", "INSERT INTO bank.cards VALUES (3, 'later')")
    assert len(errors()) == 2
    assert "lacks the right" in str(company.sql("tax", "SHOW MATERIALIZED VIEWS"))
    assert "out of date" in company.warnings("tax", "TABLE tax.first")
    assert "tax.first" not in company.http("pay", "sql", "/views")[1]
    assert len(company.sql("tax", "TABLE tax.first")) == 1
    company.sql("tax", "DROP MATERIALIZED VIEW tax.second DELETE TOPIC")

    company.sql("bank", f"GRANT SELECT ON bank.cards TO {TEAM}")
    wait("it goes on", lambda: len(company.sql("tax", "TABLE tax.first")) == 2)
    company.sql("bank", "DROP TABLE bank.cards CASCADE")


def test_late_rows_have_only_the_granted_columns(company: Company) -> None:
    def late_rows(user: str) -> str:
        return str(company.sql(user, "SHOW LATE ROWS FROM tax.days"))

    company.command("topic create bank-visits")
    watermark = "WATERMARK FOR seen AS seen - INTERVAL '5 seconds'"
    company.sql("bank", f"CREATE SOURCE bank.visits (seen timestamp, {watermark}) FROM KAFKA")
    company.sql("bank", f"GRANT SELECT ON bank.visits TO {TEAM}")
    days = "SELECT count(*) FROM bank.visits GROUP BY seen::date"
    company.sql("tax", f"CREATE MATERIALIZED VIEW tax.days AS {days}")
    company.sql("tax", "GRANT SELECT ON tax.days TO pay")
    for seen in ["2024-05-02 09:00:00", "2024-05-01 09:00:00", MARK]:
        company.command("produce bank-visits", json.dumps({"seen": seen, "pin": MARK}))
    company.sql("tax", "FLUSH tax.days")

    assert "2024-05-01" in late_rows("tax")
    assert MARK not in late_rows("tax") + company.warnings("tax", "TABLE tax.days")
    with pytest.raises(InsufficientPrivilege):
        late_rows("pay")

    company.sql("bank", f"REVOKE SELECT ON bank.visits FROM {TEAM}")
    with pytest.raises(InsufficientPrivilege):
        late_rows("tax")
    company.sql("bank", "DROP SOURCE bank.visits CASCADE")


def test_only_readers_of_the_sources_see_a_failing_group(company: Company) -> None:
    def error(user: str, name: str) -> str:
        with pytest.raises(psycopg.DataError) as of_query:
            company.sql(user, f"TABLE {name}")
        with pytest.raises(psycopg.DataError) as of_subscription:
            subscribe(company, user, name)
        details = company.sql(user, f"DESCRIBE {name} EXTENDED")
        return f"{of_query.value} {of_subscription.value} {details}"

    query = "SELECT 1 / sum(amount) AS ratio FROM bank.debts GROUP BY name"
    company.sql("bank", "CREATE TABLE bank.debts (name text, amount int)")
    company.sql("bank", f"GRANT SELECT ON bank.debts TO {TEAM}")
    company.sql("tax", f"CREATE MATERIALIZED VIEW tax.ratios AS {query}")
    company.sql("tax", 'GRANT SELECT ON tax.ratios TO "Group:pay"')
    company.sql("pay", "CREATE MATERIALIZED VIEW pay.ratios AS TABLE tax.ratios")
    company.sql("bank", f"INSERT INTO bank.debts VALUES ('{MARK}', 0)")
    wait("both fail", lambda: company.view("pay.ratios")["failingRows"])

    assert MARK not in error("pay", "tax.ratios") + error("pay", "pay.ratios")
    assert MARK in error("tax", "tax.ratios")
    company.sql("bank", "DROP TABLE bank.debts CASCADE")


def test_new_relations_get_the_default_grants(company: Company) -> None:
    def create(name: str, user: str = "mart") -> str:
        return company.warnings(user, f"CREATE VIEW mart.{name} AS TABLE mart.old")

    alter = "ALTER DEFAULT PRIVILEGES IN SCHEMA mart"
    company.add_team("mart")
    company.add_user("leaver")
    company.sql("mart", "CREATE TABLE mart.old (note text)")
    company.sql("mart", f"INSERT INTO mart.old VALUES ('{MARK}')")
    with pytest.raises(InsufficientPrivilege):
        company.sql("tax", f"{alter} GRANT SELECT ON TABLES TO tax")
    with pytest.raises(FeatureNotSupported, match="need IN SCHEMA"):
        company.sql("mart", "ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO tax")
    with pytest.raises(psycopg.Error, match="public has no owner"):
        company.sql("admin", "GRANT SELECT ON FUTURE TABLES IN SCHEMA public TO tax")
    with pytest.raises(psycopg.Error, match='only for its owner "Group:mart"'):
        company.sql("mart", f"{alter} FOR ROLE tax GRANT SELECT ON TABLES TO tax")

    company.sql("mart", f"{alter} GRANT SELECT ON TABLES TO {TEAM}, leaver")
    assert "leaver (future tables)" in str(company.sql("mart", "SHOW SCHEMAS"))
    company.sql("mart", "CREATE TABLE mart.new (note text)")
    company.sql("mart", f"INSERT INTO mart.new VALUES ('{MARK}')")
    assert company.reads("tax", "mart.new") and company.reads("leaver", "mart.new")
    assert not company.reads("tax", "mart.old")

    # Nobody lends the rights of another owner.
    assert "gets no default grants" in create("foreign_view", "admin")
    assert not company.reads("tax", "mart.foreign_view")

    company.command("user delete leaver")
    company.add_user("leaver")
    create("second")
    assert company.reads("tax", "mart.second") and not company.reads("leaver", "mart.second")

    company.sql("mart", f"{alter} REVOKE SELECT ON TABLES FROM {TEAM}")
    create("third")
    assert company.reads("tax", "mart.second") and not company.reads("tax", "mart.third")


def test_captured_tables_get_the_default_grants(company: Company) -> None:
    def add_table(name: str) -> None:
        origin.query(f"CREATE TABLE {name} (note text PRIMARY KEY)")
        origin.query(f"INSERT INTO {name} VALUES ('{MARK}')")

    def has_arrived() -> bool:
        try:
            return MARK in str(company.sql("erp", "TABLE erp.later"))
        except psycopg.Error:
            return False

    origin = start_postgres("--wal_level=logical")
    add_table("earlier")
    company.add_user("erp", "join erp erp", "grant Group:erp owner --prefix erp-")
    company.sql("erp", f"CREATE SOURCE erp FROM POSTGRES (url = '{origin.url}')")
    company.sql("erp", f"ALTER DEFAULT PRIVILEGES IN SCHEMA erp GRANT SELECT ON TABLES TO {TEAM}")

    add_table("later")
    wait("the new table arrives", has_arrived)
    assert company.reads("tax", "erp.later") and not company.reads("tax", "erp.earlier")
    assert not company.reads("pay", "erp.later")
    company.sql("tax", "CREATE MATERIALIZED VIEW tax.captured AS TABLE erp.later")
    assert company.reads("tax", "tax.captured")

    company.sql("erp", "DROP SOURCE erp CASCADE")
    origin.stop()


def test_the_list_of_relations_has_only_what_the_caller_may_see(company: Company) -> None:
    def listed(user: str) -> dict[str, list[str]]:
        relations = json.loads(company.http(user, "sql", "/relations?status=true")[1])["relations"]
        return {it["name"]: it["inputs"] for it in relations if "vault" in it["name"]}

    company.sql("bank", "CREATE TABLE bank.vault (id int PRIMARY KEY)")
    company.sql("bank", "CREATE MATERIALIZED VIEW bank.vaults AS SELECT count(*) FROM bank.vault")
    create_sink(company, "bank", "bank.vault_copy", "bank.vault")
    company.sql("bank", f"GRANT SELECT ON bank.vaults TO {TEAM}")

    assert listed("bank") == {
        "bank.vault": [],
        "bank.vault_copy": ["bank.vault"],
        "bank.vaults": ["bank.vault"],
    }
    assert listed("tax") == {"bank.vaults": []}
    assert listed("pay") == {}
    company.sql("bank", "DROP TABLE bank.vault CASCADE")
