"""A connector whose class is not built in."""

import shutil
from pathlib import Path

import pytest
from workers import PUBLISHED

from suitekit.processes import run
from suitekit.servers import folder


@pytest.fixture(scope="session")
def counter() -> Path:
    """The jar of `Counter.java`."""
    classes = folder()
    source = Path(__file__).with_name("Counter.java")
    run("javac", "-J-XX:TieredStopAtLevel=1", "-cp", PUBLISHED / "libs/*", "-d", classes, source)
    archive = Path(shutil.make_archive(str(folder() / "counter-1.0"), "zip", classes))
    return archive.rename(archive.with_suffix(".jar"))
