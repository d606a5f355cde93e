"""check.py MODULE.FUNCTION PACKAGES PROGRAMS

Runs one check on the packages in a folder. `cargo xtask interop` starts this in an empty folder, as the first process of new
namespaces for processes, mounts and network. Whatever a check starts or mounts is gone with them.
"""

import importlib
import os
import sys
from pathlib import Path

from suitekit.processes import run

if os.getpid() != 1:
    sys.exit("run this with: cargo xtask interop deployment dist")
check, packages, programs = sys.argv[1:]
os.environ.update(PATH=f"{programs}:{os.environ['PATH']}", no_proxy="*")
run("ip", "link", "set", "lo", "up")
module, function = check.split(".")
getattr(importlib.import_module(module), function)(Path(packages))
