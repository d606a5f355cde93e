"""Creating a view costs the same however many topics the other views have.

The check counts bytes, which a busy machine hardly changes. `cargo xtask bench many-views growth`
measures processor time.
"""

from itertools import count

from suitekit.servers import metric

# As many as 75 views have. Their long names make one list of them outweigh all of a CREATE.
OTHER_TOPICS = [f"{number:0240}" for number in range(300)]
LIST_BYTES = sum(map(len, OTHER_TOPICS))
ATTEMPTS = 4


def test_creating_a_view_lists_no_other_topics(dev):
    dev.query("CREATE TABLE sales (amount int); INSERT INTO sales VALUES (1)")
    numbers = count()

    def sent_bytes():
        return metric(f"http://{dev.addresses['admin']}", "mainstem_network_bytes_written_total")

    def bytes_for_a_view():
        number = next(numbers)
        before = sent_bytes()
        dev.query(f"""CREATE MATERIALIZED VIEW v{number} WITH (family = false) AS
            SELECT sum(amount) + {number} FROM sales""")
        sent = sent_bytes() - before
        assert dev.query(f"TABLE v{number}") == [(1 + number,)]
        return sent

    # The upkeep lists all topics now and then, so the cheapest attempt counts.
    alone = min(bytes_for_a_view() for _ in range(ATTEMPTS))
    dev.command("topic", "create", *OTHER_TOPICS)
    among_others = min(bytes_for_a_view() for _ in range(ATTEMPTS))

    assert alone > 0
    assert among_others - alone < LIST_BYTES / 2
