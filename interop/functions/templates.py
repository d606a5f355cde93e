"""Builds each template, runs its test, and compares its results on a server with those on Node's WebAssembly."""

import hashlib
import json
import os
import random
import shutil
import sys
from pathlib import Path

from servers import Platform

from suitekit.processes import run
from suitekit.seeds import SEED

HERE = Path(__file__).parent
TEMPLATES = HERE / "../../examples/functions"


def check(platform: Platform, language: str, output: str, *build: str) -> None:
    folder = shutil.copytree(TEMPLATES / language, platform.folder / language)
    run(*build, cwd=folder)
    module = folder / output / "cards.wasm"
    run(platform.binary, "sql", "test", TEMPLATES / "test.sql", "--module", module)
    assert (
        platform.module("add", module, server=platform.connect)
        == hashlib.sha256(module.read_bytes()).hexdigest()
    )
    platform.execute(
        (TEMPLATES / "functions.sql").read_text().replace("CREATE", "CREATE OR REPLACE")
    )
    dice = random.Random(SEED)
    texts = [
        "".join(dice.choices(dice.choice(["0123456789", "a É😀7"]), k=dice.randrange(20)))
        for _ in range(500)
    ]
    platform.stream(language, "s STRING", ({"s": text} for text in texts))
    expected = json.loads(run("node", HERE / "judge.mjs", module, stdin=json.dumps(texts)))
    assert (
        platform.select(f"SELECT TRY(luhn(s)), initials(s), add_digits(5, s) FROM {language};")
        == expected
    )


def template_for_assemblyscript(platform: Platform) -> None:
    check(platform, "assemblyscript", ".", "npm", "run", "build")


def template_for_go(platform: Platform) -> None:
    go = ["env", "GOOS=wasip1", "GOARCH=wasm", "go"]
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


def cost_of_a_call(platform: Platform) -> None:
    """Prints the server's CPU time for each row, with the template that was added last."""
    rows = int(os.environ.get("MAINSTEM_FUNCTION_ROWS", "500000"))
    platform.stream("numbers", "s STRING", [{"s": "4242424242424242"}] * rows)
    platform.execute("CREATE FUNCTION is_long(s STRING) RETURNS BOOLEAN RETURN LEN(s) = 16;")

    def seconds() -> float:
        lines = platform.sql.send("GET", "/metrics").splitlines()
        return next(
            float(line.split()[1]) for line in lines if line.startswith("process_cpu_seconds_total")
        )

    for condition in ["LEN(s) = 16", "is_long(s)", "luhn(s)"]:
        before = seconds()
        assert platform.select(f"SELECT COUNT(*) FROM numbers WHERE {condition};") == [[rows]]
        print(
            f"figure: {condition}: {(seconds() - before) / rows * 1e6:.2f} CPU-microseconds a row",
            file=sys.stderr,
        )
