"""Packages the libraries, and builds programs from the packages, outside the checkout."""

import json
import os
import re
import shutil
import subprocess
import tarfile
from pathlib import Path

from suitekit.pages import code_blocks

ROOT = Path(__file__).resolve().parents[2]
MAX_CLIENT_PACKAGES = 110
GUIDES = ("client/typed-records", "streams/serdes", "streams/watermarks")
MANIFEST = """\
[package]
name = "outside"
edition = "2024"

[features]
all = [
    "mainstem-client/default", "mainstem-client/aws-msk", "mainstem-client/prost",
    "mainstem-streams/prost", "dep:mainstem-connect-api", "dep:mainstem-test-broker",
]

[dependencies]
mainstem-client = { version = "*", default-features = false }
mainstem-streams = { version = "*", optional = true }
mainstem-connect-api = { version = "*", optional = true }
mainstem-test-broker = { version = "*", optional = true }
tokio = { version = "1", features = ["macros", "rt-multi-thread"] }

[dev-dependencies]
serde = { version = "1", features = ["derive"] }

[patch.crates-io]
"""


class Project:
    """A user's project, in which the unpacked packages stand in for the registry's."""

    def __init__(self, folder: Path, target: Path) -> None:
        self.folder = folder
        self.target = target

    def cargo(self, *arguments: str, cwd: Path | None = None) -> str:
        environment = {**os.environ, "CARGO_TARGET_DIR": str(self.target)}
        return subprocess.check_output(
            ["cargo", *arguments], cwd=cwd or self.folder, env=environment, text=True
        )

    def create(self) -> None:
        metadata = json.loads(self.cargo("metadata", "--no-deps", "--format-version=1", cwd=ROOT))
        published = [package for package in metadata["packages"] if package["publish"] != []]
        selection = [f"--package={package['name']}" for package in published]
        # `check_all` compiles the packages, once for all of them.
        self.cargo(
            "package", "--no-verify", "--exclude-lockfile", "--allow-dirty", *selection, cwd=ROOT
        )

        manifest = MANIFEST
        for package in published:
            name = f"{package['name']}-{package['version']}"
            with tarfile.open(self.target / "package" / f"{name}.crate") as archive:
                archive.extractall(self.folder / "packages")
            licence = (self.folder / "packages" / name / "LICENSE").read_text()
            assert licence == (ROOT / "LICENSE").read_text(), f"{name} lacks the licence"
            manifest += f'{package["name"]} = {{ path = "packages/{name}" }}\n'
        (self.folder / "Cargo.toml").write_text(manifest)

        # All files of a package have one fixed date, so Cargo would take an earlier build for new.
        for file in self.folder.glob("packages/**/*.rs"):
            file.touch()
        programs = self.folder / "src/bin"
        programs.mkdir(parents=True)
        for name in ("service", "workers_perf"):
            shutil.copy(
                next(self.folder.glob(f"packages/mainstem-client-*/examples/{name}.rs")), programs
            )

    def check_weight(self) -> None:
        tree = self.cargo("tree", "--edges=normal,build", "--prefix=none")
        packages = {tuple(line.split()[:2]) for line in tree.splitlines()[1:]}
        assert len(packages) <= MAX_CLIENT_PACKAGES, sorted(packages)

    def check_all(self) -> None:
        self.cargo("check", "--features=all")

    def check_guide(self, guide: str) -> None:
        """Compiles the first program of a guide. A file that it includes is the first JSON."""
        page = (ROOT / f"docs/{guide}.md").read_text()
        program = code_blocks(page, "rust")[0]

        example = self.folder / "examples" / Path(guide).name
        example.mkdir(parents=True)
        (example / "main.rs").write_text(program)
        if included := re.search(r'include_str!\("(.+?)"\)', program):
            (example / included[1]).write_text(code_blocks(page, "json")[0])

        self.cargo("check", "--features=all", f"--example={example.name}")

    def program(self, name: str) -> Path:
        self.cargo("build", "--release")
        return self.target / "release" / name
