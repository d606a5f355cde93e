"""Views that read different columns of a database's tables share one trunk."""

import json

from stage import assert_same

from suitekit.web import fetch

SHOP = """CREATE TABLE areas (id int PRIMARY KEY, name text);
    CREATE TABLE buyers (id int PRIMARY KEY, area int, city text, tier int, credit numeric);
    CREATE TABLE orders (id int PRIMARY KEY, buyer int, amount numeric, status text, day date, note text);
    INSERT INTO areas VALUES (0, 'north'), (1, 'south');
    INSERT INTO buyers SELECT n, n % 2, 'city' || n % 3, n % 4, n FROM generate_series(0, 8) n;
    INSERT INTO orders SELECT n, n % 10, n, 's' || n % 2, date '2020-01-01' + n % 5, repeat('x', 200)
        FROM generate_series(1, 50) n"""
JOIN = "{0}orders JOIN {0}buyers b ON b.id = buyer"


def create(pg, queries, options="partitions = 1"):
    for name, query in queries.items():
        text = query.format(f"{pg.name}.")
        pg.platform.run(f"CREATE MATERIALIZED VIEW {name} WITH ({options}) AS {text}")


def check(pg, queries):
    for name, query in queries.items():
        pg.platform.run(f"FLUSH {name}")
        assert_same(pg.platform.run(f"TABLE {name}"), pg.run(query.format("")))
        assert pg.platform.warnings(f"TABLE {name}") == ""


def groups(pg):
    """Returns the groups of each member and of its trunk."""
    views = json.loads(fetch(f"{pg.platform.addresses['sql']}/views"))["views"]
    return {
        it["name"].removeprefix("public."): (it["group"], it["family"]["group"])
        for it in views
        if "family" in it
    }


def test_panels_share_a_trunk_and_a_column_fails_only_its_readers(pg):
    pg.run(SHOP)
    pg.create()
    panels = {
        f"{total[:3]}_{group}": f"SELECT {group}, {total} FROM {JOIN} GROUP BY 1"
        for group in ["city", "tier", "status", "day", "area"]
        for total in ["count(*)", "sum(amount)"]
    }
    create(pg, panels)
    create(pg, {"notes": f"SELECT max(note) FROM {JOIN}"})
    members = groups(pg)
    assert set(members) == set(list(panels)[2:])
    assert len({trunk for _, trunk in members.values()}) == 1

    # The trunk has this column, but no panel writes a row for it.
    consume = ["consume", "sum_tier", "-o", "beginning", "-e"]
    published = pg.platform.command(*consume)
    pg.run("UPDATE buyers SET credit = credit + 1")
    pg.platform.run("FLUSH")
    assert published and pg.platform.command(*consume) == published

    pg.run("UPDATE orders SET amount = 'NaN', status = 'odd' WHERE id = 1")
    check(pg, {name: it for name, it in panels.items() if "amount" not in it})
    pg.platform.run("FLUSH")
    pg.platform.kill()
    pg.platform.start()
    assert "SQL cannot read" in pg.platform.error("TABLE sum_status")
    pg.run("UPDATE orders SET amount = 7 WHERE id = 1")
    pg.flush()
    check(pg, panels)

    # The readers of a dropped column keep their last rows, and those of a changed one are rebuilt.
    last_rows = pg.platform.run("TABLE sum_day")
    pg.run("ALTER TABLE orders DROP day; UPDATE orders SET amount = amount + 1")
    check(pg, {name: it for name, it in panels.items() if "day" not in it})
    assert "was dropped" in pg.platform.error("FLUSH sum_day")
    assert_same(pg.platform.run("TABLE sum_day"), last_rows)

    pg.run("ALTER TABLE buyers ALTER tier TYPE text USING 't' || tier")
    check(pg, {name: it for name, it in panels.items() if "day" not in it})
    assert groups(pg)["sum_status"] == members["sum_status"]


def test_a_member_skips_an_unreadable_row_as_a_view_does_alone(pg):
    pg.run(SHOP)
    pg.create()
    query = """SELECT o.id, amount, credit, city, name FROM {0}orders o
        LEFT JOIN {0}buyers b ON b.id = buyer LEFT JOIN {0}areas a ON a.id = area"""
    create(pg, {"alone": query}, "on_error = 'skip', family = false")
    create(pg, {"member": query}, "on_error = 'skip', family = true")

    change = (
        "UPDATE buyers SET credit = {0} WHERE id = 2; UPDATE orders SET amount = {0} WHERE id = 3"
    )
    pg.run(change.format("'NaN'"))
    pg.platform.run("FLUSH")
    assert_same(pg.platform.run("TABLE member"), pg.platform.run("TABLE alone"))
    assert "SQL cannot read" in pg.platform.warnings("TABLE member")

    pg.run(change.format(1))
    check(pg, {"member": query})
