"""run.py FOLDER CACHE

Upgrades a platform from the last release to `$MAINSTEM_BINARY`. The last release is compiled once,
into CACHE, unless `$MAINSTEM_OLD_BINARY` names its binary.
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


def main(folder: Path, cache: Path) -> None:
    old = Path(os.environ.get("MAINSTEM_OLD_BINARY") or compile_last_release(cache)).resolve()
    new = Path(os.environ["MAINSTEM_BINARY"]).resolve()
    script = Path(__file__).resolve().with_name("rolling.py")

    # `security init` chooses fixed ports.
    os.chdir(folder)
    os.execvp("unshare", ["unshare", "--net", sys.executable, script, old, new])


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
