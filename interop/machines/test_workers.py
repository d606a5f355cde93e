"""A worker that returns does not wait for the delay that is meant for lost ones."""

import json

from distributed import Worker
from nodes import Cluster

from suitekit.waiting import eventually, until
from suitekit.web import fetch

HOUR_MS = 3_600_000


def running_at(worker):
    """Returns the addresses of the workers that run each connector's task."""
    statuses = json.loads(fetch(f"{worker.url}/connectors?expand=status"))
    return {
        name: task["worker_id"]
        for name, it in statuses.items()
        for task in it["status"]["tasks"]
        if task["state"] == "RUNNING"
    }


def test_a_worker_that_returns_gets_its_tasks_at_once(tmp_path):
    with Cluster(tmp_path, 1, {}) as cluster:
        # The first one leads. A new leader would hand out the lost tasks at once anyway.
        leader, *others = (Worker(cluster, HOUR_MS) for _ in range(3))
        cluster.run("topic", "create", "lines")
        for name in "abc":
            (tmp_path / name).touch()
            config = {
                "connector.class": "FileStreamSource",
                "topic": "lines",
                "file": str(tmp_path / name),
            }
            eventually(fetch, f"{leader.url}/connectors", {"name": name, "config": config})
        until("a task on each worker", lambda: len(set(running_at(leader).values())) == 3)
        before = running_at(leader)

        others[0].stop()
        others[1].kill()
        for name in "abc":
            (tmp_path / name).write_text(f"{name}\n")

        for count, worker in enumerate(others, start=2):
            worker.start()
            until("its line", lambda count=count: len(cluster.read("lines")) == count)
            until("its status", lambda count=count: len(running_at(leader)) == count)
        assert running_at(leader) == before
