"""Compares the libraries' public API with that of the last release: `public_api.py CACHE`."""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from packages import ROOT

from suitekit import processes
from suitekit.checks import run_check
from suitekit.releases import LAST_RELEASE, unpack_release

CHECKER = "cargo-semver-checks@0.52.0"
LIBRARIES = ("client", "streams", "connect_api", "schema", "test_broker")


def describe(checkout: Path, target: Path, destination: Path) -> None:
    """Writes rustdoc's JSON. The checker itself would compile the dependencies for each library."""
    environment = {
        **os.environ,
        "CARGO_TARGET_DIR": str(target),
        # Both checkouts then share their compiled dependencies.
        "RUSTFLAGS": "--cap-lints=allow",
        "RUSTC_BOOTSTRAP": "1",
        "RUSTDOCFLAGS": "-Zunstable-options --output-format=json --cap-lints=allow "
        "--document-private-items --document-hidden-items",
    }
    selection = [f"--package=mainstem-{name.replace('_', '-')}" for name in LIBRARIES]

    # Cargo judges our own crates by the times of their files, which say nothing across checkouts.
    clean = ["cargo", "clean", "--locked", "--workspace"]
    subprocess.run(clean, cwd=checkout, env=environment, check=True)

    command = ["cargo", "doc", "--locked", "--no-deps", "--lib", *selection]
    subprocess.run(command, cwd=checkout, env=environment, check=True)
    shutil.move(target / "doc", destination)


def main(folder: Path, cache: Path) -> None:
    subprocess.run(
        [
            "cargo",
            "install",
            "--locked",
            "--debug",
            "--config=profile.dev.debug=false",
            # Its manifest optimises all dependencies, which takes far longer than the checks.
            '--config=profile.dev.package."*".opt-level=0',
            "--root",
            cache,
            CHECKER,
        ],
        check=True,
    )
    describe(unpack_release(LAST_RELEASE, folder), cache / "target", folder / "before")
    describe(ROOT, cache / "target", folder / "after")

    for name in LIBRARIES:
        run_check(
            f"programs for {name} of {LAST_RELEASE} still compile",
            processes.run,
            cache / "bin/cargo-semver-checks",
            "semver-checks",
            # Otherwise a new version number would excuse a break.
            "--release-type=minor",
            f"--baseline-rustdoc={folder}/before/mainstem_{name}.json",
            f"--current-rustdoc={folder}/after/mainstem_{name}.json",
        )


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        main(Path(scratch), Path(sys.argv[1]))
