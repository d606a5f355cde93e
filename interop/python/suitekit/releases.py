"""The last release, with which this version must stay compatible."""

import shutil
from pathlib import Path

from . import processes

# A tag or a commit.
LAST_RELEASE = "aa90cf05"
ROOT = Path(__file__).resolve().parents[3]


def unpack_last_release(folder: Path) -> Path:
    """Writes its sources below an existing folder, and returns their root."""
    archive = folder / "release.tar"
    processes.run("git", "archive", "--output", archive, LAST_RELEASE, cwd=ROOT)
    shutil.unpack_archive(archive, folder / "release")
    return folder / "release"
