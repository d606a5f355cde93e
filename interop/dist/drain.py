"""Drains two machines under the Helm chart. Kubernetes places and evicts the pods, and `Kubelet` runs them."""

import json
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

from chart import helm, render
from commands import same
from control_plane import PODS, ZONE, add_machine, call, start_control_plane
from engine import Container, Engine
from kubelet import NAMESPACE, Kubelet, Manifest, Pod, volume
from pipeline import Http

from suitekit.processes import run, start
from suitekit.waiting import until

VALUES = {"zones": True} | {part: {"replicas": 0} for part in ("registry", "connect", "sql")}
KCAT = ["kcat", "-b", f"shop.{NAMESPACE}.svc:9092", "-t", "orders"]
# More than the one fetch that a throttle lets through.
ORDERS = [f"{number:01000}" for number in range(5000)]
THROTTLE = "leader.replication.throttled.rate"
REFUSAL = "would violate the pod's disruption budget"


class Machines:
    """Runs the pods that the API server lists, and reports their readiness to it."""

    def __init__(self, kubelet: Kubelet) -> None:
        self.kubelet = kubelet
        self.containers: dict[str, Container] = {}

    def until(self, what: str, holds: Callable[[], object]) -> None:
        def follow_and_look() -> object:
            listed = {pod["metadata"]["name"]: pod for pod in call("GET", PODS)["items"]}
            for pod in self.kubelet.pods:
                if pod.host.name in listed:
                    self.follow(pod, listed[pod.host.name])
            return holds()

        until(what, follow_and_look)

    def follow(self, pod: Pod, listed: Manifest) -> None:
        name = pod.host.name
        if "deletionTimestamp" in listed["metadata"]:
            self.containers.pop(name).stop()
            # As with local disks, the next pod begins with an empty volume.
            shutil.rmtree(volume(pod, "data"))
            call("DELETE", f"{PODS}/{name}", {"gracePeriodSeconds": 0})
        elif name in self.containers:
            self.containers[name].check_running()
            ready = {"type": "Ready", "status": str(is_ready(pod))}
            status = {"phase": "Running", "conditions": [ready]}
            call("PATCH", f"{PODS}/{name}/status", {"status": status})
        elif "nodeName" in listed["spec"]:
            pod.zone = listed["metadata"]["labels"][ZONE]
            self.containers[name] = self.kubelet.start_container(pod, pod.spec["containers"][0])

    def until_ready(self) -> None:
        self.until("all pods are ready", lambda: all(map(is_ready, self.kubelet.pods)))


def responds(pod: Pod, path: str) -> bool:
    try:
        Http().call(f"http://{pod.host.address}:9644{path}")
    except AssertionError, OSError:
        return False
    return True


def is_ready(pod: Pod) -> bool:
    return responds(pod, pod.spec["containers"][0]["readinessProbe"]["httpGet"]["path"])


def install(packages: Path) -> Machines:
    kubelet = Kubelet(Engine(packages), render(VALUES))
    for pod in kubelet.pods:
        name = f"{pod.host.name}.shop-nodes.{NAMESPACE}.svc"
        kubelet.engine.add_name("outside", name, pod.host.address)

    # Left to itself, the scheduler would put all pods on the larger machines of one zone.
    start_control_plane()
    for zone, cores in {"east": 16, "west": 8, "north": 8}.items():
        for number in range(3):
            add_machine(f"{zone}-{number}", zone, cores)

    helm(VALUES, "install", "shop")
    machines = Machines(kubelet)
    machines.until_ready()
    return machines


def start_drain(pod: Pod, log: Path) -> subprocess.Popen[str]:
    machine = call("GET", f"{PODS}/{pod.host.name}")["spec"]["nodeName"]
    return start("kubectl", "drain", machine, "--delete-emptydir-data", log=log)


def read_in_zone(pod: Pod) -> list[str]:
    """Returns all records, which a consumer in the zone of this pod must get from it."""
    lines = run(*KCAT, "-C", "-e", "-J", f"-Xclient.rack={pod.zone}").splitlines()
    records = [json.loads(line) for line in lines]
    same({record["broker"] for record in records}, {pod.index})
    return [record["payload"] for record in records]


def two_machines(packages: Path) -> None:
    machines = install(packages)
    first, second, third = machines.kubelet.pods
    node = machines.containers[third.host.name]

    def mainstem(words: str) -> None:
        node.run("mainstem", *words.split())

    def throttle(bytes_per_second: int) -> None:
        for pod in (second, third):
            mainstem(f"config set broker {pod.index} {THROTTLE}={bytes_per_second}")

    mainstem("topic create orders --partitions 1")
    run(*KCAT, "-P", "-Xenable.idempotence=true", stdin="\n".join(ORDERS))
    mainstem("config set topic orders leader.replication.throttled.replicas=*")
    throttle(1)

    drain = start_drain(first, Path("first-drain.log"))
    machines.until("the first machine is empty", lambda: drain.poll() == 0)
    machines.until("the new pod serves clients", lambda: responds(first, "/readyz"))

    # The new pod still copies. The second refusal comes after Kubernetes has seen its probe.
    log = Path("second-drain.log")
    drain = start_drain(second, log)
    machines.until("the second drain waits", lambda: log.read_text().count(REFUSAL) >= 2)
    run(*KCAT, "-P", "-Xacks=all", stdin="meanwhile")

    throttle(10**9)
    machines.until("the second machine is empty", lambda: drain.poll() == 0)
    machines.until_ready()

    same({pod.zone for pod in machines.kubelet.pods}, {"east", "west", "north"})
    for pod in machines.kubelet.pods:
        assert read_in_zone(pod) == [*ORDERS, "meanwhile"], pod.host
