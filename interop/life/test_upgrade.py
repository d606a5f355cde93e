"""A cluster of the last release is upgraded, rolled back, and upgraded for good."""

import json
import os

import pytest

from suitekit.processes import CommandError
from suitekit.servers import MAINSTEM
from suitekit.waiting import until, until_matches

OLD = os.environ["MAINSTEM_OLD_BINARY"]


def replace_programs(company, program, *sites):
    for machine, _ in company.each_machine(*sites):
        machine.replace_program(program)
        machine.restart()
        company.admin.wait_until_healthy()


def status(company):
    return json.loads(company.admin.run("upgrade", "status", "-o", "json"))


def test_an_upgrade_is_rolled_back_without_a_loss_until_it_is_confirmed(company):
    company.make_files(OLD)
    company.begin(OLD)
    admin = company.admin
    admin.program = MAINSTEM
    with pytest.raises(CommandError, match="does not have this release"):
        admin.run("upgrade", "confirm")

    replace_programs(company, MAINSTEM, "standby", "primary")
    company.check("the upgrade")
    admin.run("backup", "now")
    assert status(company)["state"] == "unconfirmed"
    assert status(company)["can_go_back"]

    company.sql("CREATE MATERIALIZED VIEW largest AS SELECT max(n) FROM notes")
    company.sql("CREATE SINK totals FROM revenue INTO KAFKA (topic = 'totals')")
    admin.sql("""
        BEGIN;
        CREATE VIEW doubled AS SELECT 2 * n AS n FROM notes;
        CREATE SINK raw FROM clicks INTO KAFKA (topic = 'raw', format = 'original');
        COMMIT
    """)
    assert status(company)["can_go_back"]

    # The last release also recovers what this one has left in the middle of its work.
    first = company.machines["primary"][1]
    first.freeze()
    first.cut_power()
    first.replace_program(OLD)
    first.start()
    admin.wait_until_healthy()

    replace_programs(company, OLD, "primary", "standby")
    company.check("the rollback")
    assert status(company)["earlier_brokers"] == [1, 2, 3]
    admin.wait_for_rows("TABLE largest", [(str(company.shop.last),)])
    assert admin.sql("SELECT max(n) FROM doubled") == [(str(2 * company.shop.last),)]
    admin.wait_for_standby()
    assert "is intact" in first.as_service("backup", "verify")

    replace_programs(company, MAINSTEM, "standby", "primary")
    follower = company.machines["standby"][2]
    follower.replace_program(OLD)
    follower.restart()
    until_matches(admin.doctor, "node 2 runs Mainstem")
    with pytest.raises(CommandError, match="node 2 of the site `standby` does not have"):
        admin.run("upgrade", "confirm")

    follower.replace_program(MAINSTEM)
    follower.restart()
    admin.wait_until_healthy()
    assert "confirmed the upgrade" in admin.run("upgrade", "confirm")
    until_matches(lambda: status(company)["can_go_back"], False)
    company.check("the confirmation")
    admin.wait_for_standby()

    first.replace_program(OLD)
    first.restart()
    until("the old program ends", lambda: not first.is_running())
    first.replace_program(MAINSTEM)
    first.start()
    admin.wait_until_healthy()
    company.check("a refused broker")
