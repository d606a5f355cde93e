"""A topic is deleted under all parts that use it, and comes back."""

from pathlib import Path

from nodes import UNDO, Cluster
from pipeline import Pipeline


def test_every_total_is_right_after_an_undo_on_three_nodes(tmp_path: Path) -> None:
    with Cluster(tmp_path, 3, UNDO) as cluster:
        pipeline = Pipeline(cluster)
        pipeline.write(100)
        pipeline.settle(100)
        before = cluster.read("orders")

        cluster.run("topic", "delete", "orders")
        pipeline.expect_problem("live")
        pipeline.expect_problem("TOTALS")
        assert "100 offsets in 2 partitions" in cluster.run("undo", "topic", "orders")
        assert cluster.read("orders") == before

        pipeline.write(10)
        pipeline.expect(110)
        pipeline.expect_health()
