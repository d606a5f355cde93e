"""Runs Apache Kafka's own integration tests, with $MAINSTEM_BINARY in the place of each node.

The verdicts are in OUTPUT/results.tsv, and a run with the same OUTPUT goes on after them:

  pass
  wording  it passes, but for the text of an error
  cannot   it needs the inside of Kafka's broker, or a Java class there; see also internals.txt
  fail     this fails the suite, unless differences.txt gives a reason
"""

import argparse
import subprocess
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from adapter import HERE, JVM_OPTIONS, class_path, entries

from suitekit.checks import run_check

# The exit code with which the runner asks for a new JVM.
RESTART = 3
# So many of the tests with a verdict must hold, in a run of all.txt.
MIN_SHARE = 0.97
# Each JVM has only a loopback, keeps its data in memory, and takes its nodes along when it ends.
ISOLATED = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
ENTER = 'ip link set lo up && mount -t tmpfs none "$0" && cd "$0" && exec "$@"'


class Result(NamedTuple):
    test: str
    verdict: str
    milliseconds: str
    details: str

    @property
    def method(self) -> str:
        """CLASS#METHOD, without the package and the number of the case."""
        return self.test.rpartition(".")[2].rpartition("#")[0]


def methods_in(name: str) -> set[str]:
    return {line.split()[0] for line in entries(HERE / name)}


def read_results(output: Path) -> list[Result]:
    """Returns the last result of each test."""
    internals = methods_in("internals.txt")
    results = {}
    for line in entries(output / "results.tsv"):
        result = Result(*line.split("\t"))
        if result.verdict == "fail" and result.method in internals:
            result = result._replace(verdict="cannot")
        results[result.test] = result
    return list(results.values())


def release_unfinished(output: Path) -> None:
    """Lets the methods run again that an earlier run has claimed and not finished."""
    for claim in output.glob("claims/*"):
        if claim.stat().st_size == 0:
            claim.unlink()


def run_jvm(options: argparse.Namespace, classes: str, selections: list[str]) -> None:
    output = options.output.resolve()
    data = output / "data"
    data.mkdir(parents=True, exist_ok=True)
    properties = [
        f"-Dadapter.output={output}",
        f"-Dadapter.timeout={options.timeout}",
        f"-Djava.io.tmpdir={data}",
    ]
    # Otherwise Mockito attaches its agent from another JVM, which times out on a busy machine.
    agents = [f"-javaagent:{jar}" for jar in classes.split(":") if "byte-buddy-agent" in jar]
    runner = ["-cp", classes, "adapter.Runner", *selections]
    java = ["java", *JVM_OPTIONS, *agents, *properties, *runner]

    code = RESTART
    with (output / "jvm.log").open("a") as log:
        while code == RESTART:
            code = subprocess.call(
                [*ISOLATED, "sh", "-c", ENTER, data, *java], stdout=log, stderr=log
            )
    assert code == 0, f"the JVM ended with {code}; see {log.name}"


def judge(results: list[Result]) -> None:
    assert results, "no test has run"
    excused = methods_in("differences.txt")
    failures = []
    for result in results:
        if result.verdict == "fail" and result.method not in excused:
            failures.append(f"{result.test}: {result.details:.400}")
    assert not failures, "\n".join(failures)
    assert any(result.verdict != "cannot" for result in results), results[0].details


def judge_share(results: list[Result]) -> None:
    verdicts = [result.verdict for result in results if result.verdict != "cannot"]
    share = 1 - verdicts.count("fail") / len(verdicts)
    assert share >= MIN_SHARE, f"only {share:.1%} of the tests hold"


def summary(results: list[Result]) -> str:
    counts = Counter(result.verdict for result in results)
    return ", ".join(f"{count} {verdict}" for verdict, count in counts.most_common())


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("output", type=Path)
    parser.add_argument("cache", type=Path, help="keeps the compiled adapter")
    parser.add_argument("part", choices=["broker", "streams"])
    parser.add_argument("tests", nargs="+", help="a list such as all.txt, CLASS, or CLASS#REGEX")
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("--timeout", type=int, default=180, help="seconds for one test")
    options = parser.parse_args()

    selections = []
    for word in options.tests:
        selections += entries(HERE / options.part / word) if word.endswith(".txt") else [word]
    classes = class_path(options.part, options.cache.resolve())
    release_unfinished(options.output)
    with ThreadPoolExecutor(options.jobs) as pool:
        list(pool.map(lambda _: run_jvm(options, classes, selections), range(options.jobs)))

    results = read_results(options.output)
    by_class = defaultdict(list)
    for result in results:
        by_class[result.test.partition("#")[0]].append(result)
    for name in dict.fromkeys(selection.partition("#")[0] for selection in selections):
        run_check(f"{name.rpartition('.')[2]}: {summary(by_class[name])}", judge, by_class[name])
    if "all.txt" in options.tests:
        run_check(f"all classes: {summary(results)}", judge_share, results)


if __name__ == "__main__":
    main()
