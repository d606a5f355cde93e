"""The indexes on a source's table follow its migrations."""

from stage import Source

from suitekit.waiting import until


def test_an_index_lacks_no_row_while_the_catalog_is_a_migration_behind(pg: Source) -> None:
    pg.run("CREATE TABLE parts (id int PRIMARY KEY, kind int, step int)")
    pg.run("INSERT INTO parts SELECT n, n % 2, 0 FROM generate_series(1, 10) n")
    pg.create()
    pg.platform.run(f"CREATE INDEX by_kind ON {pg.name}.parts (kind)")
    query = f"SELECT count(*), min(step) FROM {pg.name}.parts WHERE kind = 1"
    assert "by_kind" in str(pg.platform.run(f"EXPLAIN {query}"))
    pg.flush()

    def has_last_step() -> bool:
        ((count, found),) = pg.platform.run(query)
        assert count == "5"
        return found == str(step)

    # FLUSH would let the catalog catch up.
    for step in range(1, 6):
        pg.run(f"ALTER TABLE parts ADD spare{step} int; UPDATE parts SET step = {step}")
        until("the update", has_last_step)

    pg.run("ALTER TABLE parts RENAME kind TO sort; ALTER TABLE parts ALTER sort TYPE text")
    pg.flush()
    query = query.replace("kind = 1", "sort = '1'")
    assert "by_kind" in str(pg.platform.run(f"EXPLAIN {query}"))
    assert has_last_step()
