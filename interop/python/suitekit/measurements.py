"""What the benchmarks in Python share. `cargo xtask bench` reads what `report` prints."""

import json
import os
from contextlib import suppress
from pathlib import Path


def report(
    name: str, unit: str, value: float, side: str = "mainstem", jit: float | None = None
) -> None:
    """The side is `mainstem`, `peer` or `limit`. `jit` is the share of its processor time in which the peer's JVM compiled."""
    print(
        json.dumps({"name": name, "unit": unit, "side": side, "value": value, "jit": jit}),
        flush=True,
    )


def report_peer(peer: str, name: str, unit: str, value: float) -> None:
    """Reports the value of one of several peers. The row is compared with the best of them."""
    print(json.dumps({"name": name, "unit": unit, "peer": peer, "value": value}), flush=True)


def seconds_in(stat: str) -> float:
    return sum(int(field) for field in stat.rsplit(")", 1)[1].split()[11:13]) / os.sysconf(
        "SC_CLK_TCK"
    )


def cpu_seconds(pid: int) -> float:
    return seconds_in(Path(f"/proc/{pid}/stat").read_text())


def own_memory_mib(pid: int) -> float:
    """Resident memory without mapped files, such as the program's code."""
    return int(Path(f"/proc/{pid}/status").read_text().split("RssAnon:")[1].split()[0]) / 1024


def written_bytes(pid: int) -> int:
    """What a process has written to files so far."""
    return int(Path(f"/proc/{pid}/io").read_text().split("write_bytes:")[1].split()[0])


def open_files(pid: int) -> int:
    return len(list(Path(f"/proc/{pid}/fd").iterdir()))


def compiler_seconds(pid: int) -> dict[Path, float]:
    """The processor time of each compiler thread of a JVM. These threads come and go."""
    seconds = {}
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(OSError):
            if "CompilerThre" in (stat := (thread / "stat").read_text()):
                seconds[thread] = seconds_in(stat)
    return seconds


class CpuTimer:
    """Counts the processor time of a process from now on."""

    def __init__(self, pid: int) -> None:
        self.pid, self.before, self.compilers = pid, cpu_seconds(pid), compiler_seconds(pid)

    def seconds(self) -> float:
        return max(cpu_seconds(self.pid) - self.before, 0.01)

    def jit_share(self) -> float:
        return (
            sum(now - self.compilers.get(it, 0) for it, now in compiler_seconds(self.pid).items())
            / self.seconds()
        )
