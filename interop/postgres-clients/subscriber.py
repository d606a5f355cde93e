"""A client of `SUBSCRIBE ... WITH (progress)`, as the manual describes it."""

from typing import Any

import psycopg

from suitekit.servers import Server
from suitekit.waiting import TIMEOUT_S

Rows = list[tuple[Any, ...]]


def ordered(rows: Rows) -> Rows:
    return sorted(rows, key=repr)


def listen(connection: psycopg.Connection) -> list[str]:
    """Returns a list that gets the warnings of a connection."""
    warnings: list[str] = []

    def note(notice: psycopg.errors.Diagnostic) -> None:
        if notice.severity == "WARNING":
            warnings.append(notice.message_primary)

    connection.add_notice_handler(note)
    return warnings


def with_warnings(server: Server, statement: str) -> tuple[Rows, str]:
    with server.connect() as connection:
        warnings = listen(connection)
        cursor = connection.execute(statement)
        return ordered(cursor.fetchall() if cursor.description else []), "\n".join(warnings)


def open_cursor(server: Server, statement: str) -> tuple[psycopg.Connection, list[str]]:
    """Returns a connection with the cursor `c`, and its warnings."""
    connection = server.connect(prepare_threshold=None)
    warnings = listen(connection)
    connection.execute(f"SET statement_timeout = '{TIMEOUT_S}s'; BEGIN")
    connection.execute(f"DECLARE c CURSOR FOR {statement}")
    return connection, warnings


class Subscriber:
    """Keeps a copy of a relation."""

    def __init__(self, server: Server, relation: str) -> None:
        self.relation = relation
        self.rows: dict[str, tuple[Any, ...]] = {}
        self.connection, self.warnings = open_cursor(
            server, f"SUBSCRIBE {relation} WITH (progress)"
        )
        self.next_state()

    @property
    def state(self) -> Rows:
        return ordered(list(self.rows.values()))

    def resume(self, server: Server) -> None:
        self.close()
        statement = f"SUBSCRIBE {self.relation} WITH (progress, after = '{self.moment}')"
        self.connection, self.warnings = open_cursor(server, statement)

    def next_state(self) -> Rows:
        """Reads up to the next commit, and keeps what has led to it in `changes`."""
        self.changes = []
        while True:
            moment, operation, key, *row = self.connection.execute("FETCH 1 c").fetchone()
            if operation == "commit":
                self.moment = moment
                return self.state

            self.changes.append((operation, key))
            self.rows.pop(key, None)
            if operation == "upsert":
                self.rows[key] = tuple(row)

    def reach(self, expected: Rows) -> list[Rows]:
        """Reads until the copy has these rows, and returns each state on the way."""
        states = []
        while repr(self.state) != repr(ordered(expected)):
            try:
                states.append(self.next_state())
            except psycopg.errors.QueryCanceled:
                raise AssertionError(f"{self.state}\nis not\n{expected}\n{self.warnings}") from None
        return states

    def close(self) -> None:
        self.connection.close()
