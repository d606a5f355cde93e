"""run.py FOLDER MODULE [CHECK...]

Runs the checks of `clusters` or `health` with $MAINSTEM_BINARY. Each has its own processes, network
and /tmp, so that it can use the ports and folders that tutorials name.
"""

import importlib
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import download

from suitekit.checks import run_check

ISOLATED = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]


def main() -> None:
    folder, module, *names = sys.argv[1:]
    checks = {check.__name__: check for check in importlib.import_module(module).CHECKS}

    if os.getpid() == 1:
        [name] = names
        download.unpack(Path(folder, name).resolve())
        run_check(name.replace("_", " "), checks[name])
        # The servers end with this process.
        os._exit(0)

    command = [*ISOLATED, sys.executable, __file__, folder, module]
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda name: subprocess.check_call([*command, name]), names or checks))


if __name__ == "__main__":
    main()
