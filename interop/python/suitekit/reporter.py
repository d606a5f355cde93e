"""A plug-in of pytest that reports each test to `cargo xtask interop` as a check.

It appends a line of JSON to CHECKS_FILE. A test runs only if its name contains CHECKS_ONLY, and one
of the lines of CHECKS_ANY_OF.
"""

import json
import os
from pathlib import Path

import pytest

# The setup, the subtests, the call and the teardown of the running test.
phases: list[pytest.TestReport] = []


def is_selected(name: str) -> bool:
    # An empty variable gives one empty line, which every name contains.
    choices = os.environ.get("CHECKS_ANY_OF", "").split("\n")
    return os.environ["CHECKS_ONLY"] in name and any(text in name for text in choices)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    items[:] = [item for item in items if is_selected(item.nodeid)]


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    phases.append(report)


def pytest_runtest_logfinish(nodeid: str) -> None:
    errors = [f"{phase.head_line}\n{phase.longreprtext}" for phase in phases if phase.failed]
    check = {
        "name": nodeid,
        "seconds": phases[-1].stop - phases[0].start,
        "error": "\n".join(errors) or None,
        "skipped": next((phase.longreprtext for phase in phases if phase.skipped), None),
    }
    phases.clear()

    with Path(os.environ["CHECKS_FILE"]).open("a") as file:
        print(json.dumps(check), file=file)
