"""Measures how long events take through a sink: `cargo xtask bench event-delay [--seconds N]`.

The delay lasts from the time at which an event was due until a consumer has its committed result.
"""

import argparse
import json
import time
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, Producer, TopicPartition
from view_fixtures import command, kafka

from suitekit.measurements import report
from suitekit.servers import SqlServer

EVENTS_PER_SECOND = 10_000
EVENTS_PER_WRITE = 50
PARTITIONS = 3
PAGES = 1000
WARM_UP_SECONDS = 1
PATIENCE_SECONDS = 60
QUERIES = {
    "filter": "SELECT * FROM {clicks} WHERE page >= 0",
    "lookup": """SELECT due, title FROM {clicks}
        JOIN pages FOR SYSTEM_TIME AS OF PROCTIME() ON id = page""",
}


def write(topic: str, count: int) -> None:
    producer = Producer({"bootstrap.servers": kafka()})
    producer.list_topics(topic)
    began = time.monotonic()
    for first in range(0, count, EVENTS_PER_WRITE):
        due = began + first / EVENTS_PER_SECOND
        time.sleep(max(0, due - time.monotonic()))
        for number in range(first, first + EVENTS_PER_WRITE):
            page = number % PAGES
            producer.produce(topic, f'{{"page": {page}, "due": {due}}}', str(page))
        producer.poll(0)
    assert producer.flush(PATIENCE_SECONDS) == 0


def read_delays(topic: str, count: int) -> list[float]:
    consumer = Consumer({"bootstrap.servers": kafka(), "group.id": topic})
    consumer.assign([TopicPartition(topic, it, 0) for it in range(PARTITIONS)])

    delays = []
    for _ in range(count):
        record = consumer.poll(PATIENCE_SECONDS)
        assert record, f"only {len(delays)} of {count} events have arrived"
        delays.append(time.monotonic() - json.loads(record.value())["due"])
    consumer.close()
    return delays


def measure(server: SqlServer, name: str, seconds: int) -> None:
    clicks, results = f"{name}_clicks", f"{name}_results"
    command("topic", "create", clicks, "--partitions", PARTITIONS)
    server.query(f"CREATE SOURCE {clicks} (page int, due float8) FROM KAFKA (topic = '{clicks}')")
    query = QUERIES[name].format(clicks=clicks)
    server.query(f"CREATE SINK {results} FROM ({query}) INTO KAFKA (topic = '{results}')")
    server.query(f"FLUSH {results}")

    count = (WARM_UP_SECONDS + seconds) * EVENTS_PER_SECOND
    with ThreadPoolExecutor() as pool:
        reader = pool.submit(read_delays, results, count)
        write(clicks, count)
        delays = sorted(reader.result()[WARM_UP_SECONDS * EVENTS_PER_SECOND :])

    p99 = delays[len(delays) * 99 // 100]
    report(f"p99 of a {name} at {EVENTS_PER_SECOND:,} events a second", "ms", p99 * 1000)
    server.query(f"DROP SINK {results}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=15)
    seconds = parser.parse_args().seconds

    server = SqlServer(kafka())
    server.query("CREATE TABLE pages (id int PRIMARY KEY, title text)")
    server.query(f"INSERT INTO pages SELECT n, 'page ' || n FROM generate_series(0, {PAGES - 1}) n")
    for name in QUERIES:
        measure(server, name, seconds)
    server.stop()


if __name__ == "__main__":
    main()
