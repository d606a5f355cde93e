"""Checks the libraries as their users get them: `run.py CACHE OUR_BROKER KAFKA_BROKER`."""

import signal
import sys
import tempfile
from pathlib import Path

import msk
import service
from packages import GUIDES, Project

from suitekit import processes
from suitekit.checks import run_check

SPEED_RECORDS = 1_000_000


def compare_speed(program: Path, jars: Path, bootstrap: str) -> None:
    """Calls of 10 ms, for 1,000 keys on one partition."""
    topic = service.fill_topic(bootstrap, 1, [number % 1000 for number in range(SPEED_RECORDS)])
    arguments = (bootstrap, topic, SPEED_RECORDS)
    ours = int(processes.run(program, *arguments))
    source = Path(__file__).with_name("WorkersPerf.java")
    theirs = int(processes.run("java", "-cp", jars / "*", source, *arguments))
    print(f"figure: records a second: {ours}, and {theirs} with Parallel Consumer", file=sys.stderr)
    assert ours > theirs


def main(folder: Path, cache: Path, ours: str, kafka: str) -> None:
    for mechanism in msk.LOGINS:
        run_check(f"the token for {mechanism} is Amazon's", msk.check, folder, mechanism)

    project = Project(folder, cache / "target")
    run_check("the libraries can be packaged", project.create)
    run_check("the client without features needs few packages", project.check_weight)
    run_check("the packages compile with all features", project.check_all)
    for guide in GUIDES:
        run_check(f"the program of {guide}.md compiles", project.check_guide, guide)

    program = project.program("service")
    for broker, bootstrap in (("Mainstem", ours), ("Apache Kafka", kafka)):
        for protocol, how in (
            ("classic", signal.SIGTERM),
            ("consumer", signal.SIGTERM),
            ("classic", signal.SIGKILL),
        ):
            name = f"a service on {broker}, with the protocol {protocol} and {how.name}"
            run_check(name, service.check, program, bootstrap, protocol, how)

    run_check(
        "ahead of Parallel Consumer",
        compare_speed,
        project.program("workers_perf"),
        cache / "java/libs",
        ours,
    )


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as outside:
        main(Path(outside), Path(sys.argv[1]), *sys.argv[2:])
