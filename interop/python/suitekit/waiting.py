"""Waits for conditions. The timeout only ends a check that has failed, so it is generous."""

import time
from collections.abc import Callable, Iterator
from typing import Any

TIMEOUT_S = 180


def attempts(timeout_s: float = TIMEOUT_S, max_pause_s: float = 0.2) -> Iterator[None]:
    """Yields at once, and then after growing pauses until the time is over."""
    started = time.monotonic()
    yield
    while (waited := time.monotonic() - started) < timeout_s:
        time.sleep(min(0.05 + waited / 10, max_pause_s))
        yield


def until[T](
    what: str,
    look: Callable[[], T],
    timeout_s: float = TIMEOUT_S,
    ignoring: tuple[type[Exception], ...] = (),
) -> T:
    """Returns the first true result of `look`. An error in `ignoring` means "not yet"."""
    last_error = None
    for _ in attempts(timeout_s):
        try:
            if found := look():
                return found
        except ignoring as error:
            last_error = error
    raise AssertionError(f"waited {timeout_s} s in vain: {what}") from last_error


def until_clear(obstacle: Callable[[], str | None]) -> None:
    """Waits until a function names no obstacle. The pauses grow long, so it may be expensive."""
    for _ in attempts(max_pause_s=5):
        if not (found := obstacle()):
            return
    raise AssertionError(found)


def until_matches(look: Callable[[], object], expected: object) -> None:
    """Waits for a value, or for a text that contains the expected one."""
    for _ in attempts():
        found = look()
        if found == expected or (isinstance(expected, str) and expected in str(found)):
            return
    raise AssertionError(f"{found!s:.1500} instead of {expected!s:.1500}")


def eventually[T](attempt: Callable[..., T], *arguments: Any) -> T:
    """Repeats a call until neither an assertion nor a system call fails in it."""
    for _ in attempts():
        try:
            return attempt(*arguments)
        except (AssertionError, OSError) as error:
            last_error = error
    raise last_error
