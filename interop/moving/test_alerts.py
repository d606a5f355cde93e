"""Causes faults on three brokers, and lets Prometheus evaluate alerts on them.

The alerts use the metrics that those of Strimzi, Grafana and Confluent use for the same fault.
"""

import json
from collections.abc import Iterator
from urllib.parse import quote

import pytest
from clusters import Cluster

from suitekit.ports import free_port
from suitekit.processes import running
from suitekit.waiting import eventually, until_matches
from suitekit.web import fetch

REPLICAS = "kafka_server_replicamanager"
CONTROLLER = "kafka_controller_kafkacontroller"
UNCLEAN = "kafka_controller_controllerstats_uncleanleaderelections"
ALERTS = {
    "under_replicated": [
        f"{REPLICAS}_underreplicatedpartitions > 0",
        "sum(kafka_cluster_partition_underreplicated) > 0",
        "kafka_topic_partition_under_replicated_partition > 0",
    ],
    "under_min_isr": [
        f"{REPLICAS}_underminisrpartitioncount > 0",
        "sum(kafka_cluster_partition_underminisr) > 0",
    ],
    "isr_shrinks": [f"rate({REPLICAS}_isrshrinks_total[5m]) != 0"],
    "isr_expands": [f"rate({REPLICAS}_isrexpands_total[5m]) != 0"],
    "offline_partition": [f"sum({CONTROLLER}_offlinepartitionscount) > 0"],
    "imbalance": [f"sum({CONTROLLER}_preferredreplicaimbalancecount) > 0"],
    "no_controller": [f"sum({CONTROLLER}_activecontrollercount) != 1"],
    "unclean_election": [f"sum({UNCLEAN}persec) > 0", f"rate({UNCLEAN}_total[5m]) != 0"],
    "offline_directory": ["kafka_log_logmanager_offlinelogdirectorycount > 0"],
    "lag": ["kafka_consumergroup_lag > 1000"],
}


class Prometheus:
    def __init__(self) -> None:
        self.address = f"127.0.0.1:{free_port()}"

    def values(self, query: str) -> list[float]:
        response = eventually(fetch, f"http://{self.address}/api/v1/query?query={quote(query)}")
        return [float(it["value"][1]) for it in json.loads(response)["data"]["result"]]

    def expect(self, query: str, *values: float) -> None:
        until_matches(lambda: (query, self.values(query)), (query, list(values)))

    def fires(self, *faults: str) -> None:
        for fault in faults:
            self.expect(
                f'count(count by (alertname) (ALERTS{{fault="{fault}"}}))', len(ALERTS[fault])
            )

    def clears(self, *faults: str) -> None:
        for fault in faults:
            self.expect(f'ALERTS{{fault="{fault}"}}')


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with Cluster("watched", [1, 2, 3], [9]) as cluster:
        node = cluster.nodes[3]
        node.own_settings |= {"log.dirs": f"{node.data},{cluster.home}/second"}
        yield cluster.start()


@pytest.fixture
def prometheus(cluster: Cluster) -> Iterator[Prometheus]:
    rules = [
        {"alert": f"{fault}_{index}", "expr": expression, "labels": {"fault": fault}}
        for fault, expressions in ALERTS.items()
        for index, expression in enumerate(expressions)
    ]
    targets = [node.addresses["admin"] for node in cluster.nodes.values()]
    job = {"job_name": "kafka", "static_configs": [{"targets": targets}]}
    settings = {
        "global": {"scrape_interval": "2s", "evaluation_interval": "1s"},
        "rule_files": ["rules.yml"],
        "scrape_configs": [job | {"params": {"partitions": ["own"]}}],
    }
    (cluster.home / "rules.yml").write_text(
        json.dumps({"groups": [{"name": "kafka", "rules": rules}]})
    )
    (cluster.home / "prometheus.yml").write_text(json.dumps(settings))

    server = Prometheus()
    options = [
        "--config.file=prometheus.yml",
        "--storage.tsdb.path=series",
        f"--web.listen-address={server.address}",
    ]
    with running(["prometheus", *options], cluster.home):
        yield server


def assert_counted_once(prometheus: Prometheus) -> None:
    prometheus.expect('sum(kafka_topic_partitions{topic=~"strict|pair"})', 4)
    prometheus.expect('sum(kafka_topic_partition_replicas{topic=~"strict|pair"})', 11)


def test_each_alert_fires_at_its_fault(cluster: Cluster, prometheus: Prometheus) -> None:
    one, two, controller = (cluster.nodes[number] for number in (1, 2, 9))
    cluster.create("strict", 3, {"min.insync.replicas": 3})
    cluster.tool("topics", "--create --topic pair --replica-assignment 1:2")
    cluster.write("pair", range(2000))
    prometheus.expect("sum(up)", 4)
    assert_counted_once(prometheus)
    without_replica = fetch(f"http://{cluster.nodes[3].addresses['admin']}/metrics")
    assert 'kafka_topic_partitions{topic="pair"} 1' in without_replica
    assert 'kafka_topic_partition_leader{topic="pair",partition="0"} 1' in without_replica
    prometheus.clears(*(fault for fault in ALERTS if not fault.startswith("isr")))

    cluster.commit("slow", "pair", 1)
    prometheus.fires("lag")
    prometheus.expect("sum(kafka_consumergroup_lag)", 1999)

    one.kill()
    prometheus.fires("under_replicated", "under_min_isr", "imbalance", "isr_shrinks")
    two.kill()
    prometheus.fires("offline_partition")
    prometheus.expect('kafka_topic_partition_leader{topic="pair"}', -1)
    assert_counted_once(prometheus)

    one.start()
    cluster.tool("leader-election", "--election-type unclean --topic pair --partition 0")
    prometheus.fires("unclean_election", "isr_expands")
    two.start()
    prometheus.clears("under_replicated", "under_min_isr", "offline_partition")

    disk = cluster.home / "second"
    disk.rename(cluster.home / "removed")
    disk.touch()
    cluster.create("more", 4)
    prometheus.fires("offline_directory")

    controller.kill()
    prometheus.fires("no_controller")
