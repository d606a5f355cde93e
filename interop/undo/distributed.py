"""A distributed worker of Connect in its own process. It ends with its cluster."""

from nodes import Cluster

from suitekit.ports import free_port
from suitekit.servers import MAINSTEM
from suitekit.services import HttpService, write_settings


class Worker(HttpService):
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

        file = write_settings(cluster.home / f"worker-{port}", settings)
        command = [MAINSTEM, "connect", "run", file]
        super().__init__(f"{self.url}/health", command, file.with_suffix(".log"))
        cluster.callback(self.kill)
        self.start()
