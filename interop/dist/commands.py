"""Runs programs, and waits for their results."""

import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

ROOT = Path(__file__).resolve().parents[2]
TIMEOUT_SECONDS = 120
T = TypeVar("T")


def run(*words: str | Path, stdin: str = "", **options: Any) -> str:
    """Returns the output of a program that must succeed."""
    done = subprocess.run(words, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False, **options)
    assert done.returncode == 0, f"{' '.join(map(str, words))}: exit {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout


def eventually(attempt: Callable[..., T], *arguments: Any) -> T:
    """Repeats a call until it succeeds."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            return attempt(*arguments)
        except (AssertionError, OSError):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.3)


def refused(reason: str, attempt: Callable[..., object], *arguments: Any) -> None:
    """Makes a call that must fail, with this text in its error."""
    try:
        result = attempt(*arguments)
    except (AssertionError, OSError) as error:
        contains(str(error), reason)
    else:
        raise AssertionError(f"expected {reason!r}, and got {result!r}")


def contains(text: str, part: str) -> None:
    assert part in text, f"no {part!r} in {text!r}"


def same(found: object, expected: object) -> None:
    assert found == expected, f"{found!r} should be {expected!r}"
