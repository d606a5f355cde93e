"""run.py FOLDER CACHE

Upgrades a platform from the last release to `$MAINSTEM_BINARY`. `old_binary.py` fills CACHE.
"""

import os
import sys
from pathlib import Path

from old_binary import old_binary


def main(folder: Path, cache: Path) -> None:
    old = old_binary(cache)
    new = Path(os.environ["MAINSTEM_BINARY"]).resolve()
    script = Path(__file__).resolve().with_name("rolling.py")

    # `security init` chooses fixed ports.
    os.chdir(folder)
    os.execvp("unshare", ["unshare", "--net", sys.executable, script, old, new])


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
