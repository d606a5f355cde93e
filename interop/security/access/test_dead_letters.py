"""A dead letter queue gets no record while it has a reader who may not read that record's topic."""

import json
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from company import Company
from secured import BINARY, FOLDER, wait

from suitekit.processes import run

REFUSAL = "has readers who may not read"


@contextmanager
def acl(company: Company, permission: str, rest: str) -> Iterator[None]:
    company.command(f"acl {permission} {rest}")
    try:
        yield
    finally:
        company.command(f"acl delete {rest} {'--deny' if permission == 'deny' else ''}")


@contextmanager
def failing(company: Company, name: str, settings: dict[str, str]) -> Iterator[None]:
    """Runs a connector of which each record becomes a dead letter in `NAME-dead`."""
    common = {
        "connector.class": "FileStreamSink",
        "file": f"{FOLDER}/targets/{name}",
        "value.converter": "org.apache.kafka.connect.converters.IntegerConverter",
        "errors.tolerance": "all",
        "errors.deadletterqueue.topic.name": f"{name}-dead",
    }
    company.create_connector("pay", name, common | settings)
    try:
        yield
    finally:
        company.http("pay", "sql", "/ksql", {"ksql": f"DROP CONNECTOR `{name}`;"})


def is_refused(company: Company, name: str) -> bool:
    return REFUSAL in company.http("pay", "connect", f"/connectors/{name}/status")[1]


def letters(company: Company, name: str) -> list[str]:
    return company.command(f"consume {name}-dead -e").split()


def copies_for(company: Company, user: str, topic: str) -> list[str]:
    return [it["object"] for it in company.who(topic) if it["principal"] == f"User:{user}"]


def create_query(company: Company, name: str, queue: str | None) -> tuple[int, str]:
    source = f"(id INT) WITH (kafka_topic='pay-{name}', partitions=1, format='JSON')"
    company.sql("pay", f"CREATE STREAM IF NOT EXISTS pay.{name} {source}")
    settings = {"errors.dead.letter.queue.topic.name": queue} if queue else {}
    body = {
        "ksql": f"CREATE STREAM pay.{name}_sound AS SELECT * FROM pay.{name} EMIT CHANGES;",
        "streamsProperties": {"auto.offset.reset": "earliest"} | settings,
    }
    return company.http("pay", "sql", "/ksql", body)


@pytest.fixture(scope="module", autouse=True)
def members(company: Company) -> None:
    company.add_user("trainee", "join pay trainee")
    company.add_person("clerk")
    company.set_member("clerk", "pay", True)


@pytest.mark.parametrize(
    ("permission", "reader", "resource"),
    [
        ("allow", "support", "pay-new-dead"),
        ("allow", "support", "pay-new-dead --host 127.0.0.9"),
        ("deny", "trainee", "pay-new"),
        ("deny", "clerk", "pay-new"),
        ("deny", "Group:guests", "pay-new"),
    ],
)
def test_new_work_is_refused(company: Company, permission: str, reader: str, resource: str) -> None:
    with acl(company, permission, f"{reader} read --topic {resource}"):
        with (
            pytest.raises(AssertionError, match=f"{REFUSAL} `pay-new`.*{reader}"),
            failing(company, "pay-new", {"topics": "pay-new"}),
        ):
            pass
        status, text = create_query(company, "new", "pay-new-dead")
        assert status == 400 and REFUSAL in text, text

        # This is what the refusal advises.
        with (
            acl(company, "deny", f"{reader} read --topic pay-new-dead"),
            failing(company, "pay-new", {"topics": "pay-new"}),
        ):
            pass


def test_a_later_acl_stops_a_sink_and_a_query(company: Company) -> None:
    def query_is_refused() -> bool:
        return REFUSAL in company.http("pay", "sql", "/ksql", {"ksql": f"EXPLAIN `{query}`;"})[1]

    def both_have(*records: str) -> bool:
        return letters(company, "pay-slips") == letters(company, "pay-slips-sql") == list(records)

    status, text = create_query(company, "slips", "pay-slips-sql-dead")
    assert status == 200, text
    query = json.loads(text)[0]["commandStatus"]["queryId"]
    with failing(company, "pay-slips", {"topics": "pay-slips"}):
        company.command("produce pay-slips first")
        wait("there are dead letters", lambda: both_have("first"))

        with acl(company, "allow", "support read --topic pay-slips-*"):
            wait("both stop", lambda: is_refused(company, "pay-slips") and query_is_refused())
            company.command("produce pay-slips second")
            report = company.attempt("admin", "doctor").stdout
            assert "pay-slips" in report and query in report and REFUSAL in report
            queues = ["pay-slips-dead", "pay-slips-sql-dead"]
            assert copies_for(company, "support", "pay-slips") == queues
            assert both_have("first")

        wait("both go on by themselves", lambda: both_have("first", "second"))
    company.sql("pay", "DROP STREAM pay.slips_sound")


ROUTING = {
    "topic": "unrouted",
    "transforms": "cast,route",
    "transforms.cast.type": "org.apache.kafka.connect.transforms.Cast$Value",
    "transforms.cast.spec": "int32",
    "transforms.route.type": "org.apache.kafka.connect.transforms.RegexRouter",
    "transforms.route.regex": ".+",
    "transforms.route.replacement": "pay-routed",
}


@pytest.mark.parametrize(
    ("name", "settings"),
    [
        ("pay-matched", {"topics.regex": "pay-match.d"}),
        ("pay-lines", {"connector.class": "FileStreamSource", "topic": "pay-lines"}),
        ("pay-routed", {"connector.class": "FileStreamSource"} | ROUTING),
    ],
)
def test_a_record_names_its_topic(company: Company, name: str, settings: dict[str, str]) -> None:
    company.command(f"topic create {name}")
    company.command(f"produce {name} private")
    (FOLDER / "targets" / name).write_text("private\n")

    opening = f"support read --topic {name}-dead"
    with acl(company, "allow", opening), failing(company, name, settings):
        wait("it stops", lambda: is_refused(company, name))
        assert letters(company, name) == []
        assert copies_for(company, "support", name) == [f"{name}-dead"]

        with acl(company, "allow", f"support read --topic {name}"):
            company.http("pay", "connect", f"/connectors/{name}/tasks/0/restart", b"{}")
            wait("nothing was skipped", lambda: letters(company, name) == ["private"])


def test_a_query_cannot_turn_the_rule_off(company: Company) -> None:
    settings = {"mainstem.sql.protect.dead.letters": "false"}
    body = {"ksql": "SHOW STREAMS;", "streamsProperties": settings}
    assert "always on" in company.http("pay", "sql", "/ksql", body)[1]


def test_the_readers_of_a_share_groups_queue_are_listed(company: Company) -> None:
    queue = "errors.deadletterqueue"
    company.command("topic create pay-jobs")
    company.command("produce pay-jobs private")
    company.command(f"topic create dlq.jobs-dead --config {queue}.group.enable=true")
    company.command(
        f"config set group pay-workers {queue}.topic.name=dlq.jobs-dead "
        f"{queue}.copy.record.enable=true share.auto.offset.reset=earliest"
    )
    consumer = (
        f"kafka-console-share-consumer --bootstrap-server {company.bootstrap} --topic pay-jobs "
        "--command-config secure/admin.properties --group pay-workers --reject --max-messages 1"
    )
    run(BINARY, *consumer.split())
    wait("there is a dead letter", lambda: letters(company, "dlq.jobs") == ["private"])

    with acl(company, "allow", "support read --topic dlq.jobs-dead"):
        assert copies_for(company, "support", "pay-jobs") == ["dlq.jobs-dead"]
        assert copies_for(company, "support", "pay-wages") == []


def test_the_queue_of_a_whole_server_counts(company: Company) -> None:
    with (
        acl(company, "allow", "support read --topic common"),
        company.sql_with({"ksql.streams.errors.dead.letter.queue.topic.name": "common"}),
    ):
        status, text = create_query(company, "any", None)
        assert status == 400 and f"`common` {REFUSAL}" in text, text
