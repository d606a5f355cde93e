"""Work follows its owner's groups in the directory."""

import time

from company import MARK, Company
from entrances import create_sink, delivered
from login_servers import user_dn
from secured import wait

# Servers ask twice in this time.
CHECKS_S = 11


def test_work_outlasts_an_outage_and_ends_with_a_membership(company: Company) -> None:
    def doctor() -> str:
        return company.attempt("admin", "doctor").stdout

    company.add_person("mover")
    company.add_user("friend", "grant mover owner --prefix mover-")
    company.set_member("mover", "pay", True)
    wait("it is allowed", lambda: company.command("acl check mover read --topic pay-wages"))
    for statement in [
        "CREATE SCHEMA mover",
        "CREATE VIEW mover.lent AS TABLE pay.wages",
        "GRANT SELECT ON mover.lent TO friend",
        "CREATE MATERIALIZED VIEW mover.kept AS TABLE pay.wages",
        "CREATE STREAM mover.raw (note STRING) WITH (kafka_topic='pay-wages', format='JSON')",
        "CREATE STREAM mover.copied AS SELECT * FROM mover.raw EMIT CHANGES",
    ]:
        company.sql("mover", statement)
    create_sink(company, "mover", "mover.out", "pay.wages")
    wait("the rows arrive", lambda: MARK in delivered("mover.out"))
    assert company.reads("friend", "mover.lent")

    company.ldap.stop()
    try:
        time.sleep(CHECKS_S)
        wait("doctor names the outage", lambda: "cannot ask its directory" in doctor())
        company.sql("pay", "INSERT INTO pay.wages VALUES (2, 'in the outage')")
        wait("the sink goes on", lambda: "outage" in delivered("mover.out"))
        wait("the view goes on", lambda: "outage" in str(company.sql("mover", "TABLE mover.kept")))
        assert company.reads("friend", "mover.lent")
    finally:
        company.ldap.start()

    company.set_member("mover", "pay", False)
    wait("the grant ends", lambda: not company.reads("friend", "mover.lent"))
    work = ["mover.kept", "COPIED", "mover-out-sink"]
    wait("doctor lists the work", lambda: all(map(doctor().__contains__, work)))
    assert "cannot ask its directory" not in doctor()
    assert "lacks the right" in company.view("mover.kept")["error"]

    company.sql("pay", "INSERT INTO pay.wages VALUES (3, 'after the move')")
    company.sql("pay", "GRANT SELECT ON pay.wages TO mover")
    company.ldap.write(user_dn("mover"), "delete")
    wait(
        "the grant goes",
        lambda: '"grantee":"User:mover"' not in company.http("admin", "sql", "/grants")[1],
    )
    assert "the move" not in company.command("consume mover-kept -e")
    assert "the move" not in company.command("consume mover-copied -e")
    assert "the move" not in delivered("mover.out")
    company.sql("admin", "DROP SINK mover.out")
