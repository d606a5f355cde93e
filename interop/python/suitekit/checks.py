"""Reports checks to `cargo xtask interop`, with one line of JSON for each."""

import json
import sys
import time
import traceback
from collections.abc import Callable


def run_check(name: str, function: Callable[..., object], *arguments: object) -> None:
    # The harness shows the end of this output when it kills a script that hangs.
    print(f"started: {name}", file=sys.stderr, flush=True)

    started = time.monotonic()
    error = None
    try:
        function(*arguments)
    except Exception:  # noqa: BLE001 (the other checks go on)
        error = traceback.format_exc()

    # One write, so that the lines of several threads do not mix.
    line = json.dumps({"name": name, "seconds": time.monotonic() - started, "error": error})
    print(f"{line}\n", end="", flush=True)
