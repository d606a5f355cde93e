"""What `DROP ... CASCADE` takes along is reported, and a sink waits for its input."""

import json
import sqlite3

import psycopg
import pytest
from doctor import about, findings
from subscriber import with_warnings

from suitekit.servers import folder
from suitekit.waiting import until_matches


class Project:
    """A staging view and a mart, which are replaced with the statements of dbt."""

    def __init__(self, dev, name):
        self.dev, self.name, self.file = dev, name, folder() / "target.db"
        self.staged = f"SELECT id, city, amount FROM {name}.sales"
        self.mart = f"SELECT city, sum(amount) AS total FROM {name}.staged GROUP BY city"
        self.run(
            "CREATE SCHEMA @",
            "CREATE TABLE @.sales (id int PRIMARY KEY, city text, amount int)",
            "INSERT INTO @.sales VALUES (1, 'Bern', 10), (2, 'Oslo', 20)",
            f"CREATE VIEW @.staged AS {self.staged}",
        )
        self.create_mart()

    def run(self, *statements):
        return [self.dev.query(it.replace("@", self.name)) for it in statements][-1]

    def swap_staged(self):
        self.run(
            f"BEGIN; CREATE VIEW @.staged__tmp AS {self.staged};"
            "ALTER TABLE @.staged RENAME TO staged__backup;"
            "ALTER TABLE @.staged__tmp RENAME TO staged; COMMIT",
            "DROP VIEW IF EXISTS @.staged__backup CASCADE",
        )

    def create_mart(self):
        self.run(
            f"BEGIN; CREATE MATERIALIZED VIEW @.mart__tmp AS {self.mart};"
            "ALTER TABLE @.mart__tmp RENAME TO mart; COMMIT"
        )

    def into_file(self, table):
        return f"INTO JDBC (url = 'sqlite:{self.file}', table = '{table}')"

    def target(self, table):
        with sqlite3.connect(self.file) as database:
            return sorted(database.execute(f"SELECT city, total FROM {table}"))

    def records(self, topic):
        options = ["-e", "-f", "%v\\n", "-X", "isolation.level=read_committed"]
        lines = self.dev.command("consume", f"{self.name}-{topic}", "-o", "beginning", *options)
        return [json.loads(it) for it in lines.splitlines() if it]

    def states(self):
        sinks = self.run("SHOW SINKS")
        return {it[0].split(".")[1]: it[3] for it in sinks if it[0].startswith(self.name + ".")}

    def reported(self):
        """Returns the severity, the kind and the name of each finding."""
        return sorted("`".join(it.split("`")[:2]) for it in about(self.dev, f"`{self.name}."))


def test_health_reports_each_kind_until_it_returns_or_is_confirmed(dev):
    project = Project(dev, "lost")
    project.run(
        "CREATE MATERIALIZED VIEW @.overall AS SELECT sum(total) FROM @.mart",
        "CREATE VIEW @.report AS TABLE @.mart",
        "CREATE INDEX by_total ON @.mart (total)",
    )
    project.swap_staged()
    project.create_mart()

    assert project.reported() == [
        "note index `lost.by_total",
        "note view `lost.report",
        "warning materialized view `lost.overall",
    ]

    # Without IF EXISTS, a missing object is still an error.
    with pytest.raises(psycopg.errors.UndefinedTable):
        project.run("DROP VIEW @.report")
    project.run("CREATE INDEX other_name ON @.mart (total)")
    for finding in about(dev, "`lost."):
        project.run(finding.split("`")[-2])
    assert project.reported() == []


def test_a_dropped_schema_reports_only_its_sinks_and_its_readers(dev):
    project = Project(dev, "whole")
    project.run(
        "CREATE SINK @.topic FROM @.mart INTO KAFKA (topic = '@-topic')",
        "CREATE SCHEMA whole2",
        "CREATE MATERIALIZED VIEW whole2.reader AS TABLE @.mart",
        "DROP SCHEMA @ CASCADE",
    )
    assert project.reported() == ["warning sink `whole.topic"]
    assert about(dev, "materialized view `whole2.reader` was dropped by CASCADE")
    project.run("DROP SINK IF EXISTS @.topic", "DROP MATERIALIZED VIEW IF EXISTS whole2.reader")
    assert not about(dev, "`whole")


def test_waiting_sinks_go_on_after_each_run(dev):
    project = Project(dev, "waits")
    big = "(SELECT * FROM @.mart WHERE total > 15)"
    project.run(
        f"CREATE SINK @.copy FROM @.mart {project.into_file('copy')}",
        f"CREATE SINK @.big FROM {big} {project.into_file('big')}",
        "CREATE SINK @.topic FROM @.mart INTO KAFKA (topic = '@-topic')",
        "FLUSH",
    )

    for run in [1, 2]:
        project.swap_staged()
        project.run(f"INSERT INTO @.sales VALUES ({run + 2}, 'Bern', 10)", "FLUSH")
        assert set(project.states().values()) == {"waiting"}
        assert len(about(dev, "waits for its input waits.mart")) == 3
        for sink in ["copy", "big", "topic"]:
            assert "waits.mart" in project.run(f"SHOW CREATE SINK @.{sink}")[0][-1]
            with pytest.raises(psycopg.Error, match="waits for its input"):
                project.run(f"FLUSH @.{sink}")

        project.create_mart()
        project.run("FLUSH @.copy", "FLUSH @.big", "FLUSH @.topic")
        expected = [("Bern", 10 + 10 * run), ("Oslo", 20)]
        assert project.target("copy") == project.target("big") == expected

    # No row was sent again.
    assert sorted(it["total"] for it in project.records("topic")) == [10, 20, 20, 30]
    until_matches(project.reported, [])


def test_a_waiting_sink_repeats_no_event(dev):
    dev.command("topic", "create", "taps")
    view = "CREATE VIEW public.{} AS SELECT n FROM taps WHERE n > {}".format
    dev.query("CREATE SOURCE taps (n int) FROM KAFKA")
    dev.query(view("tapped", 0))
    dev.query("CREATE SINK passed FROM tapped INTO KAFKA (topic = 'passed')")

    # The last view has another meaning, so the sink is replaced.
    for number, least in [(1, 0), (2, 0), (4, 3)]:
        dev.produce("taps", [f'{{"n": {number}}}'])
        dev.query("FLUSH passed")
        _, warnings = with_warnings(dev, "DROP VIEW tapped CASCADE")
        assert "waits for its input" in warnings
        dev.produce("taps", ['{"n": 3}'])
        dev.query(view("tapped", least))
    dev.produce("taps", ['{"n": 5}'])
    dev.query("FLUSH passed")

    numbers = dev.query("SELECT n FROM topics.passed")
    assert sorted(int(it) for (it,) in numbers) == [1, 2, 3, 3, 4, 5]


def test_a_script_creates_the_sinks_again_that_have_waited(dev):
    project = Project(dev, "again")
    dev.command("topic", "create", "again-taps")
    project.run("CREATE SOURCE @.taps (n int) FROM KAFKA (topic = '@-taps')")

    for number in [1, 2]:
        dev.produce("again-taps", [f'{{"n": {number}}}'])
        project.run(
            "DROP VIEW IF EXISTS @.tapped CASCADE",
            "CREATE VIEW @.tapped AS TABLE @.taps",
            "CREATE SINK @.passed FROM @.tapped INTO KAFKA (topic = '@-passed')",
            "FLUSH @.passed",
        )
        project.swap_staged()
        project.create_mart()
        if number == 2:
            with pytest.raises(psycopg.Error, match="already exists, with another target"):
                project.run(f"CREATE SINK @.copy FROM @.mart {project.into_file('elsewhere')}")
        project.run(f"CREATE SINK @.copy FROM @.mart {project.into_file('copy')}", "FLUSH @.copy")

    assert sorted(it["n"] for it in project.records("passed")) == [1, 2]
    assert project.target("copy") == [("Bern", 10), ("Oslo", 20)]
    with pytest.raises(psycopg.Error, match="already exists"):
        project.run("CREATE SINK @.passed FROM @.tapped INTO KAFKA (topic = '@-passed')")
    for target in ["KAFKA (topic = 'x'", "JDBC (url = 'sqlite:old.db'"]:
        with pytest.raises(psycopg.Error, match="on_cascade was removed"):
            project.run(f"CREATE SINK @.old FROM @.mart INTO {target}, on_cascade = 'wait')")


def test_a_waiting_sink_reports_an_input_that_does_not_fit(dev):
    project = Project(dev, "unfit")
    query = "(SELECT city, total FROM @.mart)"
    project.run(f"CREATE SINK @.topic FROM {query} INTO KAFKA (topic = '@-topic')")
    project.swap_staged()
    project.mart = project.mart.replace("AS total", "AS revenue")
    _, warnings = with_warnings(dev, f"CREATE MATERIALIZED VIEW unfit.mart AS {project.mart}")
    assert "the sink unfit.topic cannot go on with its new input" in warnings
    assert about(dev, "broken sink `unfit.topic` cannot go on with its new input")

    query = "(SELECT city, revenue AS total FROM @.mart)"
    project.run(
        f"CREATE OR REPLACE SINK @.topic FROM {query} INTO KAFKA (topic = '@-topic')",
        "INSERT INTO @.sales VALUES (3, 'Rome', 7)",
        "FLUSH @.topic",
    )
    assert 7 in [it["total"] for it in project.records("topic")]

    project.swap_staged()
    project.run("DROP SINK @.topic", "DROP MATERIALIZED VIEW IF EXISTS @.mart")
    assert not [it for it in findings(dev) if "unfit" in it]


def test_a_sink_whose_input_does_not_return_is_dropped_and_reported(start_dev):
    # The deadline shortens the five days to 15 seconds.
    project = Project(start_dev("mainstem.sql.erasure.ms=30000"), "overdue")
    project.run(
        f"CREATE SINK @.copy FROM @.mart {project.into_file('copy')}",
        "CREATE SINK @.topic FROM @.mart INTO KAFKA (topic = '@-topic')",
        "FLUSH",
        "DROP MATERIALIZED VIEW @.mart CASCADE",
    )
    assert sorted(project.states()) == ["copy", "topic"]

    until_matches(project.states, {})
    for sink in ["copy", "topic"]:
        until_matches(lambda: findings(project.dev), f"`overdue.{sink}`")
    assert project.target("copy") == [("Bern", 10), ("Oslo", 20)]
