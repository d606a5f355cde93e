"""The views of RisingWave's demos run with only their sources changed.

MAINSTEM_RISINGWAVE names a checkout of github.com/risingwavelabs/risingwave. Of each source, only the
columns are used. It gets random rows, and PostgreSQL judges each view.
"""

import json
import os
import random
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import psycopg
from timed_fixtures import assert_same, at, in_standard_sql

from suitekit.servers import Dev, Server

FLAGS = re.IGNORECASE | re.DOTALL
VIEW = re.compile(r"create (materialized )?view (\w+) as (.*)", FLAGS)
SOURCE = re.compile(
    r"create (?:source|table) (?:if not exists )?(\w+) ?\((.*?)\) ?(?:$|with|from|include)", FLAGS
)
KEY = re.compile(r"primary key( ?\([^)]*\))?", FLAGS)
ROWS = 120

# These demos take the columns of their source from a schema.
DECLARATIONS = {
    "debezium-mysql": "orders (product_id int)",
    "livestream/pb": """live_stream_metrics_pb (client_ip text, user_agent text, user_id text,
        room_id text, video_bps bigint, video_fps bigint, video_rtt bigint, video_lost_pps bigint,
        video_longest_freeze_duration bigint, video_total_freeze_duration bigint,
        report_timestamp bigint, country text)""",
    "twitter/avro": "twitter (data jsonb)",
    "twitter-pulsar/pb": "twitter (data jsonb)",
    "upsert-avro": """items (id text, op_type text,
        "ID" text, "CLASS_ID" text, "ITEM_ID" text, "ATTR_ID" text)""",
}


@dataclass
class Demo:
    name: str
    statements: list[str]

    def sources(self) -> dict[str, dict[str, str]]:
        """Returns the types of the columns of each source that a view names."""
        queries = " ".join(it for it in self.statements if VIEW.match(it))
        found = {}
        for match in filter(None, map(SOURCE.match, self.statements)):
            text = re.sub(r"struct ?<[^>]*>", "jsonb", KEY.sub("", match[2]), flags=FLAGS)
            text = re.sub(r"\bdouble\b(?! precision)", "float8", text, flags=FLAGS)
            if "INCLUDE timestamp" in match.string:
                text += ", _rw_kinesis_timestamp timestamptz"

            columns = [it.split(maxsplit=1) for it in re.split(r",(?! ?\d)", text) if it.strip()]
            if columns and re.search(rf"\b{match[1]}\b", queries):
                found[match[1]] = {folded(name): kind.lower() for name, kind in columns}
        return found


def folded(name: str) -> str:
    return name.strip('"') if name.startswith('"') else name.lower()


def demos() -> Iterator[Demo]:
    root = Path(os.environ["MAINSTEM_RISINGWAVE"]) / "integration_tests"
    programs = [[it.with_name("create_source.sql"), it] for it in root.rglob("create_mv.sql")]
    programs += [[it] for it in [*root.glob("ecommerce/*.sql"), *root.glob("feature-*/*.sql")]]

    for files in sorted(programs):
        text = ";".join(it.read_text() for it in files if it.exists())
        name = str(files[0].parent.relative_to(root))
        if name in DECLARATIONS:
            text += f"; CREATE SOURCE {DECLARATIONS[name]}"
        statements = [" ".join(it.split()) for it in re.sub(r"--.*", "", text).split(";")]
        yield Demo(name, statements)


def random_value(kind: str, number: int, words: list[str], dice: random.Random) -> object:
    if "timestamp" in kind:
        return str(at(5 * number + dice.randrange(50)))
    if re.search("char|text", kind):
        return dice.choice(words)
    if re.search(r"int\b|integer|double|float|real|decimal", kind):
        return dice.choice([1, 2, 4, 900])
    if "jsonb" in kind:
        return {"text": "#a #b", "created_at": str(at(number)), "name": dice.choice(words)}
    return None


def create_sources(
    demo: Demo, schema: str, dev: Dev, postgres: Server, dice: random.Random
) -> None:
    # With the words that the views ask for, their filters let rows through.
    queries = " ".join(it for it in demo.statements if VIEW.match(it))
    for name, columns in demo.sources().items():
        words = {
            column: re.findall(rf"\b{column} (?:=|in) \(?'([^']*)'", queries) or ["1", "2"]
            for column in columns
        }
        rows = [
            {it: random_value(kind, number, words[it], dice) for it, kind in columns.items()}
            for number in range(ROWS)
        ]

        table, topic = f'{schema}."{name}"', f"{schema}-{name}"
        declared = ", ".join(f'"{column}" {kind}' for column, kind in columns.items())
        postgres.query(f"CREATE TABLE {table} ({declared})")
        postgres.query(
            f"INSERT INTO {table} SELECT * FROM json_populate_recordset(NULL::{table}, %s)",
            [json.dumps(rows)],
        )

        if time := next((it for it, kind in columns.items() if "timestamp" in kind), None):
            declared += f""", WATERMARK FOR "{time}" AS "{time}" - INTERVAL '1 minute'"""
        dev.command("topic", "create", topic)
        dev.produce(topic, map(json.dumps, rows))
        dev.query(f"CREATE SOURCE {table} ({declared}) FROM KAFKA")


def outcome(view: re.Match[str], ours: psycopg.Connection, theirs: psycopg.Connection) -> str:
    statement, name, query = view[0], view[2], view[3]
    try:
        # One demo has two views of the same name.
        ours.execute(f"DROP MATERIALIZED VIEW IF EXISTS {name}")
        ours.execute(statement)
        found = ours.execute(f"TABLE {name}").fetchall()
    except psycopg.Error as error:
        return f"is refused: {error.diag.message_primary}"

    # PostgreSQL 15 needs a name for each subquery, and a star to count rows.
    query = query.replace("COUNT()", "count(*)")
    query = re.sub(r"(\( select \* from tumble\([^()]*\) \))", r"\1 AS windows", query)
    theirs.execute(f"DROP VIEW IF EXISTS {name}; CREATE VIEW {name} AS {in_standard_sql(query)}")
    assert_same(found, theirs.execute(f"TABLE {name}"), name)
    return f"equals PostgreSQL in {len(found)} rows"


def test_most_views_run_unchanged(dev: Dev, postgres: Server, dice: random.Random) -> None:
    # Many demos have the same view, which counts once.
    outcomes: dict[str, str] = {}
    for number, demo in enumerate(demos()):
        views = list(filter(None, map(VIEW.match, demo.statements)))
        if all(view[3].lower() in outcomes for view in views):
            continue
        assert demo.sources(), f"{demo.name} needs an entry in DECLARATIONS"

        schema = f"demo{number}"
        with dev.connect() as ours, postgres.connect() as theirs:
            for connection in [ours, theirs]:
                connection.execute(f"CREATE SCHEMA {schema}")
                connection.execute(f"SET search_path = {schema}")
            create_sources(demo, schema, dev, postgres, dice)

            for view in views:
                result = outcome(view, ours, theirs)
                print(f"{demo.name}: {view[2]} {result}")
                if view[1]:
                    outcomes.setdefault(view[3].lower(), result)
            ours.execute(f"DROP SCHEMA {schema} CASCADE")

    running = sum(it.startswith("equals") for it in outcomes.values())
    print(f"{running} of {len(outcomes)} views run")
    assert len(outcomes) >= 30
    assert running >= 0.85 * len(outcomes)
