"""old_binary.py CACHE [RELEASE]

Compiles a release once, into CACHE, and prints the path of its binary. The default is the last
release, whose binary `$MAINSTEM_OLD_BINARY` can name instead.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from suitekit.releases import LAST_RELEASE, unpack_release


def compile_release(release: str, cache: Path) -> Path:
    binary = cache / release / "mainstem"
    if binary.exists():
        return binary

    binary.parent.mkdir(parents=True, exist_ok=True)
    # Outside the checkout, where cargo finds no settings of this version.
    with tempfile.TemporaryDirectory() as scratch:
        sources = unpack_release(release, Path(scratch))
        build = ["cargo", "build", "--locked", "--target-dir=target"]
        # A release denies lints that later compilers raise in more places.
        environment = os.environ | {"RUSTFLAGS": "--cap-lints=allow"}
        subprocess.run(build, cwd=sources, env=environment, check=True)
        shutil.move(sources / "target/debug/mainstem", binary)
    return binary


def old_binary(cache: Path, release: str = LAST_RELEASE) -> Path:
    given = os.environ.get("MAINSTEM_OLD_BINARY") if release == LAST_RELEASE else None
    return Path(given or compile_release(release, cache)).resolve()


if __name__ == "__main__":
    print(old_binary(Path(sys.argv[1]), *sys.argv[2:]))
