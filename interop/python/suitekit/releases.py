"""The last release, which the suites upgrade from and compare with."""

import shutil
from pathlib import Path

from . import processes

# A tag or a commit.
LAST_RELEASE = "bc143a92"
ROOT = Path(__file__).resolve().parents[3]


def unpack_release(release: str, folder: Path) -> Path:
    """Writes the sources of a release below an existing folder, and returns their root."""
    archive = folder / "release.tar"
    processes.run("git", "archive", "--output", archive, release, cwd=ROOT)
    shutil.unpack_archive(archive, folder / "release")
    return folder / "release"
