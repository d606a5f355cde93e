"""Assertions about the results of commands."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
TIMEOUT_SECONDS = 120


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
