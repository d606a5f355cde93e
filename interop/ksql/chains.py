"""Runs random chains of up to three queries under faults, and compares their results with SQLite's.

A round has one to three servers with one to three threads. Its input is in order: first a history, then bulk loads while
queries run, while they are paused, and while a server is killed. The last records close all windows. No record may be late.

The events are of last year. Half of the rounds load one topic after the other, with a pause; their streams declare
that they are never idle. Each round rebuilds a query of its chain, and kills a server in one of the phases.
"""

import argparse
import json
import random
import sqlite3
import subprocess
import sys
import time
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from suitekit.ports import free_port
from suitekit.seeds import SEED
from suitekit.services import Service
from suitekit.waiting import until, until_clear, until_matches
from suitekit.web import StatusError, fetch

KEYS = [f"key{number}" for number in range(7)]
HOUR = 3_600_000
START = (int(time.time()) // 3600 - 400 * 24) * HOUR
# Results before END are compared. The records that close their windows come much later.
END, CLOSING = START + 6 * HOUR, START + 20 * HOUR
RECORDS = 600
# So many keys reach every partition.
CLOSING_KEYS = KEYS + [f"last{number}" for number in range(24)]
PHASES = ["BUILDING", "STOPPING", "DRAINING", "SWAPPING"]
# Longer than the default idle timeout.
PAUSE_S = 4
TIMEOUT = 120
EXIT_CONNECTION = 3


class Server(Service):
    def __init__(self, command: list[str], folder: Path) -> None:
        super().__init__(command, folder / "server.log")
        self.folder = folder
        folder.mkdir(parents=True)

    def start(self, state: str = "state") -> None:
        self.url = f"http://127.0.0.1:{free_port()}"
        super().start(
            f"--override=listeners={self.url}",
            f"--override=ksql.streams.state.dir={self.folder / state}",
        )

    def is_ready(self) -> bool:
        return f"SQL is ready at {self.url}" in self.log.read_text()

    def execute(self, statement: str) -> list[Any]:
        try:
            return json.loads(fetch(self.url + "/ksql", {"ksql": statement}))
        except StatusError as error:
            raise AssertionError(f"{statement}: {error}") from error

    def rebuilds(self) -> list[dict[str, Any]]:
        queries = self.execute("SHOW QUERIES;")[0]["queries"]
        return [query["rebuild"] for query in queries if "rebuild" in query]

    def await_phase(self, phase: str) -> None:
        """Waits until all rebuilds are in this phase or beyond it."""
        later = PHASES[PHASES.index(phase) :]
        until(phase, lambda: all(rebuild["phase"] in later for rebuild in self.rebuilds()))

    def await_swap(self) -> None:
        until_matches(self.rebuilds, [])

    def metrics(self, text: str) -> list[str]:
        lines = fetch(self.url + "/metrics").splitlines()
        return [line for line in lines if text in line and line[0] != "#"]


class Chain:
    """Queries over the streams `a` and `b` and the table `t`, and the same as views. All have the columns k, g and x."""

    def __init__(self, dice: random.Random, prefix: str) -> None:
        self.dice, self.prefix = dice, prefix
        self.statements: list[str] = []
        self.sqlite = sqlite3.connect(":memory:")
        self.last, self.key = "a", "k"
        self.loads_in_turn = dice.random() < 0.5
        for name, kind, key in [
            ("a", "STREAM", "KEY"),
            ("b", "STREAM", "KEY"),
            ("t", "TABLE", "PRIMARY KEY"),
        ]:
            is_patient = self.loads_in_turn and kind == "STREAM"
            topic = self.topic(name, ", TIMESTAMP='ts'" + ", IDLE_TIMEOUT='NEVER'" * is_patient)
            self.statements.append(
                f"CREATE {kind} {name} (k STRING {key}, g STRING, x BIGINT, ts BIGINT) {topic};"
            )
            self.sqlite.execute(f"CREATE TABLE {name} (k, g, x, ts)")
        stages = [self.filter, self.rekey, self.rekey, self.look_up, self.join, self.join]
        pairs = [[self.merge], [self.look_up_derived], [dice.choice(stages), self.retime]]
        before = dice.choice(
            [dice.choices(stages, k=count) for count in (0, 1, 1, 2, 2, 2)] + pairs
        )
        for stage in before:
            stage()
        self.is_table = self.is_final = False
        if self.retime not in before and dice.random() < 0.2:
            self.join()
            self.batch = f"SELECT k, g, x, ts FROM {self.last} WHERE ts < {END}"
        else:
            self.window()

    def topic(self, name: str, more: str = "") -> str:
        partitions = self.dice.choice([1, 2, 4, 4, 4])
        return f"WITH (KAFKA_TOPIC='{self.prefix}{name}', PARTITIONS={partitions}, VALUE_FORMAT='JSON'{more})"

    def add(self, query: str, view: str, more: str = "") -> None:
        self.last = f"s{len(self.statements)}"
        self.statements.append(
            f"CREATE STREAM {self.last} {self.topic(self.last, more)} AS {query};"
        )
        self.sqlite.execute(f"CREATE VIEW {self.last} (k, g, x, ts) AS {view}")

    def filter(self) -> None:
        query = f"SELECT * FROM {self.last} WHERE x % 3 <> 1"
        self.add(query, query)

    def rekey(self) -> None:
        self.key = "g" if self.key == "k" else "k"
        self.add(
            f"SELECT k, g, x FROM {self.last} PARTITION BY {self.key}", f"SELECT * FROM {self.last}"
        )

    def retime(self) -> None:
        shift, source = self.dice.choice([-5, 2]) * HOUR, f"FROM {self.last}"
        query = f"SELECT k, g, x, ROWTIME + {shift} AS moved {source}"
        self.add(query, f"SELECT k, g, x, ts + {shift} {source}", ", TIMESTAMP='moved'")

    def merge(self) -> None:
        self.add("SELECT * FROM a", "SELECT * FROM a UNION ALL SELECT * FROM b")
        self.statements.append(f"INSERT INTO {self.last} SELECT * FROM b;")

    def look_up(self, table: str = "t") -> None:
        self.key = self.dice.choice("kg")
        columns, on = "l.k AS k, l.g AS g, l.x + r.x AS x", f"ON l.{self.key} = r.k"
        view = f"SELECT {columns}, l.ts FROM {self.last} l JOIN t r {on}"
        self.add(f"SELECT {columns} FROM {self.last} l JOIN {table} r {on}", view)

    def look_up_derived(self) -> None:
        self.statements.append(
            f"CREATE TABLE u {self.topic('u')} AS SELECT k, SUM(x) AS x FROM t GROUP BY k;"
        )
        self.look_up("u")

    def join(self) -> None:
        self.key, kind = self.dice.choice("kg"), self.dice.choice(["INNER", "LEFT", "LEFT"])
        columns = "l.k AS k, l.g AS g, l.x + COALESCE(r.x, CAST(3000 AS BIGINT)) AS x"
        sources, on = (
            f"FROM {self.last} l {kind} JOIN b r",
            f"ON l.{self.key} = r.{self.dice.choice('kg')}",
        )
        view = f"SELECT {columns}, MAX(l.ts, COALESCE(r.ts, 0)) {sources} {on} AND ABS(l.ts - r.ts) <= 10000"
        self.add(f"SELECT {columns} {sources} WITHIN 10 SECONDS {self.grace()} {on}", view)

    def grace(self) -> str:
        return f"GRACE PERIOD {self.dice.choice([0, 0, 5, 60])} SECONDS"

    def window(self) -> None:
        key, source = self.dice.choice("kg"), self.last
        order = f"OVER (PARTITION BY {key} ORDER BY ts)"
        firsts = f"SELECT *, IIF(ts - LAG(ts) {order} <= 20000, 0, ts) AS opening FROM {source}"
        hops = "(SELECT 0 AS hop UNION SELECT 1 UNION SELECT 2)"
        shapes = {
            "TUMBLING (SIZE 1 MINUTE": f"ts / 60000 * 60000 AS w FROM {source}",
            "HOPPING (SIZE 90 SECONDS, ADVANCE BY 30 SECONDS": f"(ts / 30000 - hop) * 30000 AS w FROM {source}, {hops}",
            "SESSION (20 SECONDS": f"MAX(opening) {order} AS w FROM ({firsts})",
        }
        shape, starts = self.dice.choice(list(shapes.items()))
        self.last, self.is_table, self.is_final = "result", True, self.dice.random() < 0.6
        self.statements.append(
            f"CREATE TABLE result {self.topic('result')} AS SELECT {key}, AS_VALUE({key}) AS c, COUNT(*) AS n, "
            f"SUM(x) AS total, WINDOWSTART AS w FROM {source} WINDOW {shape}, {self.grace()}) GROUP BY {key} "
            f"EMIT {'FINAL' if self.is_final else 'CHANGES'};"
        )
        self.batch = f"SELECT {key}, COUNT(*), SUM(x), w FROM (SELECT *, {starts}) WHERE w < {END} GROUP BY 1, 4"


class Round:
    def __init__(self, options: argparse.Namespace, seed: int) -> None:
        self.options, self.dice = options, random.Random(seed)
        self.prefix = f"r{seed}_{uuid.uuid4().hex[:6]}_"
        self.chain = Chain(self.dice, self.prefix)
        self.servers: list[Server] = []
        self.time = START
        self.events: list[str] = []

    def tool(self, *arguments: str, text: str = "") -> str:
        command = [self.options.binary, *arguments, "-b", self.options.bootstrap]
        return subprocess.run(
            command, input=text, capture_output=True, text=True, check=True, timeout=TIMEOUT
        ).stdout

    def produce(self, rows: dict[str, list[tuple[str, str, int, int]]]) -> None:
        def send(name: str) -> None:
            records = (
                {"key": k, "value": json.dumps({"g": g, "x": x, "ts": ts})}
                for k, g, x, ts in rows[name]
            )
            self.tool(
                "produce",
                self.prefix + name,
                "--json",
                text="".join(json.dumps(it) + "\n" for it in records),
            )

        for name, new in rows.items():
            self.chain.sqlite.executemany(f"INSERT INTO {name} VALUES (?, ?, ?, ?)", new)
        with ThreadPoolExecutor() as producers:
            list(producers.map(send, rows))

    def load(self) -> None:
        """Writes about ten minutes. Some keys may be missing, so that their partitions are idle."""
        dice, rows = self.dice, {"a": [], "b": []}
        keys = dice.sample(KEYS, dice.choice([2, 7, 7]))
        for _ in range(RECORDS):
            self.time += dice.randrange(5) * 500
            rows[dice.choice("aab")].append(
                (dice.choice(keys), dice.choice(KEYS), dice.randrange(1000), self.time)
            )
        if not self.chain.loads_in_turn:
            self.produce(rows)
            return

        first, second = dice.sample(sorted(rows), 2)
        self.produce({first: rows[first]})
        time.sleep(dice.choice([0, PAUSE_S]))
        self.produce({second: rows[second]})

    def rebuild(self, server: Server) -> None:
        """Rebuilds a query that another one reads, if there is one, while records arrive."""
        queries = server.execute("SHOW QUERIES;")[0]["queries"]
        inner = [query for query in queries if query["sinks"] != [self.chain.last.upper()]]
        chosen = self.dice.choice(sorted(query["id"] for query in inner or queries))
        phase = self.dice.choice(PHASES)
        self.events.append(f"rebuild of {chosen} with a kill at {phase}")

        self.load()
        server.execute(f"ALTER QUERY {chosen} REBUILD;")
        server.await_phase(phase)
        server.kill()
        self.load()
        server.start(self.dice.choice(["state", f"empty{len(self.events)}"]))
        self.load()
        server.await_swap()

    def disturb(self, fault: str) -> None:
        server = self.dice.choice(self.servers)
        if fault == "rebuild":
            self.rebuild(server)
            return
        if fault == "pause":
            queries = sorted(query["id"] for query in server.execute("SHOW QUERIES;")[0]["queries"])
            paused = self.dice.choice(["ALL", *queries])
            server.execute(f"PAUSE {paused};")
            self.load()
            # The length of the fault: shorter or longer than the idle timeout.
            time.sleep(self.dice.choice([0, 5]))
            server.execute(f"RESUME {paused};")
        self.load()
        if fault == "kill":
            time.sleep(self.dice.random() / 2)
            server.kill()
            self.load()
            server.start(self.dice.choice(["state", f"empty{len(self.events)}"]))
        self.events.append(fault)

    def starting(self) -> str | None:
        queries = sum("SELECT" in statement for statement in self.chain.statements)
        counts = [len(server.metrics('health="RUNNING"')) for server in self.servers]
        return None if set(counts) == {queries} else f"of {queries} queries, {counts} run"

    def results(self) -> list[tuple[Any, ...]]:
        chain, rows = self.chain, {}
        read = [
            "consume",
            self.prefix + chain.last,
            "-e",
            "-o",
            "json",
            "-X",
            "isolation.level=read_committed",
        ]
        for number, line in enumerate(self.tool(*read).split("\n")[:-1]):
            record = json.loads(line)
            key, value = (
                record.get("key_base64") or record["key"],
                json.loads(record["value"] or "null"),
            )
            if not chain.is_table:
                value[chain.key.upper()] = key
                rows[number] = (value["K"], value["G"], value["X"], record["timestamp"])
            else:
                rows[number if chain.is_final else key] = value and tuple(value.values())
        return [row for row in rows.values() if row and row[3] < END]

    def difference(self, expected: Counter) -> str | None:
        try:
            found = Counter(self.results())
        except subprocess.CalledProcessError as error:
            # On a busy machine, the tool's short connection timeout can pass.
            if error.returncode != EXIT_CONNECTION:
                raise
            return error.stderr
        if found == expected:
            return None
        missing, wrong = list(expected - found), list(found - expected)
        held = [line for server in self.servers for line in server.metrics("watermark_held")]
        return f"{len(missing)} rows are missing, {missing[:3]}, and {len(wrong)} are wrong, {wrong[:3]}; {held[:3]}"

    def run(self) -> int:
        """Returns the number of rows that agree."""
        dice, chain = self.dice, self.chain
        servers, threads, standbys = dice.randint(1, 3), dice.randint(1, 3), dice.randint(0, 1)
        self.events.append(f"{servers} servers, {threads} threads, {standbys} standbys")
        settings = {
            "bootstrap.servers": self.options.bootstrap,
            "ksql.service.id": self.prefix,
            "ksql.streams.num.stream.threads": threads,
            "ksql.streams.num.standby.replicas": standbys,
            "ksql.streams.session.timeout.ms": 6000,
        }
        command = [
            self.options.binary,
            "sql",
            "server",
            *(f"--override={k}={v}" for k, v in settings.items()),
        ]
        for number in range(servers):
            self.servers.append(Server(command, self.options.folder / f"{self.prefix}{number}"))
            self.servers[-1].start()
        self.servers[0].execute("".join(chain.statements[:3]))
        self.produce({"t": [(key, key, 3 * number, START - 1) for number, key in enumerate(KEYS)]})
        self.load()
        self.servers[0].execute("".join(chain.statements[3:]))
        for fault in [
            *dice.sample(["load", "pause"], 2),
            "rebuild",
            *dice.choices(["kill", "kill", "pause", "rebuild"], k=self.options.faults - 1),
        ]:
            until_clear(self.starting)
            self.disturb(fault)
        closing = [(key, key, 0, CLOSING) for key in CLOSING_KEYS]
        self.produce({"a": closing, "b": closing})
        expected = Counter(chain.sqlite.execute(chain.batch))
        assert expected, "the batch computation has no rows"
        until_clear(lambda: self.difference(expected))
        late = [
            line
            for server in self.servers
            for line in server.metrics('reason="late"')
            if line[-2:] != " 0"
        ]
        assert not late, late
        return expected.total()


def passes(options: argparse.Namespace, seed: int) -> bool:
    trial, began = Round(options, seed), time.monotonic()
    try:
        print(
            f"seed {seed}: {trial.run()} rows agree after {time.monotonic() - began:.0f} s, {trial.events}",
            flush=True,
        )
    except (AssertionError, OSError, subprocess.SubprocessError) as error:
        print(
            f"seed {seed} FAILS: {error}",
            trial.events,
            *trial.chain.statements,
            sep="\n  ",
            file=sys.stderr,
        )
        return False
    finally:
        for server in trial.servers:
            server.kill()
    return True


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("bootstrap")
    parser.add_argument("folder", type=Path, help="for the state and the logs of the servers")
    parser.add_argument("--seed", type=int, default=SEED, help="of the first round")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--parallel", type=int, default=6, help="rounds at a time")
    parser.add_argument("--faults", type=int, default=1, help="rebuilds, kills or further pauses")
    options = parser.parse_args()
    with ThreadPoolExecutor(options.parallel) as rounds:
        seeds = range(options.seed, options.seed + options.rounds)
        outcomes = list(rounds.map(lambda seed: passes(options, seed), seeds))
    sys.exit(not all(outcomes))


if __name__ == "__main__":
    main()
