"""The last release, with which this version must stay compatible."""

import shutil
from pathlib import Path

from . import processes

# A tag or a commit.
LAST_RELEASE = "ea6f424b"


def unpack_last_release(folder: Path) -> Path:
    """Writes its sources below an existing folder, and returns their root."""
    archive = folder / "release.tar"
    root = Path(__file__).resolve().parents[3]
    processes.run("git", "archive", "--output", archive, LAST_RELEASE, cwd=root)
    shutil.unpack_archive(archive, folder / "release")
    return folder / "release"
