"""What a team can build on a grant, and the grants that new relations get."""

import json
from pathlib import Path

import psycopg
import pytest
from company import MARK, Company
from entrances import create_sink, delivered
from psycopg.errors import FeatureNotSupported, InsufficientPrivilege
from secured import FOLDER, wait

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
    change(f"INSERT INTO {table} VALUES ('brief')")
    change(f"DELETE FROM {table} WHERE name IN ('brief', 'meanwhile')")
    change(f"GRANT SELECT ON {granted} TO {TEAM}")
    wait("the database is equal", lambda: "meanwhile" not in delivered(database))
    wait("the files stop", lambda: "empty the target" in str(company.sql("tax", "SHOW SINKS")))
    company.sql("tax", f"REFRESH SINK {files}")
    assert "kept" in delivered(database) and "brief" not in str(events(folder))

    company.sql("tax", f"DROP SINK {files}; DROP SINK {database}")
    company.sql("bank", f"DROP TABLE {table} CASCADE")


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
