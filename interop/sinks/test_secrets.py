"""A statement, an export and Connect agree on what is a secret."""

import re

import psycopg
import pytest

from suitekit.ports import free_port
from suitekit.processes import run
from suitekit.servers import MAINSTEM
from suitekit.web import fetch

URL = f"http://127.0.0.1:{free_port()}"
TOKEN = "k3j9x0qpw7zmd1ab"


def create(dev, sink, options):
    """Returns the warnings."""
    notices = []
    with psycopg.connect(dev.url, autocommit=True) as connection:
        connection.add_notice_handler(lambda it: notices.append(it.message_primary))
        connection.execute("CREATE TABLE IF NOT EXISTS alerts (id int PRIMARY KEY)")
        connection.execute(f"CREATE SINK {sink} FROM alerts INTO HTTP ({options})")
    return str(notices)


def export(dev):
    return run(MAINSTEM, "sql", "export", "--url", dev.addresses["sql"])


@pytest.mark.parametrize(
    "rest",
    [f"/hooks/{TOKEN}", f"/?code={TOKEN}", f"', headers = 'Authorization: Bearer {TOKEN}"],
    ids=["path", "parameter", "header"],
)
def test_a_token_gets_a_warning_and_is_shown_nowhere(dev, name, rest):
    assert "plain text" in create(dev, name, f"url = '{URL}{rest}'")
    assert TOKEN not in export(dev)
    assert TOKEN not in str(dev.query(f"SHOW CREATE {name}"))
    assert TOKEN not in fetch(dev.addresses["connect"] + "/connectors?expand=info&expand=status")


def test_a_plain_address_is_exported(dev, name):
    options = f"url = '{URL}/v2/order-events?region=north'"
    assert "plain text" not in create(dev, name, options)
    assert options in export(dev)


def test_only_variables_that_collide_are_renamed(dev):
    dev.query("CREATE SCHEMA shop")
    dev.query("CREATE SCHEMA pay")
    for sink in ("shop.report", "pay.report", "pay_report", "shop.last_report"):
        create(dev, sink, f"url = '{URL}/?token=sesame'")

    assert sorted(re.findall(r"EXPORTED_(\w*REPORT\w*)", export(dev))) == [
        "LAST_REPORT_URL",
        "PAY_REPORT_URL",
        "PAY_REPORT_URL_2",
        "SHOP_REPORT_URL",
    ]
