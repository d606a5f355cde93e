"""Watermarks outlast an outage of the broker, new partitions and the loss of a server."""

import json
import time
from collections.abc import Callable

from test_table_outage import Broker
from timed_fixtures import at, flushed, statuses

from suitekit.processes import kill, run, stop
from suitekit.servers import MAINSTEM, SqlServer

# Longer than a worker waits for the ends of its partitions.
OUTAGE_SECONDS = 6


def test_no_fault_makes_a_row_late(start_sql_server: Callable[..., SqlServer]) -> None:
    broker = Broker()
    first, second = (start_sql_server(broker.address) for _ in range(2))
    minutes = []

    def command(*arguments: object, stdin: str = "") -> None:
        run(MAINSTEM, *arguments, "--bootstrap-server", broker.address, stdin=stdin)

    def write_minute(partitions: int) -> None:
        start = 60 * len(minutes)
        lines = "".join(json.dumps({"ts": str(at(start + it))}) + "\n" for it in range(50))
        for partition in range(partitions):
            command("produce", "ticks", "-p", partition, stdin=lines)
        minutes.append((at(start), 50 * partitions))

    def check(server: SqlServer) -> None:
        assert sorted(flushed(server, "minutes")) == minutes[:-1]
        assert statuses(server.http)["minutes"]["lateRows"] == 0

    command("topic", "create", "ticks", "--partitions", 2)
    first.query(
        """CREATE SOURCE ticks (ts timestamptz, WATERMARK FOR ts AS ts)
        FROM KAFKA (idle_timeout = 'unlimited')"""
    )
    first.query(
        """CREATE MATERIALIZED VIEW minutes WITH (partitions = 2) AS SELECT window_start, count(*)
        FROM TUMBLE(ticks, ts, '1 min') GROUP BY 1 EMIT ON WINDOW CLOSE"""
    )
    write_minute(2)
    write_minute(2)
    check(second)

    write_minute(2)
    kill(broker.process)
    time.sleep(OUTAGE_SECONDS)
    broker.start()
    write_minute(2)
    check(first)

    command("topic", "alter", "ticks", "--partitions", 5)
    write_minute(5)
    write_minute(5)
    check(second)

    write_minute(5)
    kill(first.process)
    write_minute(5)
    check(second)

    second.stop()
    stop(broker.process)
