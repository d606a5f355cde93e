"""old_binary.py CACHE

Compiles the last release once, into CACHE, unless `$MAINSTEM_OLD_BINARY` names its binary.
Prints the path of that binary.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from suitekit.releases import LAST_RELEASE, unpack_last_release


def compile_last_release(cache: Path) -> Path:
    binary = cache / LAST_RELEASE / "mainstem"
    if binary.exists():
        return binary

    binary.parent.mkdir(parents=True, exist_ok=True)
    # Outside the checkout, where cargo finds no settings of this version.
    with tempfile.TemporaryDirectory() as scratch:
        sources = unpack_last_release(Path(scratch))
        build = ["cargo", "build", "--locked", "--no-default-features", "--target-dir=target"]
        subprocess.run(build, cwd=sources, check=True)
        shutil.move(sources / "target/debug/mainstem", binary)
    return binary


def old_binary(cache: Path) -> Path:
    return Path(os.environ.get("MAINSTEM_OLD_BINARY") or compile_last_release(cache)).resolve()


if __name__ == "__main__":
    print(old_binary(Path(sys.argv[1])))
