"""Machines get new certificates and settings, and are added, replaced and restored.

MAINSTEM_OLD_BINARY names release 0.4.0.
"""

import json
import os
import re
import shutil

import pytest
from company import append
from test_sites import ADDRESSES

from suitekit.processes import CommandError
from suitekit.servers import MAINSTEM
from suitekit.waiting import until, until_clear, until_matches

OLD = os.environ["MAINSTEM_OLD_BINARY"]
TLS_PORTS = (9092, 8088, 8083, 8081, 8080)


def certificates(company, machine):
    return {machine.certificate(port, company.admin.authority) for port in TLS_PORTS}


def renew_certificates(company):
    admin = company.admin
    first = company.machines["primary"][1]
    earlier = {it: certificates(company, it) for it, _ in company.each_machine("primary")}
    company.make_folders()

    # Copied by hand, the files belong to root.
    for name in ("node.pem", "http.pem"):
        (first.disk / name).unlink()
        shutil.copy(company.folder("primary", 1) / name, first.disk)
        until_matches(admin.doctor, f"/var/lib/mainstem/{name}")
    assert "install.sh --update" in admin.doctor()

    for machine, folder in company.each_machine("primary"):
        assert "needs no restart" in machine.run_script(folder, "--update")
    for machine, folder in company.each_machine("standby"):
        machine.run_script(folder, "--update")
    for machine, shown in earlier.items():
        until("new certificates", lambda it=machine, old=shown: not certificates(company, it) & old)
    admin.wait_until_healthy()


def change_a_setting(company):
    second = company.machines["primary"][2]
    folder = company.folder("primary", 2)
    with pytest.raises(CommandError, match="is for standby"):
        second.run_script(company.folder("standby", 2), "--update")

    # Neither may replace the settings with which the node runs.
    settings = (folder / "server.properties").read_text()
    for line, reason in [
        ("controller.quorum.voters=1@192.0.2.1:9094", "the controllers are the nodes 1,2,3"),
        ("connect.rest.extension.classes=org.example.Login", "could not start"),
    ]:
        (folder / "server.properties").write_text(f"{settings}{line}\n")
        with pytest.raises(CommandError, match=reason):
            second.run_script(folder, "--update")
        assert line not in (second.disk / "server.properties").read_text()
    (folder / "server.properties").write_text(settings)

    append(second.disk / "server.properties", "num.partitions = 2\n")
    with pytest.raises(CommandError, match=r"would undo \(num.partitions\)"):
        second.run_script(folder, "--update")

    append(company.prod / "cluster.properties", "num.partitions=2\nnode-2.num.io.threads=3\n")
    company.make_folders(2)
    assert "restarted" in second.run_script(folder, "--update")
    company.admin.wait_until_healthy()
    described = company.admin.run("config", "describe", "broker", 2, "-o", "json")
    assert "num.io.threads" in described


def test_the_folders_of_an_earlier_release_serve_to_renew_grow_and_replace(company):
    company.make_files(OLD)
    admin = company.admin
    admin.program = MAINSTEM
    company.begin()

    # The unit of that release could not write to this bucket, and so needs a restart.
    company.make_folders()
    for machine, folder in company.each_machine("standby", "primary"):
        assert "restarted" in machine.run_script(folder, "--update")
        admin.wait_until_healthy()

    renew_certificates(company)
    change_a_setting(company)
    company.check("new certificates and settings")

    company.make_folders("--add=192.0.2.4", "--standby=192.0.2.14")
    company.install("standby", 4, "192.0.2.14")
    company.install("primary", 4, "192.0.2.4")
    admin.run("profile", "delete", "primary")
    admin.run("profile", "create", "primary", "--file", company.prod / "admin.properties", "--use")
    until_matches(lambda: admin.run("cluster", "info"), "192.0.2.4:9092")
    admin.wait_until_healthy()
    admin.run("cluster", "balance", "--execute")
    assert any((company.machines["primary"][4].disk / "data").glob("__consumer_offsets-*"))
    company.use("primary", 4)
    company.check("a fourth machine")

    company.machines["primary"][1].destroy()
    company.make_folders(1)
    company.install("primary", 1, ADDRESSES["primary"][0])
    admin.wait_until_healthy()
    company.check("a replaced machine")

    admin.wait_for_standby()
    company.stop_producers()
    company.machines["standby"][1].take_over("--planned")
    company.use("standby", 4)
    company.start_producers()
    company.check("a takeover by four machines")


def report_of_unhealthy_parts(admin):
    report = admin.doctor()
    # A webhook can refuse requests during the failover, and `doctor` warns of that for an hour.
    warned_of = re.findall(r"warning [\w ]+`(\S+)` (has refused)?", report)
    queries = "warning" if warned_of == [("public.clicks", "has refused")] else "healthy"
    expected = f"connectors healthy, queries {queries}, registry healthy"
    return None if expected in report else report


def confirm_a_change(database):
    """Lets the source's slot move on, and leaves all totals as they are."""
    [(before,)] = database.run("SELECT pg_current_wal_lsn()")
    database.run("INSERT INTO orders VALUES (0, 'Bern')")
    slots = f"SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn > '{before}'"
    until("the slot moves on", lambda: database.run(slots))


def test_the_profile_survives_a_machine_and_a_restore_the_loss_of_all(company):
    company.make_files(has_standby=False)
    company.begin()
    admin = company.admin
    assert json.loads(admin.run("upgrade", "status", "-o", "json"))["state"] == "new"

    company.machines["primary"][1].destroy()
    company.use("primary", 2)
    company.check("the loss of the first machine")
    assert "Bern" in company.sql("SELECT city FROM revenue")
    assert "shop" in admin.run("connect", "status")
    admin.run("schema", "list")
    until_clear(lambda: report_of_unhealthy_parts(admin))
    assert "mainstem cluster node DIR 1" in admin.doctor()
    assert "decommission" not in admin.doctor()

    # The others know a controller by its address, so they are updated too.
    description = company.prod / "cluster.properties"
    description.write_text(description.read_text().replace("192.0.2.1:", "192.0.2.5:"))
    company.make_folders()
    company.install("primary", 1, "192.0.2.5")
    for machine, folder in company.each_machine("primary")[1:]:
        machine.run_script(folder, "--update")
        until_matches(lambda it=machine: admin.run("cluster", "info"), machine.address)
    admin.run("profile", "delete", "primary")
    admin.run("profile", "create", "primary", "--file", company.prod / "admin.properties", "--use")
    admin.wait_until_healthy()
    company.check("a machine with another address")

    company.stop_producers()
    admin.run("backup", "now")
    confirm_a_change(company.database)
    addresses = {node: it.address for node, it in company.machines["primary"].items()}
    for machine, _ in company.each_machine("primary"):
        machine.destroy()

    company.make_folders()
    options = ["--restore", "--brokers", "1,2,3", "--name", "again", "--adopt"]
    for node, address in addresses.items():
        machine = company.new_machine("primary", node, address)
        machine.run_script(company.folder("primary", node), *options)
        assert not machine.is_running()
    for machine, _ in company.each_machine("primary"):
        machine.start()

    # Without a standby, a source has confirmed changes that no restore point has.
    until("the brokers", lambda: admin.run("cluster", "info"), ignoring=(CommandError,))
    until_matches(admin.doctor, "REFRESH SOURCE")
    company.sql("REFRESH SOURCE shop")
    company.start_producers()
    company.check("the restore")
