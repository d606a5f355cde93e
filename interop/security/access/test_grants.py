"""What GRANT and REVOKE do, and what the catalog says about it."""

import json
from pathlib import Path

import psycopg
import pytest
from company import MARK, Company
from entrances import create_sink, delivered
from psycopg.errors import InsufficientPrivilege
from secured import wait

from suitekit.processes import run


@pytest.fixture(scope="module", autouse=True)
def others(company: Company) -> None:
    company.add_team("shop")
    company.add_user("viewer", "grant viewer viewer --prefix pay-")


def grant(company: Company, view: str, roles: str) -> None:
    company.sql("pay", f"CREATE VIEW {view} AS TABLE pay.wages; GRANT SELECT ON {view} TO {roles}")


def test_revoke_says_what_it_leaves(company: Company) -> None:
    company.add_person("PClerk")
    grant(company, "pay.lent", '"Group:shop", "PClerk"')

    warnings = company.warnings("pay", "REVOKE SELECT ON pay.lent FROM shop")
    assert "nothing was revoked" in warnings
    assert 'still reads pay.lent, through the grant of pay.lent to "Group:shop"' in warnings
    assert "no user typo" in company.warnings("pay", "GRANT SELECT ON pay.lent TO typo")

    assert company.reads("PClerk", "pay.lent")
    assert company.warnings("pay", "REVOKE SELECT ON pay.lent FROM PClerk") == ""
    assert not company.reads("PClerk", "pay.lent")
    assert "`User:PClerk`" in company.attempt("admin", "acl deny pclerk read --topic x").stderr


def test_one_statement_covers_all_tables_of_a_schema(company: Company) -> None:
    everything = "SELECT ON ALL TABLES IN SCHEMA cellar"
    company.add_team("cellar")
    assert "nothing has changed" in company.warnings("cellar", f"GRANT {everything} TO shop")
    company.sql("cellar", "CREATE TABLE cellar.stock (note text)")
    company.sql("cellar", f"INSERT INTO cellar.stock VALUES ('{MARK}')")
    company.sql("cellar", "CREATE VIEW cellar.shown AS TABLE cellar.stock")
    with pytest.raises(InsufficientPrivilege):
        company.sql("shop", f"GRANT {everything} TO shop")

    company.sql("cellar", f"GRANT {everything} TO shop")
    assert company.reads("shop", "cellar.stock") and company.reads("shop", "cellar.shown")
    assert company.warnings("cellar", f"REVOKE {everything} FROM shop") == ""
    assert not company.reads("shop", "cellar.stock") and not company.reads("shop", "cellar.shown")


def test_a_viewer_cannot_publish_or_hide_a_topic(company: Company) -> None:
    company.sql("viewer", "CREATE VIEW public.shared AS TABLE pay.wages")
    with pytest.raises(InsufficientPrivilege, match="Alter on the topic `pay-wages`"):
        company.sql("viewer", "GRANT SELECT ON shared TO PUBLIC")

    company.command("topic create pay-drafts")
    stream = "CREATE STREAM `pay-wages` (id INT) WITH (kafka_topic='pay-drafts', format='JSON');"
    assert company.http("viewer", "sql", "/ksql", {"ksql": stream})[0] == 403


def test_an_administrator_closes_public(company: Company) -> None:
    revoke = "REVOKE CREATE ON SCHEMA public FROM PUBLIC"
    with pytest.raises(InsufficientPrivilege):
        company.sql("viewer", revoke)

    company.sql("admin", revoke)
    for statement in [
        "CREATE VIEW public.more AS TABLE pay.wages",
        "CREATE STREAM more (note STRING) WITH (kafka_topic='pay-wages', format='JSON')",
    ]:
        with pytest.raises(psycopg.Error, match="permission denied for schema public"):
            company.sql("viewer", statement)

    company.sql("admin", "GRANT CREATE ON SCHEMA public TO PUBLIC")
    company.sql("viewer", "CREATE VIEW public.more AS TABLE pay.wages")


def test_psql_and_the_console_list_the_readers(company: Company) -> None:
    company.add_user("barred", "deny barred read --topic pay-wages")
    grant(company, "pay.listed", '"Group:shop", barred')

    privileges = run("psql", company.address("admin"), "-XAtc", r"\dp pay.listed")
    assert '"Group:shop"=r/"Group:pay"' in privileges
    assert "viewer=r/acl" in privileges
    assert "barred" not in privileges
    assert "viewer" not in run("psql", company.address("shop"), "-XAtc", r"\dp pay.listed")
    assert "|Group:pay" in run("psql", company.address("admin"), "-XAtc", r"\dv pay.listed")
    assert "|Group:shop" in run("psql", company.address("admin"), "-XAtc", r"\dn shop")

    path = "/api/acls/readers?topic=pay-wages"
    assert json.loads(company.http("admin", "console", path)[1])["readers"] == company.who(
        "pay-wages"
    )
    assert company.http("shop", "console", path)[0] == 403
    assert company.http("shop", "sql", "/grants")[0] == 403


@pytest.mark.parametrize("command", ["acl who pay-wages", "load advised.csv --stream"])
def test_the_advice_of_a_refusal_is_enough(company: Company, command: str) -> None:
    user = f"new-{command.split()[0]}"
    company.add_user(user)
    Path("advised.csv").write_text("id\n1\n")
    advice = company.attempt(user, command).stderr.split("`mainstem ")[1].split("`")[0]
    assert "alter" not in advice

    company.command(advice.replace("USER", user))
    wait("it works", lambda: company.attempt(user, command).returncode == 0)


def test_a_load_into_the_teams_prefix_is_no_denial(company: Company) -> None:
    Path("shop-towns.csv").write_text("id\n1\n")
    done = company.attempt("shop", "load shop-towns.csv --stream")
    assert done.returncode == 0, done.stderr

    # Entries are in order, so this one comes after all of the load.
    assert not company.consumes("shop", "foreign-towns")
    search = "audit towns --event denial --user shop"
    wait("it is recorded", lambda: "foreign-towns" in company.command(search))
    assert "shop_towns" not in company.command(search)


def test_the_list_of_a_mistyped_topic_says_so(company: Company) -> None:
    assert "does not exist" in company.attempt("admin", "acl who pay-wagez").stderr


def test_a_sink_follows_its_grant(company: Company) -> None:
    company.sql("pay", "CREATE TABLE pay.rates (note text PRIMARY KEY)")
    company.sql("pay", f"INSERT INTO pay.rates VALUES ('{MARK}')")
    company.sql("pay", 'GRANT SELECT ON pay.rates TO "Group:shop"')
    create_sink(company, "shop", "shop.rates", "pay.rates")
    wait("the rows arrive", lambda: MARK in delivered("shop.rates"))
    assert "the sink shop.rates" in company.attempt("admin", "acl who pay-rates").stderr

    company.sql("pay", 'REVOKE SELECT ON pay.rates FROM "Group:shop"')
    wait("it stops", lambda: "lacks the right" in str(company.sql("shop", "SHOW SINKS")))
    company.sql("pay", "INSERT INTO pay.rates VALUES ('later')")
    with pytest.raises(psycopg.Error, match="lacks the right"):
        company.sql("shop", "REFRESH SINK shop.rates")
    assert "later" not in delivered("shop.rates")
    company.sql("shop", "DROP SINK shop.rates")


def test_a_prefix_with_a_dot_has_a_schema(company: Company) -> None:
    company.add_team("crm", ".")
    Path("leads.csv").write_text(f"id,note\n1,{MARK}\n")
    done = company.attempt("crm", "load leads.csv --table --schema crm")
    assert done.returncode == 0, done.stderr
    assert company.consumes("crm", "crm.leads")

    company.sql("crm", "CREATE MATERIALIZED VIEW crm.notes AS SELECT note FROM crm.leads")
    assert company.view("crm.notes")["owner"] == "Group:crm"
    create_sink(company, "crm", "crm.copy", "crm.notes")
    wait("the rows arrive", lambda: MARK in delivered("crm.copy"))
    company.sql("crm", "DROP SCHEMA crm CASCADE")
