"""Puts each broker into a network namespace. SeaweedFS and the clients stay in that of the test."""

import contextlib
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from clusters import Settings
from distant_bucket import DistantBucket
from hosts import OUTSIDE, Namespace, network
from servers import ACCESS_KEY, S3, SECRET_KEY, seaweedfs
from zoned import ZonedCluster

PORTS = {"broker": 9092, "controller": 9093, "admin": 9094}


@dataclass
class Region:
    cluster: ZonedCluster
    zones: list[Namespace]
    proxy: DistantBucket
    store: S3

    def crossed_bytes(self) -> int:
        """All that the zones have received from each other, with the headers of the packets."""
        tables = [zone.run("iptables", "-nvxL", "INPUT") for zone in self.zones]
        return sum(int(rule.split()[1]) for table in tables for rule in table.splitlines()[2:])


@contextlib.contextmanager
def region(home: Path, settings: Settings, voters: tuple[int, ...] = (1, 2, 3)) -> Iterator[Region]:
    """The cluster is not started yet."""
    with network(home) as stack:
        stack.callback(shutil.rmtree, home / "seaweedfs")
        store = stack.enter_context(seaweedfs(home / "seaweedfs"))
        proxy = stack.enter_context(DistantBucket(OUTSIDE, store.port))
        stack.callback(proxy.shutdown)

        login = {
            "rsm.config.storage.s3.endpoint.url": proxy.url,
            "rsm.config.storage.aws.access.key.id": ACCESS_KEY,
            "rsm.config.storage.aws.secret.access.key": SECRET_KEY,
        }
        cluster = ZonedCluster(login | settings, voters)

        zones = []
        for node in cluster.brokers:
            zone = Namespace(f"192.0.2.{node.id}")
            stack.callback(zone.destroy)
            stack.callback(shutil.rmtree, node.data, ignore_errors=True)
            zones.append(zone)
            zone.run("iptables", "-A", "INPUT", "-i", "eth0", "-s", "192.0.2.0/30")
            node.launcher = zone.inside
            node.addresses = {use: f"{zone.address}:{port}" for use, port in PORTS.items()}

        cluster.address = ",".join(node.addresses["broker"] for node in cluster.brokers)
        cluster.client["bootstrap.servers"] = cluster.address
        quorum = ",".join(f"{node.id}@{node.addresses['controller']}" for node in cluster.voters)
        cluster.settings["controller.quorum.voters"] = quorum
        with cluster:
            yield Region(cluster, zones, proxy, store)
