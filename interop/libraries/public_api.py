"""Lists the breaks of the libraries since the last release: `public_api.py CACHE`.

A break is allowed if a new row in the changelog's tables of upgrade steps names its item.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from packages import ROOT

from suitekit.checks import run_check
from suitekit.releases import LAST_RELEASE, unpack_release

CHECKER = "cargo-semver-checks@0.52.0"
LIBRARIES = ("client", "streams", "connect_api", "schema", "test_broker")
# Any other code but 0 means that the checker itself has failed.
FOUND_BREAKS = 100
# The words with which the checker introduces an item.
KINDS = re.compile(
    r"^((associated|constant|const|derive|enum|feature|field|function|helper|attribute|macro|method"
    r"|mod|proc|static|struct|trait|type|union|variant) )*"
)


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


def parse_breaks(report: str) -> list[str]:
    """Returns the checker's line for each item that fails a lint."""
    breaks = []
    for section in re.split(r"^--- ", report, flags=re.MULTILINE):
        if section.startswith("failure"):
            _, _, items = section.partition("Failed in:")
            breaks += [line.strip() for line in items.splitlines() if line.startswith("  ")]
    return breaks


def item_name(line: str) -> str:
    """Returns `b` for a line such as `struct a::b, previously in file lib.rs:1`."""
    path = KINDS.sub("", line).split()[0]
    return re.findall(r"[\w-]+", path)[-1]


def announced_names(release: Path) -> set[str]:
    """Returns the words in backticks of the table rows that the changelog has gained."""
    old_lines = set((release / "CHANGELOG.md").read_text().splitlines())
    lines = (ROOT / "CHANGELOG.md").read_text().splitlines()
    rows = [line for line in lines if line.startswith("|") and line not in old_lines]
    spans = [span for row in rows for span in row.split("`")[1::2]]
    return set(re.findall(r"[\w-]+", " ".join(spans)))


def check_breaks(name: str, folder: Path, cache: Path, announced: set[str]) -> None:
    command = [
        cache / "bin/cargo-semver-checks",
        "semver-checks",
        "--color=never",
        # Otherwise a new version number would excuse a break.
        "--release-type=minor",
        f"--baseline-rustdoc={folder}/before/mainstem_{name}.json",
        f"--current-rustdoc={folder}/after/mainstem_{name}.json",
    ]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    breaks = parse_breaks(result.stdout)
    expected_code = FOUND_BREAKS if breaks else 0
    assert result.returncode == expected_code, result.stdout + result.stderr

    for line in breaks:
        print(f"break in {name}: {line}", file=sys.stderr)

    missing = [line for line in breaks if item_name(line) not in announced]
    assert not missing, "CHANGELOG.md needs an upgrade step for:\n" + "\n".join(missing)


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
    release = unpack_release(LAST_RELEASE, folder)
    describe(release, cache / "target", folder / "before")
    describe(ROOT, cache / "target", folder / "after")

    announced = announced_names(release)
    for name in LIBRARIES:
        title = f"the changelog names each break of {name} since {LAST_RELEASE}"
        run_check(title, check_breaks, name, folder, cache, announced)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        main(Path(scratch), Path(sys.argv[1]))
