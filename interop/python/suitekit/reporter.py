"""A plug-in of pytest that reports each test to `cargo xtask interop` as a check.

It appends a line of JSON to CHECKS_FILE, and leaves out the tests whose name lacks CHECKS_ONLY.
"""

import json
import os
from pathlib import Path

import pytest

# The setup, the subtests, the call and the teardown of the running test.
phases: list[pytest.TestReport] = []


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    items[:] = [item for item in items if os.environ["CHECKS_ONLY"] in item.nodeid]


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
