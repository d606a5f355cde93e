"""Quix Streams keeps its totals through restarts, a lost state folder and a kill."""

import json
import random
import shutil
import sys
from collections import Counter

from recipe import Recipe

from suitekit.processes import kill, start
from suitekit.waiting import until

CUSTOMERS = 20


def test_the_recipe_continues_after_a_restart_and_without_its_state_folder() -> None:
    recipe = Recipe("Quix")
    commands = recipe.block("sh")
    with recipe.platform():
        assert recipe.shell(commands) == recipe.block("text")

        shutil.rmtree(recipe.home / "state")
        last_purchase = "\n".join(commands.splitlines()[-3:])
        assert recipe.shell(last_purchase) == recipe.block("text") + 'ada:{"total":26}\n'


def test_a_kill_neither_loses_nor_repeats_a_purchase(dice: random.Random) -> None:
    recipe = Recipe("Quix")
    read_committed = recipe.block("sh").splitlines()[-1]
    # It runs until it is stopped, and the broker soon gives up on a killed member.
    program = recipe.block("python").replace("timeout=5", "")
    program = program.replace(
        "Application(", 'Application(consumer_extra_config={"session.timeout.ms": 6000},'
    )
    totals: Counter[str] = Counter()
    expected = []

    def buy(count: int) -> None:
        lines = ""
        for _ in range(count):
            customer = f"customer-{dice.randrange(CUSTOMERS)}"
            amount = dice.randrange(1, 100)
            lines += f"{customer}:{json.dumps({'amount': amount})}\n"
            totals[customer] += amount
            expected.append(f'{customer}:{{"total":{totals[customer]}}}')
        recipe.shell("mainstem produce purchases -K :", stdin=lines)

    def committed() -> list[str]:
        return recipe.shell(read_committed).splitlines()

    def has_open_transaction() -> bool:
        """Writes purchases until some of their totals are written but not committed."""
        buy(100)
        return len(recipe.shell("mainstem consume totals -e").splitlines()) > len(committed())

    with recipe.platform():
        for topic in ("purchases", "totals"):
            recipe.shell(f"mainstem topic create {topic} --partitions 3")
        buy(1000)

        first = start(sys.executable, "-c", program, cwd=recipe.home)
        until("the first commit", committed)
        until("an open transaction", has_open_transaction)
        kill(first)

        buy(1000)
        second = start(sys.executable, "-c", program, cwd=recipe.home)
        until("all totals", lambda: len(committed()) >= len(expected))
        kill(second)
        assert sorted(committed()) == sorted(expected)
