"""Changes persistent queries, loads histories in awkward orders, and deletes input that is unread.

Each case has a service of its own. The expected rows follow from the input by plain arithmetic.
"""

import argparse
import json
import re
import subprocess
import sys
import time
import traceback
import uuid
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from chains import HOUR, PAUSE_S, PHASES, START, TIMEOUT, Server

from suitekit.waiting import attempts, until, until_matches
from suitekit.web import StatusError, fetch

MINUTE = 60_000
EVENTS = "k STRING KEY, v INT, ts BIGINT"
COUNTS = (
    "SELECT window_start, COUNT(*) AS n FROM TUMBLE(TABLE {}, DESCRIPTOR(ts), INTERVAL '1' MINUTE) "
    "GROUP BY window_start, window_end"
)
IN_RANGE = "ON s.k = p.k AND p.ts BETWEEN s.ts AND s.ts + INTERVAL '1' MINUTE"
Records = Iterable[tuple[str, dict[str, Any] | None]]


class Service:
    def __init__(self, options: argparse.Namespace, name: str) -> None:
        self.options, self.prefix = options, f"c{uuid.uuid4().hex[:6]}_"
        settings = {
            "bootstrap.servers": options.bootstrap,
            "ksql.service.id": self.prefix,
            "ksql.output.topic.name.prefix": self.prefix,
            "ksql.streams.session.timeout.ms": 6000,
        }
        overrides = [f"--override={key}={value}" for key, value in settings.items()]
        command = [options.binary, "sql", "server", *overrides]
        self.server = Server(command, options.folder / f"{self.prefix}{name}")
        self.server.start()

    def sql(self, text: str) -> str:
        return json.dumps(self.server.execute(text + ";"))

    def refused(self, text: str, reason: str) -> str:
        try:
            self.sql(text)
            found = "it was accepted"
        except AssertionError as error:
            found = json.loads(str(error.__cause__))["message"]
        assert reason in found, f"{text}: {found}"
        return found

    def source(self, name: str, columns: str = EVENTS, more: str = "", partitions: int = 1) -> None:
        kind = "TABLE" if "PRIMARY" in columns else "STREAM"
        more += ", TIMESTAMP='ts'" * (" ts " in columns)
        topic = f"KAFKA_TOPIC='{self.prefix}{name}', PARTITIONS={partitions}"
        self.sql(f"CREATE {kind} {name} ({columns}) WITH ({topic}, VALUE_FORMAT='JSON'{more})")

    def tool(self, *words: str, text: str = "", check: bool = True) -> str:
        address = "--bootstrap-server" if words[0].startswith("kafka-") else "-b"
        command = [self.options.binary, *words, address, self.options.bootstrap]
        done = subprocess.run(
            command, input=text, capture_output=True, text=True, timeout=TIMEOUT, check=False
        )
        assert not (check and done.returncode), done.stderr
        return done.stdout

    def send(self, name: str, records: Records, **more: int) -> None:
        lines = (
            json.dumps({"key": key, "value": value and json.dumps(value), **more})
            for key, value in records
        )
        self.tool("produce", self.prefix + name, "--json", text="\n".join(lines) + "\n")

    def values(self, name: str) -> list[Any]:
        options = ["-e", "-o", "json", "-X", "isolation.level=read_committed"]
        lines = self.tool("consume", self.prefix + name, *options, check=False).splitlines()
        return [json.loads(json.loads(line)["value"] or "null") for line in lines]

    def rows(self, text: str) -> list[Any]:
        try:
            parts = json.loads(fetch(self.server.url + "/query", {"ksql": text + ";"}))
        except StatusError as error:
            return [str(error)]
        return sorted(part["row"]["columns"] for part in parts if "row" in part)

    def expect(self, text: str, *rows: list[Any]) -> None:
        until_matches(lambda: self.rows(text), list(rows))

    def count(self, kind: str) -> int:
        queries = self.server.execute("SHOW QUERIES;")[0]["queries"]
        return sum(query.get("recordErrors", {}).get(kind, 0) for query in queries)

    def fall_idle(self) -> None:
        """Lets the idle timeout pass while the queries run."""
        until("a running query", lambda: self.server.metrics('health="RUNNING"'))
        time.sleep(PAUSE_S + 2)

    def rebuild(self, text: str) -> None:
        self.sql(text)
        self.server.await_swap()

    def restart(self) -> None:
        self.server.kill()
        self.server.start()


CASES: list[Callable[[Service], None]] = []
case = CASES.append


def ticks(first: int, end: int, step: int = 1000, key: str = "a") -> list[tuple[str, Any]]:
    return [(key, {"v": 1, "ts": START + index * step}) for index in range(first, end)]


@case
def a_table_is_swapped_through_a_kill_in_each_phase(it: Service) -> None:
    it.source("s", partitions=2)
    it.send("s", ticks(0, 60) + ticks(0, 40, key="b"))
    it.sql("CREATE TABLE t AS SELECT k AS g, COUNT(*) AS n FROM s GROUP BY k")
    it.sql("CREATE TABLE total AS SELECT LEN(g) AS one, SUM(n) AS n FROM t GROUP BY LEN(g)")
    it.expect("SELECT n FROM total", [100])

    rebuild = "ALTER QUERY t REBUILD AS SELECT UCASE(k) AS g, {} FROM s GROUP BY UCASE(k)"
    it.refused(rebuild.format("COUNT(*) AS other"), "its column `N` BIGINT changes")
    it.sql(rebuild.format("MAX(v) AS top, 2 * COUNT(*) AS n"))
    for phase in ["BUILDING", "DRAINING", "SWAPPING"]:
        it.server.await_phase(phase)
        it.restart()
        it.send("s", ticks(0, 10))
    it.server.await_swap()

    it.expect("SELECT * FROM t", ["A", 1, 180], ["B", 1, 80])
    it.expect("SELECT n FROM total", [260])
    until(
        "the old group to go", lambda: f"{it.prefix}query_CTAS_T_1" not in it.tool("group", "list")
    )


@case
def a_table_that_shares_its_topic_is_not_swapped(it: Service) -> None:
    it.source("s")
    for name in "ab":
        it.sql(
            f"CREATE TABLE {name} WITH (KAFKA_TOPIC='{it.prefix}both') AS "
            f"SELECT k, COUNT(*) AS n FROM s WHERE k = '{name}' GROUP BY k"
        )
    it.refused("ALTER QUERY a REBUILD", "would delete the rows of CTAS_B")


@case
def a_stream_is_cut_through_a_kill_in_each_phase(it: Service) -> None:
    it.source("s")
    it.send("s", ticks(0, 123))
    it.sql(f"CREATE STREAM w AS {COUNTS.format('s')}")
    it.expect("SELECT n FROM w", [60], [60])

    # With this grace period, the second window would still be open.
    it.sql("PAUSE ALL; SET 'mainstem.sql.grace.period.ms'='5000'; ALTER QUERY w REBUILD")
    for phase in PHASES:
        it.server.await_phase(phase)
        it.restart()
    it.server.await_swap()

    it.sql("RESUME ALL")
    it.send("s", ticks(123, 183))
    it.fall_idle()
    it.send("s", ticks(179, 180) + ticks(183, 250))
    it.expect("SELECT n FROM w", [60], [60], [60], [61])


@case
def queries_are_swapped_while_records_arrive(it: Service) -> None:
    it.source("s", more=", IDLE_TIMEOUT='NEVER'")
    it.sql(f"CREATE STREAM c AS SELECT * FROM s; CREATE STREAM w AS {COUNTS.format('c')}")
    it.sql("CREATE TABLE t AS SELECT ts % 7 AS g, COUNT(*) AS n FROM c GROUP BY ts % 7")

    sent = 0
    doubled = "AS SELECT ts % 5 AS g, 2 * COUNT(*) AS n FROM c GROUP BY ts % 5"
    for name, text in [("t", doubled), ("w", ""), ("c", "")]:
        it.sql(f"ALTER QUERY {name} REBUILD {text}")
        for _ in attempts():
            it.send("s", ticks(sent, sent + 70))
            sent += 70
            if not it.server.rebuilds():
                break

    assert not it.server.rebuilds()
    it.expect("SELECT * FROM t", [0, 2 * sent])
    it.expect("SELECT COUNT(*), MIN(n), MAX(n) FROM w", [(sent - 1) // 60, 60, 60])


@case
def a_rebuild_is_cancelled_or_starts_at_a_time_or_moves(it: Service) -> None:
    it.source("s", "k STRING KEY, v INT")
    now = int(time.time())
    it.send("s", ticks(0, 70), timestamp=now * 1000 - HOUR)
    it.send("s", ticks(0, 30), timestamp=now * 1000)
    it.sql(
        "CREATE STREAM c AS SELECT * FROM s; CREATE TABLE t AS SELECT k, SUM(v) AS n FROM c GROUP BY k"
    )
    it.expect("SELECT n FROM t", [100])

    it.sql("ALTER QUERY c REBUILD AS SELECT k, 9 AS v FROM s; ALTER QUERY c CANCEL REBUILD")
    it.rebuild("ALTER QUERY c REBUILD AS SELECT k, v * 2 AS v FROM s")
    it.send("s", ticks(0, 5))
    it.expect("SELECT n FROM t", [110])

    since = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(now - 60))
    it.rebuild(f"ALTER QUERY t REBUILD FROM '{since}'")
    it.expect("SELECT n FROM t", [40])

    by_value = "AS SELECT v, COUNT(*) AS n FROM c GROUP BY v"
    it.refused(f"ALTER QUERY t REBUILD {by_value}", "its key changes")
    it.refused("ALTER QUERY t REBUILD FROM 'soon'", "'soon' is no time")
    it.refused("ALTER QUERY c REBUILD AS SELECT * FROM c", "its own results")
    it.rebuild(f"ALTER QUERY t REBUILD WITH (KAFKA_TOPIC='{it.prefix}moved') {by_value}")
    it.expect("SELECT * FROM t", [1, 100], [2, 5])

    it.sql("DROP TABLE t; DROP STREAM c")
    until("the groups to go", lambda: it.prefix not in it.tool("group", "list"))
    assert "REBUILD" in it.sql("CREATE STREAM c AS SELECT * FROM s")
    assert "REBUILD" in it.sql("INSERT INTO c SELECT * FROM s")


@case
def the_steps_of_a_refusal_move_a_chain(it: Service) -> None:
    it.source("s")
    it.send("s", ticks(0, 10))
    it.sql("CREATE STREAM c AS SELECT k, v FROM s; CREATE STREAM d AS SELECT * FROM c")
    it.sql("CREATE TABLE t AS SELECT k, SUM(CAST(v AS INT)) AS n FROM d GROUP BY k")
    it.expect("SELECT n FROM t", [10])

    advice = it.refused("ALTER QUERY c REBUILD AS SELECT k, '3' AS v FROM s", "`V` INTEGER changes")
    steps = re.findall(r"^((?:PAUSE|ALTER|RESUME) [^;]*);", advice, re.MULTILINE)
    for step in steps:
        it.rebuild(step)
        it.send("s", ticks(0, 1))
    it.expect("SELECT n FROM t", [3 * (10 + len(steps))])


@case
def a_file_of_queries_is_edited(it: Service) -> None:
    it.source("s")
    file = it.server.folder / "queries.sql"
    it.server.command_line += ["--queries-file", str(file)]
    source = f"CREATE STREAM s ({EVENTS}) WITH (KAFKA_TOPIC='{it.prefix}s', VALUE_FORMAT='JSON');"
    copy = "CREATE STREAM c AS SELECT * FROM s;"
    insert = "INSERT INTO c SELECT * FROM s WHERE v = {};"
    total = "CREATE TABLE t AS SELECT k, {} FROM s GROUP BY k;"
    count = total.format("COUNT(*) AS n, SUM(ts - ts + 5) AS total")

    texts = [copy + insert.format(1) + count, count + copy + insert.format(2) + insert.format(1)]
    for runs, text in enumerate(texts, 1):
        file.write_text(source + text)
        it.restart()
        it.send("s", ticks(0, 10))
        until_matches(lambda: it.values("T")[-1:], [{"N": 10 * runs, "TOTAL": 50 * runs}])
        until_matches(lambda: len(it.values("C")), 20 * runs)

    # The second start is in the middle of the rebuild, and the third one after it.
    file.write_text(source + total.format("SUM(ts - ts + 7) AS total, COUNT(*) AS n"))
    it.restart()
    for runs in [3, 4]:
        it.restart()
        it.send("s", ticks(0, 10))
        until_matches(lambda: it.values("T")[-1:], [{"N": 10 * runs, "TOTAL": 70 * runs}])
        it.server.await_swap()

    file.write_text(source + "CREATE TABLE t AS SELECT v, COUNT(*) AS n FROM s GROUP BY v;")
    command = [*it.server.command_line, "--override=listeners=http://127.0.0.1:0"]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert "cannot be rebuilt: its key changes" in ended.stderr, ended.stderr


@case
def deleted_input_is_reported_until_it_is_accepted(it: Service) -> None:
    it.source("s")
    it.sql("CREATE STREAM c AS SELECT * FROM s")
    it.sql(
        "SET 'mainstem.fail.on.lost.input'='false';"
        " CREATE TABLE t AS SELECT k, COUNT(*) AS n FROM s GROUP BY k"
    )
    it.send("s", ticks(0, 100))
    it.expect("SELECT n FROM t", [100])
    it.expect("SELECT COUNT(*) FROM c", [100])

    it.server.kill()
    it.send("s", ticks(0, 200))
    file = it.server.folder / "offsets.json"
    partition = {"topic": it.prefix + "s", "partition": 0, "offset": 250}
    file.write_text(json.dumps({"version": 1, "partitions": [partition]}))
    it.tool("kafka-delete-records", "--offset-json-file", str(file))
    it.server.start()
    it.expect("SELECT n FROM t", [150])
    until_matches(lambda: it.sql("SHOW QUERIES"), "were deleted before they were read")
    it.sql("ALTER QUERY c ACCEPT LOSS")
    it.expect("SELECT COUNT(*) FROM c", [150])
    it.sql("DROP STREAM c")

    it.restart()
    until_matches(lambda: it.count("lost"), 150)
    assert "ACCEPT LOSS" in it.tool(
        "doctor", "--sql", it.server.url, "--parts", "queries", check=False
    )
    it.refused("ALTER QUERY t REBUILD", "before offset 250 are deleted")
    it.sql("ALTER QUERY t ACCEPT LOSS")
    it.send("s", ticks(0, 1))
    it.expect("SELECT n FROM t", [151])
    it.fall_idle()
    assert it.count("lost") == 0
    it.rebuild("ALTER QUERY t REBUILD ACCEPT LOSS")
    it.expect("SELECT n FROM t", [51])


@case
def state_without_offsets_stops_a_query_until_a_rebuild(it: Service) -> None:
    it.source("s")
    it.sql("CREATE TABLE t AS SELECT k, COUNT(*) AS n FROM s GROUP BY k")
    it.send("s", ticks(0, 100))
    it.expect("SELECT n FROM t", [100])

    # The offsets go with their topic.
    it.server.kill()
    it.tool("topic", "delete", it.prefix + "s", "--yes")
    it.tool("topic", "create", it.prefix + "s", "--partitions", "1")
    it.send("s", ticks(0, 10))
    it.server.start()
    doctor = ["doctor", "--sql", it.server.url, "--parts", "queries"]
    until_matches(lambda: it.tool(*doctor, check=False), "REBUILD")

    it.rebuild("ALTER QUERY t REBUILD")
    it.expect("SELECT n FROM t", [10])
    assert "has lost its position" not in it.tool(*doctor, check=False)


@case
def a_lookup_finds_the_current_row_or_counts_its_misses(it: Service) -> None:
    it.source("s", partitions=2)
    for table, partitions in [("c", 2), ("d", 3)]:
        it.source(table, "k STRING PRIMARY KEY, country STRING", partitions=partitions)
        it.send(table, [("a", {"country": "CH"})])
    it.send("s", ticks(0, 500))

    join = "CREATE STREAM {} AS SELECT t.k, country FROM s JOIN {} t ON {} = t.k"
    now = " FOR SYSTEM_TIME AS OF PROCTIME()"
    it.sql(join.format("plain", "c", "s.k"))
    joins = [("j1", "c" + now, "s.k"), ("j2", "d" + now, "s.k"), ("j3", "c" + now, "LCASE(s.k)")]
    it.sql(";".join(join.format(*parts) for parts in joins))
    for name, _, _ in joins:
        it.expect(f"SELECT COUNT(*) FROM {name}", [500])
    until_matches(lambda: it.count("olderThanTable"), 500)


@case
def a_temporal_join_gets_every_version(it: Service) -> None:
    it.source("s")
    it.source("r")
    it.source("t", "k STRING PRIMARY KEY, v INT, ts BIGINT")
    it.sql(
        "CREATE TABLE rates AS SELECT * FROM r QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) = 1"
    )
    join = "CREATE STREAM {} AS SELECT s.k, x.v AS rate FROM s JOIN {} FOR SYSTEM_TIME AS OF s.ts x ON s.k = x.k"
    assert "every version" in it.sql(join.format("j", "rates"))
    it.sql(join.format("again", "t"))
    it.fall_idle()

    # The versions span four days, and are kept although the stream is idle.
    it.send("r", [("a", {"v": number, "ts": START + number * 10 * HOUR}) for number in range(10)])
    it.send("t", ticks(0, 1))
    it.send("t", [("a", None)], timestamp=START + 900)
    it.send("t", ticks(1, 2, 500))
    it.expect("SELECT v FROM rates", [9])
    it.fall_idle()
    it.send("s", ticks(0, 100, HOUR))
    it.expect("SELECT COUNT(*), SUM(rate) FROM j", [100, 450])
    it.expect("SELECT COUNT(*) FROM again", [100])


@case
def sources_declare_their_lateness_and_their_pauses(it: Service) -> None:
    it.source("s", more=", IDLE_TIMEOUT='1 HOUR'", partitions=2)
    it.source("l", more=", LATENESS='30 SECONDS'")
    it.send("s", ticks(0, 10), partition=1)
    it.send("s", ticks(0, 121), partition=0)
    it.send("l", ticks(0, 80))
    it.sql(f"CREATE STREAM w AS {COUNTS.format('s')}; CREATE STREAM x AS {COUNTS.format('l')}")
    it.sql(
        "CREATE TABLE y AS SELECT k, COUNT(*) AS n FROM l WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY k EMIT FINAL"
    )
    it.fall_idle()

    it.send("s", ticks(10, 121), partition=1)
    it.send("l", ticks(55, 56) + ticks(80, 100))
    it.expect("SELECT n FROM w", [120], [120])
    it.expect("SELECT n FROM x", [61])
    it.expect("SELECT n FROM y", [61])


@case
def a_join_keeps_its_rows_for_an_idle_side(it: Service) -> None:
    it.source("s")
    it.source("p")
    it.sql(f"CREATE STREAM j AS SELECT s.k, p.v FROM s JOIN p {IN_RANGE}")
    it.send("s", ticks(0, 600, 10 * MINUTE))
    it.fall_idle()
    it.send("p", ticks(0, 600, 10 * MINUTE))
    it.expect("SELECT COUNT(*) FROM j", [600])


@case
def windows_close_behind_an_outer_join_and_behind_copies(it: Service) -> None:
    it.source("s")
    it.source("p")
    it.send("s", ticks(0, 630))
    it.sql(
        f"CREATE STREAM j WITH (TIMESTAMP='ts') AS SELECT s.k, s.ts AS ts FROM s LEFT JOIN p {IN_RANGE}"
    )
    it.sql("CREATE STREAM c AS SELECT * FROM s; CREATE STREAM d AS SELECT * FROM c")
    it.sql(f"CREATE STREAM w AS {COUNTS.format('j')}; CREATE STREAM x AS {COUNTS.format('d')}")
    it.expect("SELECT COUNT(*), SUM(n) FROM w", [9, 540])
    it.expect("SELECT COUNT(*), SUM(n) FROM x", [10, 600])

    it.rebuild("ALTER QUERY j REBUILD")
    it.send("s", ticks(630, 750))
    it.expect("SELECT COUNT(*), SUM(n) FROM w", [11, 660])
    assert it.count("late") == 0


@case
def filtered_rows_close_windows(it: Service) -> None:
    it.source("s")
    it.source("p")
    it.send("s", [("a", {"v": 500, "ts": START}), *ticks(1, 900, 10_000)])
    it.sql("CREATE STREAM rare AS SELECT * FROM s WHERE v = 500")
    alerts = [
        "k, COUNT(*) AS n FROM s WINDOW TUMBLING (SIZE 1 MINUTE) WHERE v = 500 GROUP BY k",
        "v, COUNT(*) AS n FROM s WINDOW SESSION (1 MINUTE) WHERE v = 500 GROUP BY v",
        "k, COUNT(*) AS n FROM rare WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY k",
    ]
    for number, alert in enumerate(alerts):
        it.sql(f"CREATE TABLE a{number} AS SELECT {alert} EMIT FINAL")
    it.sql(
        "CREATE STREAM a3 AS SELECT r.k, 1 AS n FROM (SELECT * FROM s WHERE v = 500) r "
        "LEFT JOIN p WITHIN 1 MINUTE GRACE PERIOD 0 SECONDS ON r.k = p.k"
    )
    for number in range(4):
        it.expect(f"SELECT n FROM a{number}", [1])


@case
def dead_letters_are_the_source_records(it: Service) -> None:
    it.source("s")
    queue = "SET 'errors.dead.letter.queue.topic.name'='" + it.prefix + "{}';"
    it.send("s", [*ticks(0, 100), ("a", None)])
    it.sql(queue.format("late") + f"CREATE STREAM w AS {COUNTS.format('s')}")
    skip = "SET 'mainstem.sql.skip.failed.rows'='true';"
    it.sql(queue.format("failed") + skip + "CREATE STREAM q AS SELECT k, 1 / v AS q FROM s")
    it.expect("SELECT SUM(n) FROM w", [60])

    bad = {"v": 0, "ts": START, "unused": "text"}
    it.send("s", [*ticks(100, 400), ("a", bad)])
    it.expect("SELECT SUM(n) FROM w", [360])
    until_matches(lambda: [it.values("late"), it.values("failed")], [[bad], [bad]])
    it.sql("TERMINATE ALL")
    it.tool("connect", "dlq", "replay", it.prefix + "late")
    assert it.values("s")[-2:] == [bad, bad]


@case
def the_clock_corrupts_no_aggregate(it: Service) -> None:
    it.source("users", "id STRING PRIMARY KEY, country STRING, seen BIGINT")
    recent = "FROM users WHERE seen > UNIX_TIMESTAMP()"
    warnings = it.sql(
        f"CREATE TABLE active AS SELECT country, COUNT(*) AS n {recent} GROUP BY country"
    )
    assert "reads the clock" in warnings and "HAVING COUNT(*) > 0" in warnings
    it.sql(f"CREATE TABLE online AS SELECT * {recent}")
    age = "UNIX_TIMESTAMP() - seen"
    it.sql(f"CREATE TABLE ages AS SELECT {age} AS age, COUNT(*) AS n FROM users GROUP BY {age}")

    def is_counted() -> bool:
        it.send("users", [("u", {"country": "CH", "seen": int(time.time() + 3) * 1000})])
        time.sleep(3)
        return it.rows("SELECT n FROM active") == [[1]] and bool(it.rows("SELECT id FROM online"))

    until("the user to count", is_counted)
    it.expect("SELECT n FROM ages WHERE n <> 0", [1])
    it.send("users", [("u", None)])
    it.expect("SELECT n FROM ages WHERE n <> 0")
    it.expect("SELECT n FROM active", [0])
    it.expect("SELECT id FROM online")


@case
def numbers_widen_and_other_meanings_warn(it: Service) -> None:
    it.source("s", "k STRING KEY, v INT, big BIGINT")
    it.source("narrow", "id INT PRIMARY KEY, n INT")
    it.source("wide", "id BIGINT PRIMARY KEY, n INT")
    it.sql("INSERT INTO narrow VALUES (1, 7); INSERT INTO wide VALUES (1, 8)")
    it.send("s", [("a", {"v": 1, "big": 1}), ("a", {"v": 2, "big": 2**32 + 1})])
    it.sql("CREATE STREAM a AS SELECT id, n FROM s JOIN narrow ON big = id")
    it.sql("CREATE STREAM b AS SELECT id, n FROM s JOIN wide ON v = id")
    it.expect("SELECT n FROM a", [7])
    it.expect("SELECT n FROM b", [8])
    it.expect(
        "SELECT CASE WHEN v = 2 THEN big WHEN v = 3 THEN 0.5 ELSE 0 END FROM s", [0], [2**32 + 1]
    )

    it.sql("SET 'mainstem.sql.state.retention.ms'='31536000000'")
    assert "variance" in it.sql("CREATE TABLE d AS SELECT k, STDDEV_SAMP(v) FROM s GROUP BY k")
    warnings = it.sql(
        "CREATE STREAM e AS SELECT k, REGEXP_EXTRACT(k, 'a'), FROM_UNIXTIME(big) FROM s"
    )
    assert "pattern first" in warnings and "milliseconds" in warnings
    it.source("events")
    it.source("archive")
    assert "raise its retention.ms" in it.sql("INSERT INTO archive SELECT * FROM events")
    missing = "CREATE SOURCE TABLE m (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='missing', FORMAT='JSON', {})"
    it.refused(missing.format("PARTITIONS=1"), "only reads a topic")
    it.refused(missing.format("LATENESS='-1 SECONDS'"), "LATENESS cannot be")


def passes(options: argparse.Namespace, run: Callable[[Service], None]) -> bool:
    service, began = Service(options, run.__name__), time.monotonic()
    try:
        run(service)
    except AssertionError, OSError, subprocess.SubprocessError:
        print(f"{run.__name__} FAILS: {traceback.format_exc()}", file=sys.stderr)
        return False
    finally:
        service.server.kill()
    print(f"{run.__name__} passes after {time.monotonic() - began:.0f} s", flush=True)
    return True


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("bootstrap")
    parser.add_argument("folder", type=Path, help="for the state and the logs of the servers")
    parser.add_argument(
        "words", nargs="*", default=[""], help="runs the cases with one in their name"
    )
    options = parser.parse_args()

    chosen = [run for run in CASES if any(word in run.__name__ for word in options.words)]
    with ThreadPoolExecutor(7) as pool:
        outcomes = list(pool.map(lambda run: passes(options, run), chosen))
    sys.exit(not all(outcomes))


if __name__ == "__main__":
    main()
