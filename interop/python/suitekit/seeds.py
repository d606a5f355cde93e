"""The seed of everything that a script chooses at random: MAINSTEM_TEST_SEED, or a fixed one."""

import os

SEED = int(os.environ.get("MAINSTEM_TEST_SEED", "1"))
