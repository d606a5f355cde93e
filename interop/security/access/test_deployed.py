"""A team plans, applies and exports a file with its own rights."""

import json

import pytest
from company import MARK, REFUSALS, Company
from secured import FOLDER

GRANT = "GRANT SELECT ON depot.report TO auditor;"
FILE = f"""
CREATE SCHEMA depot;
CREATE TABLE depot.items (id int PRIMARY KEY, note text);
CREATE VIEW depot.notes AS SELECT note AS label FROM depot.items;
CREATE MATERIALIZED VIEW depot.report AS SELECT label AS line FROM depot.notes;
{GRANT}
"""


class RefusedError(Exception):
    """The server has not taken a request."""


def post(company: Company, user: str, verb: str, **body: object) -> dict:
    status, text = company.http(user, "sql", f"/deployments/{verb}", body)
    if status != 200:
        raise RefusedError(text)
    return json.loads(text)


def export(company: Company, user: str) -> str:
    # Only a request with a body is a POST.
    return post(company, user, "export", name="all")["script"]


def apply(company: Company, user: str, script: str, name: str = "depot") -> list[str]:
    report = post(company, user, "apply", name=name, script=script, prune=True)
    return [f"{it['action']} {it['object']}" for it in report["changes"]]


@pytest.fixture(scope="module", autouse=True)
def depot(company: Company) -> None:
    company.add_team("depot")
    company.add_user("auditor")
    apply(company, "depot", FILE)
    company.sql("depot", f"INSERT INTO depot.items VALUES (1, '{MARK}'); FLUSH depot.report")


@pytest.mark.parametrize("verb", ["plan", "apply"])
@pytest.mark.parametrize(
    "script",
    [
        "CREATE MATERIALIZED VIEW depot.taken AS TABLE pay.wages;",
        "CREATE TABLE pay.wages (id int PRIMARY KEY, note text, more int);",
        "CREATE TABLE pay.planted (id int);",
        "GRANT SELECT ON pay.wages TO depot;",
        "CREATE SOURCE depot.planted (id int) FROM KAFKA (topic = 'pay-planted');",
        "CREATE STREAM s (id INT) WITH (KAFKA_TOPIC='pay-planted', PARTITIONS=1, FORMAT='JSON');",
    ],
)
def test_a_file_has_only_its_users_rights(company: Company, verb: str, script: str) -> None:
    with pytest.raises(
        RefusedError, match=r"needs the right|does not exist|permission denied|already exists"
    ):
        post(company, "depot", verb, name="other", script=script)


def test_a_reader_cannot_create_a_topic(company: Company) -> None:
    company.add_user("onlooker", "grant onlooker viewer --prefix depot-")
    with pytest.raises(RefusedError, match="Create"):
        apply(company, "onlooker", "CREATE SOURCE s (n int) FROM KAFKA (topic = 'depot-new');", "s")


def test_an_export_has_only_the_teams_objects(company: Company) -> None:
    company.sql("pay", "CREATE VIEW pay.ids AS SELECT id FROM pay.wages")
    company.sql("pay", "GRANT SELECT ON pay.ids TO depot")

    script = export(company, "depot")
    assert post(company, "depot", "plan", name="copy", script=script)["changes"] == []
    assert GRANT in script and "pay" not in script
    assert "pay.ids" in export(company, "admin")
    with pytest.raises(REFUSALS):
        company.sql("depot", "SHOW CREATE pay.wages")


def test_a_reader_that_is_created_again_keeps_its_owner(company: Company) -> None:
    assert apply(company, "admin", FILE.replace("label", "title"))
    assert 'OWNER TO "Group:depot"' in str(company.sql("depot", "SHOW CREATE depot.report"))
    assert apply(company, "depot", FILE)
    assert company.reads("auditor", "depot.report")


def test_an_edited_sink_keeps_its_owner(company: Company) -> None:
    url = f"sqlite:{FOLDER}/targets/first-depot.db"
    sink = f"CREATE SINK depot.copy FROM depot.items INTO JDBC (url = '{url}');"
    apply(company, "depot", sink, "sink")

    edited = sink.replace("first-depot", "second-depot")
    assert apply(company, "admin", edited, "sink") == ["rebuild sink depot.copy"]
    assert apply(company, "depot", edited, "sink") == []
    assert apply(company, "depot", sink, "sink") == ["rebuild sink depot.copy"]
    company.sql("depot", "CHECK SINK depot.copy")
    assert apply(company, "depot", "", "sink") == ["drop sink depot.copy"]


def test_a_strangers_file_does_not_prevent_pruning(company: Company) -> None:
    spare = "CREATE VIEW depot.spare AS SELECT 1;"
    apply(company, "depot", f"{spare} GRANT SELECT ON depot.spare TO auditor;", "spare")

    with pytest.raises(RefusedError, match="must be owner of view"):
        apply(company, "auditor", spare, "borrowed")
    with pytest.raises(RefusedError, match="must be owner of deployment"):
        apply(company, "auditor", "", "spare")
    assert "drop view depot.spare" in apply(company, "depot", "", "spare")


def test_a_file_has_default_privileges(company: Company) -> None:
    line = "ALTER DEFAULT PRIVILEGES IN SCHEMA depot GRANT SELECT ON TABLES TO auditor;"
    assert len(apply(company, "depot", line, "defaults")) == 1
    assert apply(company, "depot", line, "defaults") == []
    assert export(company, "depot").strip().endswith(line)

    apply(company, "depot", "", "defaults")
    assert line not in export(company, "depot")
