"""Runs the client's example `service` against an HTTP server that fails one call in twenty."""

import contextlib
import random
import signal
import subprocess
import sys
import threading
import time
import uuid
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

from suitekit import processes
from suitekit.waiting import until

KEYS = 200
RECORDS = 12_000


def fill_topic(bootstrap: str, partitions: int, keys: list[int]) -> str:
    """Writes a record for each key to a new topic. Its value has the key and the key's count."""
    topic = f"calls-{uuid.uuid4()}"
    admin = AdminClient({"bootstrap.servers": bootstrap})
    admin.create_topics([NewTopic(topic, partitions)])[topic].result()

    producer = Producer(
        {
            "bootstrap.servers": bootstrap,
            "enable.idempotence": True,
            "queue.buffering.max.messages": 0,
        }
    )
    counts: Counter[int] = Counter()
    for key in keys:
        producer.produce(topic, key=str(key), value=f"{key} {counts[key]}")
        counts[key] += 1
    assert producer.flush(120) == 0
    return topic


class Judge(ThreadingHTTPServer):
    """Counts the calls that succeed, and notes those that come before their turn."""

    request_queue_size = 1024

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Call)
        self.lock = threading.Lock()
        self.random = random.Random(1)
        self.expected: Counter[int] = Counter()
        self.handled = 0
        self.repeated = 0
        self.too_early: list[tuple[int, int]] = []

    def status_of(self, key: int, number: int) -> int:
        with self.lock:
            if number > self.expected[key]:
                self.too_early.append((key, number))
            if self.random.randrange(20) == 0:
                return 503
            if number < self.expected[key]:
                self.repeated += 1
            else:
                self.expected[key] = number + 1
                self.handled += 1
            return 200


class Call(BaseHTTPRequestHandler):
    server: Judge

    def do_POST(self) -> None:
        key, number = map(int, self.rfile.read(int(self.headers["Content-Length"])).split())
        time.sleep(0.1)
        self.send_response_only(self.server.status_of(key, number))
        with contextlib.suppress(ConnectionError):
            self.end_headers()


def check(program: Path, bootstrap: str, protocol: str, how: signal.Signals) -> None:
    """Instances join, and are ended with this signal, while the records are handled."""
    topic = fill_topic(bootstrap, 4, random.Random(2).choices(range(KEYS), k=RECORDS))
    judge = Judge()
    threading.Thread(target=judge.serve_forever, daemon=True).start()
    settings = [
        f"bootstrap.servers={bootstrap}",
        f"group.id={topic}",
        f"group.protocol={protocol}",
        "auto.offset.reset=earliest",
    ]
    if how == signal.SIGKILL:
        settings.append("session.timeout.ms=6000")

    def start() -> subprocess.Popen[str]:
        return processes.start(
            program, topic, f"127.0.0.1:{judge.server_port}", *settings, stdout=sys.stderr
        )

    def wait_for(count: int) -> None:
        until(f"{count} handled records", lambda: judge.handled >= count or judge.too_early)
        assert not judge.too_early, judge.too_early[:10]

    instance = start()
    for tenths in (1, 4, 7):
        wait_for(RECORDS * tenths // 10)
        older, instance = instance, start()
        wait_for(RECORDS * (tenths + 2) // 10)
        processes.stop(older, how)
        assert older.returncode == (0 if how == signal.SIGTERM else -how)
    wait_for(RECORDS)
    processes.stop(instance)
    judge.shutdown()

    print(f"figure: {judge.repeated} of {RECORDS} calls were repeated", file=sys.stderr)
    assert how == signal.SIGKILL or judge.repeated < RECORDS / 100
