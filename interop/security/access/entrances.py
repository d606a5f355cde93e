"""Tries to get marked rows in each way. Anything but those rows or a refusal is an error."""

import itertools
import sqlite3
from contextlib import closing

from company import MARK, REFUSALS, Company
from secured import FOLDER

COPY_NUMBERS = itertools.count()


def has_mark(response: tuple[int, str]) -> bool:
    status, text = response
    is_refused = status == 403 or "does not exist" in text or "permission denied" in text
    assert MARK in text or is_refused, response
    return MARK in text


def select_over_http(company: Company, user: str, name: str) -> bool:
    body = {"sql": f"SELECT * FROM {name};", "properties": {"mainstem.sql.dialect": "postgres"}}
    return has_mark(company.http(user, "sql", "/query-stream", body))


def pull_query(company: Company, user: str, name: str) -> bool:
    return has_mark(company.http(user, "sql", "/query", {"ksql": f"SELECT * FROM {name};"}))


def push_query(company: Company, user: str, name: str) -> bool:
    body = {
        "ksql": f"SELECT * FROM {name} EMIT CHANGES LIMIT 1;",
        "streamsProperties": {"auto.offset.reset": "earliest"},
    }
    return has_mark(company.http(user, "sql", "/query", body))


def subscribe(company: Company, user: str, name: str) -> bool:
    try:
        with company.session(user) as session, session.transaction():
            session.execute(f"DECLARE changes CURSOR FOR SUBSCRIBE {name}")
            rows = session.execute("FETCH 1 changes").fetchall()
    except REFUSALS:
        return False
    assert MARK in str(rows)
    return True


def sink(company: Company, user: str, name: str) -> bool:
    """The user needs a schema of their own name."""
    own = f"{user}.copy{next(COPY_NUMBERS)}"
    try:
        create_sink(company, user, own, name)
    except REFUSALS:
        return False

    company.sql(user, f"CHECK SINK {own}")
    company.sql(user, f"DROP SINK {own}")
    return MARK in delivered(own)


def materialize(company: Company, user: str, name: str) -> bool:
    """The user needs a schema of their own name."""
    own = f"{user}.copy{next(COPY_NUMBERS)}"
    try:
        company.sql(user, f"CREATE MATERIALIZED VIEW {own} AS SELECT note FROM {name}")
    except REFUSALS:
        return False

    has_rows = company.reads("admin", own)
    company.sql("admin", f"DROP MATERIALIZED VIEW {own} DELETE TOPIC")
    return has_rows


def create_sink(company: Company, user: str, name: str, relation: str) -> None:
    target = f"JDBC (url = 'sqlite:{FOLDER}/targets/{name}.db', table = 'copied')"
    company.sql(user, f"CREATE SINK {name} FROM {relation} INTO {target}")


def delivered(name: str) -> str:
    with closing(sqlite3.connect(FOLDER / f"targets/{name}.db", timeout=60)) as database:
        return "\n".join(database.iterdump())


def print_topic(company: Company, user: str, topic: str) -> bool:
    body = {"ksql": f"PRINT '{topic}' FROM BEGINNING LIMIT 1;"}
    return has_mark(company.http(user, "sql", "/query", body))


def select_topic(company: Company, user: str, topic: str) -> bool:
    return company.reads(user, f'topics."{topic}"')


def browse(company: Company, user: str, topic: str) -> bool:
    return has_mark(company.http(user, "console", f"/api/topics/{topic}/records?from=oldest"))


def catalog(company: Company, user: str, name: str) -> bool:
    return company.sql("admin", f"SELECT has_table_privilege('{user}', '{name}', 'select')")[0][0]


QUERIES = [Company.reads, select_over_http, catalog]
OF_RELATIONS = {
    "view": QUERIES,
    "source": [*QUERIES, subscribe],
    "table": [*QUERIES, subscribe],
    "materialized": [*QUERIES, pull_query, subscribe],
}
OF_TOPICS = [Company.consumes, print_topic, select_topic, browse]
