"""Runs a set of checks, and prints a line of JSON for each. Arguments: binary, broker, folder, set, and parts of names."""

import json
import os
import shutil
import sys
import time
import traceback
from pathlib import Path

import guests
import standard
import templates
import transforms
from servers import Platform

SETS = {
    "checks": [
        standard.expressions_equal_duckdbs,
        standard.filters_equal_duckdbs,
        guests.values_of_each_type_return_unchanged,
        guests.bad_modules_are_refused,
        guests.bad_results_cost_their_row,
        guests.a_test_finds_state_between_rows,
        guests.limits_fail_their_query,
        transforms.sql_equals_a_chain_of_kafkas_classes,
        transforms.a_limit_is_never_tolerated,
        templates.template_for_assemblyscript,
        *([templates.template_for_go] if "GO" in os.environ else []),
        guests.totals_survive_a_limit_a_kill_and_a_missing_module,
    ],
    "rust": [templates.template_for_rust, templates.cost_of_a_call],
}


def main() -> None:
    binary, bootstrap, folder, chosen, *only = sys.argv[1:]
    shutil.rmtree(folder, ignore_errors=True)
    Path(folder).mkdir(parents=True)
    platform = Platform(binary, bootstrap, Path(folder))
    try:
        platform.sql.restart()
        platform.connect.restart()
        for check in SETS[chosen]:
            name, began, error = (check.__name__.replace("_", " "), time.monotonic(), None)
            if not only or any(part in name for part in only[0].split(",")):
                try:
                    check(platform)
                except Exception:  # noqa: BLE001
                    error = traceback.format_exc()
                print(json.dumps({"name": name, "seconds": time.monotonic() - began, "error": error}), flush=True)
    finally:
        platform.sql.kill()
        platform.connect.kill()


if __name__ == "__main__":
    main()
