"""old_suites.py CACHE [SUITE...]

Runs the quick suites of the last release, or the named ones, unchanged against `$MAINSTEM_BINARY`.
Today's suites can hide a break, because they are changed together with the product.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from suitekit import processes
from suitekit.releases import LAST_RELEASE, ROOT


def check_out(cache: Path) -> Path:
    """Returns a clone at the last release. It is kept, because it has that release's builds."""
    clone = cache / LAST_RELEASE / "clone"
    if not (clone / "Cargo.toml").exists():
        shutil.rmtree(clone, ignore_errors=True)
        processes.run("git", "clone", "--no-checkout", ROOT, clone)
    processes.run("git", "checkout", "--force", "--detach", LAST_RELEASE, cwd=clone)
    return clone


def main(cache: Path, arguments: list[str]) -> int:
    clone = check_out(cache)
    environment = os.environ | {"CARGO_TARGET_DIR": str(clone / "target"), "CARGO_INCREMENTAL": "0"}
    # The old scripts must find their own `suitekit`.
    environment.pop("PYTHONPATH", None)

    if not arguments:
        # Otherwise the first suite compiles them under a time limit, and starves the one beside it.
        build = ["cargo", "test", "--workspace", "--locked", "--no-run"]
        subprocess.check_call(build, cwd=clone, env=environment)

    command = ["cargo", "xtask", "interop", "--quick", *arguments]
    return subprocess.call(command, cwd=clone, env=environment)


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).resolve(), sys.argv[2:]))
