"""Runs the whole platform for hours, and checks that memory, files and disk level off.

`cargo xtask bench soak [--minutes 120]` runs it. Retentions are minutes instead of days. The first
third of the run fills them, and the peaks of the last third are compared with those of the second.
"""

import argparse
import itertools
import json
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from soak_load import FAILURES, Load

from suitekit.measurements import cpu_seconds, open_files, own_memory_mib, report
from suitekit.processes import start, stop

SAMPLE_INTERVAL_S = 15
# A peak may rise by a tenth, and by this much, because the activities coincide by chance.
TOLERANCE = {"MiB": 1, "files": 12, "threads": 12}
MAX_FAILED_SHARE = 0.05

MINUTE_MS = 60_000
SETTINGS = {
    "log.retention.ms": 3 * MINUTE_MS,
    "log.roll.ms": MINUTE_MS,
    "log.retention.check.interval.ms": MINUTE_MS // 4,
    "log.cleaner.delete.retention.ms": 3 * MINUTE_MS,
    "offsets.retention.minutes": 3,
    "offsets.retention.check.interval.ms": MINUTE_MS,
    "producer.id.expiration.ms": 3 * MINUTE_MS,
    "producer.id.expiration.check.interval.ms": MINUTE_MS,
    "transactional.id.expiration.ms": 3 * MINUTE_MS,
    "transaction.remove.expired.transaction.cleanup.interval.ms": MINUTE_MS,
    "metadata.log.max.snapshot.interval.ms": 3 * MINUTE_MS,
    "mainstem.sql.state.memory.bytes": 32 << 20,
}

# Values by their name and unit.
Sample = Counter[tuple[str, str]]


class Activity(threading.Thread):
    """Repeats one kind of work. A failed turn is printed and counted, and the next one follows."""

    def __init__(self, work: Callable[[int], None], pause_s: int) -> None:
        super().__init__(name=work.__name__, daemon=True)
        self.work, self.pause_s = work, pause_s
        self.passed = self.failed = 0
        self.stopping = threading.Event()

    def run(self) -> None:
        for turn in itertools.count(1):
            try:
                self.work(turn)
                self.passed += 1
            except FAILURES as error:
                self.failed += 1
                print(f"{time.strftime('%T')} {self.name} {turn} failed: {error!r:.400}")
            if self.stopping.wait(self.pause_s):
                return

    def finish(self) -> bool:
        """Waits for the last turn, and returns whether the activity has worked."""
        has_crashed = not self.is_alive()
        self.stopping.set()
        self.join(300)
        print(f"{self.name}: {self.passed} turns passed, {self.failed} failed")
        is_reliable = self.failed <= MAX_FAILED_SHARE * self.passed
        return is_reliable and not has_crashed and not self.is_alive()


def take_sample(pid: int, data: Path) -> Sample:
    sample = Sample()
    sample["memory", "MiB"] = own_memory_mib(pid)
    sample["threads", "threads"] = len(list(Path(f"/proc/{pid}/task").iterdir()))
    sample["open files", "files"] = open_files(pid)

    for parent, folders, files in os.walk(data):
        # Folders that differ only in numbers count together, such as the partitions of a topic.
        folder = "/".join(Path(parent).relative_to(data).parts[:2])
        kind = re.sub(r"[0-9a-f]{16,}|\d+", "N", folder) + "/"
        for name in folders + files:
            with suppress(FileNotFoundError):
                size = Path(parent, name).stat().st_blocks * 512 / 2**20
                sample.update({("disk", "MiB"): size, ("files on disk", "files"): 1})
                # A sample meets short-lived topics by chance, so they count only in the totals.
                if "brief" not in kind.lower():
                    sample.update({(kind, "MiB"): size, (kind, "files"): 1})
    return sample


def growing(samples: list[Sample]) -> list[str]:
    """Prints the peaks of each third, and returns what has not levelled off."""
    third = len(samples) // 3
    thirds = [samples[:third], samples[third:-third], samples[-third:]]
    found = []
    for name, unit in sorted(set().union(*samples)):
        first, second, last = (max(sample[name, unit] for sample in part) for part in thirds)
        print(f"peaks {first:9.1f} {second:9.1f} {last:9.1f} {unit:8} {name}")
        if not name.endswith("/"):
            report(f"{name}, peak of the second third", unit, second)
            report(f"{name}, peak of the last third", unit, last)
        if last > 1.1 * second + TOLERANCE[unit]:
            found.append(f"{name} grows from {second:.0f} to {last:.0f} {unit}")
    return found


def soak(server: subprocess.Popen[str], data: Path, minutes: float) -> list[str]:
    """Returns the faults of one run."""
    addresses = json.loads(server.stdout.readline())
    print(f"process {server.pid} serves {addresses}")

    load = Load(addresses)
    activities = [Activity(*entry) for entry in load.activities().items()]
    for activity in activities:
        activity.start()

    # Counting samples instead of reading the clock leaves out the time of a suspended machine.
    samples = []
    for _ in range(max(3, round(minutes * 60 / SAMPLE_INTERVAL_S))):
        time.sleep(SAMPLE_INTERVAL_S)
        assert server.poll() is None, f"the server has ended with {server.returncode}"
        samples.append(take_sample(server.pid, data))
        values = (f"{name} {value:.5g} {unit}" for (name, unit), value in samples[-1].items())
        print(time.strftime("%T"), f"CPU {cpu_seconds(server.pid):.0f} s,", ", ".join(values))
    seconds = len(samples) * SAMPLE_INTERVAL_S
    report("CPU", "% of a core", 100 * cpu_seconds(server.pid) / seconds)

    # The writer is the first activity. It ends last, because the others wait for its records.
    faults = [f"{it.name} fails or hangs" for it in reversed(activities) if not it.finish()]
    if not load.is_view_exact():
        faults.append("the view has a wrong total")
    faults += [f"the topic {name} is left over" for name in load.leftover_topics()]
    return faults + growing(samples)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=120)
    minutes = parser.parse_args().minutes
    sys.stdout.reconfigure(line_buffering=True)

    with tempfile.TemporaryDirectory(prefix="mainstem-soak-") as data:
        command = [os.environ["MAINSTEM"], "dev", "--json", "--free-ports", "--data-dir", data]
        overrides = [f"--override={key}={value}" for key, value in SETTINGS.items()]
        server = start(*command, *overrides, stdout=subprocess.PIPE)
        try:
            faults = soak(server, Path(data), minutes)
        finally:
            stop(server)
    print("verdict:", "; ".join(faults) or "everything levels off")
    sys.exit(bool(faults))


if __name__ == "__main__":
    main()
