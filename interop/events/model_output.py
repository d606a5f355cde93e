"""A view or a sink as its user handles it, and its topic as a consumer reads it."""

import json
import re
import time
from datetime import datetime
from typing import Any

import psycopg
from batch_model import Kind, Log, Query, Result, Row, Withheld, prefixes
from confluent_kafka import Message
from confluent_kafka.schema_registry import Schema
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext, StringDeserializer
from event_fixtures import read
from model_input import Writer, avro_schema

from suitekit.servers import Dev
from suitekit.waiting import attempts

TOTAL = {"edition": "int", "n": "long", "total": "long"}
WINDOW_SCHEMA = json.dumps(
    {
        "title": "Window",
        "type": "object",
        "properties": {"window_end": {"type": "string"}}
        | {it: {"type": "integer"} for it in TOTAL},
        "additionalProperties": False,
    }
)


class Output:
    def __init__(self, dev: Dev, writer: Writer, query: Query, topic: str) -> None:
        self.dev = dev
        self.writer = writer
        self.query = query
        self.topic = topic
        self.name = topic
        self.edition = 1

        # The only options are those that an error has advised.
        self.skipped_records: list[str] = []
        self.skips_errors = False

        # The input of the last whole result, and the records that have been judged.
        self.shortest = dict.fromkeys(writer.log, 0)
        self.judged: set[tuple[int, int]] = set()

        self.register_schemas()
        self.create()

    def register_schemas(self) -> None:
        """The consumers of totals have their own schemas, which a sink must find by itself."""
        register = self.writer.registry.register_schema
        if self.query.kind is Kind.UPSERTS:
            key = {self.query.key: "string"}
            register(f"{self.topic}-key", Schema(avro_schema("Key", key), "AVRO"))
            register(f"{self.topic}-value", Schema(avro_schema("Total", key | TOTAL), "AVRO"))
        elif self.query.kind is Kind.CLOSED_WINDOWS:
            register(f"{self.topic}-value", Schema(WINDOW_SCHEMA, "JSON"))

    @property
    def is_view(self) -> bool:
        return self.query.kind is Kind.VIEW

    def create(self, verb: str = "CREATE", text: str | None = None) -> None:
        text = (text or self.query.text).format(edition=self.edition)
        if self.is_view:
            skipped = ",".join(self.skipped_records)
            options = skipped and f"WITH (skip_records = '{skipped}')"
            self.run(f"{verb} MATERIALIZED VIEW {self.name} {options} AS {text}")
        else:
            options = ", on_error = 'skip'" if self.skips_errors else ""
            self.run(
                f"{verb} SINK {self.name} FROM ({text}) INTO KAFKA (topic = '{self.topic}'{options})"
            )

    def drop(self, clause: str = "") -> None:
        self.run(f"DROP {'MATERIALIZED VIEW' if self.is_view else 'SINK'} {self.name} {clause}")

    def run(self, statement: str) -> list[tuple[Any, ...]]:
        print(time.strftime("%T"), statement)
        return self.dev.query(statement)

    def flush(self) -> str | None:
        """Waits for the output. Returns the error with its hint, if it withholds its result."""
        try:
            self.dev.query(f"FLUSH {self.name}")
        except psycopg.Error as error:
            if error.sqlstate is None:
                raise
            return str(error)
        return None

    def follow_advice(self, source: str) -> None:
        """Goes on without the bad records, in the way that each error names."""
        followed = set()
        for _ in attempts():
            error = self.flush()
            if error is None:
                return
            # Advice takes a moment to arrive, and must not be needed twice.
            if error not in followed:
                print(f"{self.name}: {error}")
                followed.add(error)
                self.follow(error, source)
        raise AssertionError(f"{self.name} does not go on after its advice: {error}")

    def follow(self, error: str, source: str) -> None:
        if found := re.search(r"ALTER MATERIALIZED VIEW \S+ SKIP RECORD '(.+?)'", error):
            self.run(found[0])
            self.skipped_records.append(found[1])
        elif found := re.search(r"ALTER SOURCE \S+ SKIP BAD RECORDS", error):
            # An error from a family or a view below omits the name if there are several sources.
            self.run(found[0].replace("...", source))
        elif "repeat the sink's statement with OR REPLACE and on_error = 'skip'" in error:
            self.skips_errors = True
            self.create("CREATE OR REPLACE")
        else:
            raise AssertionError(f"{self.name} fails without advice: {error}")

    def batch(self, log: Log) -> Result | None:
        """Returns None if the result must be withheld."""
        try:
            return self.query.result(log, self.skips_errors)
        except Withheld:
            return None

    def check(self) -> Result | None:
        """Judges the new records of the topic, and returns the whole result if there is one."""
        expected = self.batch(self.writer.log)
        error = self.flush()
        if expected is None:
            reason = "division by zero|not fit"
            assert re.search(reason, error or ""), f"{self.name} is not withheld: {error}"
        else:
            assert error is None, f"{self.name} has stopped without a cause: {error}"

        records = read(self.dev.addresses["kafka"], self.topic)
        changes = [self.decode(it) for it in records]
        positions = [(it.partition(), it.offset()) for it in records]
        self.check_prefixes([it for it, at in zip(changes, positions) if at not in self.judged])
        self.judged.update(positions)

        if self.query.kind in (Kind.EVENTS, Kind.CLOSED_WINDOWS):
            keys = [key for key, _ in changes]
            assert len(set(keys)) == len(keys), f"{self.name} repeats an event: {keys}"
        if expected is None:
            return None

        published = {key: row for key, row in dict(changes).items() if row is not None}
        if self.query.kind in (Kind.VIEW, Kind.UPSERTS):
            editions = {it["edition"] for it in published.values()}
            assert editions <= {self.edition}, f"{self.name} has rows of an earlier query"
        published = {key: without_edition(row) for key, row in published.items()}
        assert published == expected, f"{self.name} differs from the batch"

        if self.is_view:
            self.check_select(expected)
        if self.query.kind is Kind.EVENTS:
            self.check_rejected_rows()

        self.shortest = self.writer.ends()
        return published

    def check_select(self, expected: Result) -> None:
        rows = self.dev.query(f"SELECT n, total FROM public.{self.name}")
        assert sorted(rows) == sorted((it["n"], it["total"]) for it in expected.values()), self.name

    def check_rejected_rows(self) -> None:
        """Each event that is left out must be listed."""
        listed = self.dev.query(f"SHOW REJECTED ROWS FROM {self.name}")
        bad = [
            (topic, partition, offset)
            for (topic, partition), records in self.writer.log.items()
            for offset, record in enumerate(records)
            if topic in self.query.reads and self.query.is_bad(topic, record)
        ]
        assert sorted((it[0], int(it[1]), int(it[2])) for it in listed) == bad, self.name

    def check_prefixes(self, changes: list[tuple[Any, Row | None]]) -> None:
        """Each row, and each tombstone, must belong to the whole result of some prefix."""
        unexplained = [(key, row and without_edition(row)) for key, row in changes]
        for prefix in prefixes(self.writer.log, self.shortest, self.query.reads):
            if not unexplained:
                return
            if (result := self.batch(prefix)) is not None:
                unexplained = [(key, row) for key, row in unexplained if result.get(key) != row]
        assert not unexplained, f"{self.name} has published what no prefix gives"

    def decode(self, record: Message) -> tuple[Any, Row | None]:
        row = {}
        if self.query.kind in (Kind.VIEW, Kind.UPSERTS):
            row |= self.deserialize(record.key(), MessageField.KEY)
        if record.value() is not None:
            row |= self.deserialize(record.value(), MessageField.VALUE)

        row |= {it: to_seconds(row[it]) for it in ("at", "window_end") if it in row}
        return row[self.query.key], None if record.value() is None else row

    def deserialize(self, data: bytes, field: MessageField) -> Row:
        context = SerializationContext(self.topic, field)
        passes_avro = self.query.text.startswith("SELECT *") and self.writer.avro_topic == "sales"
        if self.query.kind is Kind.UPSERTS or passes_avro:
            return AvroDeserializer(self.writer.registry)(data, context)
        if self.query.kind is Kind.CLOSED_WINDOWS:
            return JSONDeserializer(WINDOW_SCHEMA)(data, context)
        return json.loads(StringDeserializer()(data, context))


def without_edition(row: Row) -> Row:
    return {name: value for name, value in row.items() if name != "edition"}


def to_seconds(at: datetime | str) -> float:
    return (datetime.fromisoformat(at) if isinstance(at, str) else at).timestamp()
