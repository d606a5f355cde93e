"""A distributed worker of Connect in its own process. It ends with its cluster."""

from nodes import Cluster, write_settings

from suitekit.ports import free_port
from suitekit.processes import kill, start
from suitekit.servers import MAINSTEM
from suitekit.waiting import until
from suitekit.web import http


class Worker:
    def __init__(self, cluster: Cluster, delay_ms: int = 0) -> None:
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"
        settings = {
            "bootstrap.servers": cluster.address,
            "listeners": self.url,
            "group.id": "workers",
            "key.converter": "StringConverter",
            "value.converter": "StringConverter",
            "scheduled.rebalance.max.delay.ms": delay_ms,
        }
        for kind in ["config", "offset", "status"]:
            settings[f"{kind}.storage.topic"] = f"connect-{kind}"
            settings[f"{kind}.storage.replication.factor"] = 1

        self.file = write_settings(cluster.home / f"worker-{port}", settings)
        cluster.callback(lambda: kill(self.process))
        self.start()

    def start(self) -> None:
        log = self.file.with_suffix(".log")
        self.process = start(MAINSTEM, "connect", "run", self.file, log=log)
        until("a ready worker", lambda: http("GET", f"{self.url}/health")[0] == 200)
