"""Builds each template, runs its test, and compares its results on a server with those on Node's WebAssembly."""

import hashlib
import json
import os
import random
import shutil
from pathlib import Path

from servers import Platform, run

HERE = Path(__file__).parent
TEMPLATES = HERE / "../../examples/functions"


def check(platform: Platform, language: str, output: str, *build: str) -> None:
    folder = shutil.copytree(TEMPLATES / language, platform.folder / language)
    run(*build, folder=folder)
    module = folder / output / "cards.wasm"
    run(platform.binary, "sql", "test", TEMPLATES / "test.sql", "--module", module)
    assert (
        platform.module("add", module, server=platform.connect)
        == hashlib.sha256(module.read_bytes()).hexdigest()
    )
    platform.execute(
        (TEMPLATES / "functions.sql").read_text().replace("CREATE", "CREATE OR REPLACE")
    )
    dice = random.Random(1)
    texts = [
        "".join(
            dice.choices(dice.choice(["0123456789", "a É😀7"]), k=dice.randrange(20))
        )
        for _ in range(500)
    ]
    platform.stream(language, "s STRING", ({"s": text} for text in texts))
    expected = json.loads(
        run("node", HERE / "judge.mjs", module, text=json.dumps(texts))
    )
    assert (
        platform.select(
            f"SELECT TRY(luhn(s)), initials(s), add_digits(5, s) FROM {language};"
        )
        == expected
    )


def template_for_assemblyscript(platform: Platform) -> None:
    check(platform, "assemblyscript", ".", "npm", "run", "build")


def template_for_go(platform: Platform) -> None:
    go = ["env", "GOOS=wasip1", "GOARCH=wasm", os.environ["GO"]]
    check(
        platform,
        "go",
        ".",
        *go,
        "build",
        "-buildvcs=false",
        "-buildmode=c-shared",
        "-o",
        "cards.wasm",
    )


def template_for_rust(platform: Platform) -> None:
    target = "wasm32-unknown-unknown"
    check(
        platform,
        "rust",
        f"target/{target}/release",
        "cargo",
        "build",
        "--release",
        "--target",
        target,
        "--target-dir=target",
    )
