"""Does with rendered manifests what Kubernetes does: it names pods, fills their volumes and variables, starts and probes them."""

import os
import re
import ssl
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from engine import Container, Engine, Host
from pipeline import Http

NAMESPACE = "data"
Manifest = dict[str, Any]


@dataclass
class Pod:
    host: Host
    index: int
    workload: Manifest
    zone: str

    @property
    def spec(self) -> Manifest:
        return self.workload["template"]["spec"]

    def is_selected_by(self, service: Manifest) -> bool:
        labels = self.workload["template"]["metadata"]["labels"] | {
            "statefulset.kubernetes.io/pod-name": self.host.name
        }
        return service["spec"]["selector"].items() <= labels.items()


class Kubelet:
    def __init__(self, engine: Engine, manifests: list[Manifest]) -> None:
        self.engine = engine
        self.pods: list[Pod] = []
        for manifest in manifests:
            name, spec = manifest["metadata"]["name"], manifest.get("spec", {})
            if manifest["kind"] == "ConfigMap":
                self.store(name, manifest["data"])
            first = spec.get("ordinals", {}).get("start", 0)
            for index in range(first, first + spec.get("replicas", 0)):
                host = engine.add_host(f"{name}-{index}")
                self.pods.append(Pod(host, index, spec, f"zone-{index % 3}"))
        for service in manifests:
            if service["kind"] == "Service":
                self.add_service(service)

    def store(self, name: str, files: dict[str, str]) -> None:
        """Creates or changes a Secret or a ConfigMap."""
        folder = Path("/run/objects", name)
        folder.mkdir(parents=True, exist_ok=True)
        for key, text in files.items():
            (folder / ".next").write_text(text)
            (folder / ".next").replace(folder / key)

    def add_service(self, service: Manifest) -> None:
        name, spec = service["metadata"]["name"], service["spec"]
        pods = [pod for pod in self.pods if pod.is_selected_by(service)]
        for pod in pods:
            if pod.workload.get("serviceName") == name:
                self.engine.add_name(
                    "inside", f"{pod.host.name}.{name}.{NAMESPACE}.svc", pod.host.address
                )
        # The last pod stands for the service, so a registry must forward changes to its leader.
        host = pods[-1].host
        for side in ("inside", "outside"):
            self.engine.add_name(side, f"{name}.{NAMESPACE}.svc", host.address)
        for port in spec.get("ports", []):
            if spec.get("type") == "NodePort":
                host.publish(port["nodePort"], port["targetPort"])
            elif spec.get("type") == "LoadBalancer":
                address = host.address.replace("192.0.2", "127.0.1")
                host.publish(port["port"], port["targetPort"], on=address)
                self.engine.add_name(
                    "outside",
                    service["metadata"]["annotations"]["external-dns.alpha.kubernetes.io/hostname"],
                    address,
                )

    def start(self) -> list[Container]:
        """Starts all pods, and returns their containers when they are ready."""
        inits = [
            [self.start_container(pod, spec) for spec in pod.spec.get("initContainers", [])]
            for pod in self.pods
        ]
        containers = {}
        # The init containers of the parts wait for the nodes.
        for pod, own_inits in sorted(
            zip(self.pods, inits, strict=True),
            key=lambda it: "volumeClaimTemplates" not in it[0].workload,
        ):
            for init in own_inits:
                init.wait()
            containers[pod.host.name] = self.start_container(pod, pod.spec["containers"][0])
        for pod in self.pods:
            probe(pod, containers[pod.host.name])
        return list(containers.values())

    def start_container(self, pod: Pod, spec: Manifest) -> Container:
        variables = {variable["name"]: value_of(variable, pod) for variable in spec.get("env", [])}
        arguments = [
            re.sub(r"\$\((\w+)\)", lambda name: variables[name[1]], word)
            for word in spec.get("args", [])
        ]
        mounts = {mount["mountPath"]: volume(pod, mount["name"]) for mount in spec["volumeMounts"]}
        user = "{runAsUser}:{runAsGroup}".format(**pod.spec["securityContext"])
        is_read_only = spec["securityContext"]["readOnlyRootFilesystem"]
        return Container(
            self.engine, pod.host, arguments, variables, mounts, spec["command"], user, is_read_only
        ).start()


def value_of(variable: Manifest, pod: Pod) -> str:
    if "value" in variable:
        return variable["value"]
    if secret := variable["valueFrom"].get("secretKeyRef"):
        return Path("/run/objects", secret["name"], secret["key"]).read_text()
    fields = {
        "metadata.name": pod.host.name,
        "status.podIP": pod.host.address,
        "metadata.labels['apps.kubernetes.io/pod-index']": str(pod.index),
        "metadata.labels['topology.kubernetes.io/zone']": pod.zone,
    }
    return fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]


def volume(pod: Pod, name: str) -> Path:
    claims = [claim["metadata"] for claim in pod.workload.get("volumeClaimTemplates", [])]
    [source] = [source for source in pod.spec["volumes"] + claims if source["name"] == name]
    if stored := source.get("configMap", {}).get("name") or source.get("secret", {}).get(
        "secretName"
    ):
        return Path("/run/objects", stored)
    folder = Path("/run/pods", pod.host.name, name)
    folder.mkdir(parents=True, exist_ok=True)
    os.chown(folder, 0, pod.spec["securityContext"]["fsGroup"])
    folder.chmod(0o2775)
    return folder


def probe(pod: Pod, container: Container) -> None:
    # Kubernetes checks no certificate in a probe.
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    for kind in ("livenessProbe", "readinessProbe"):
        if get := pod.spec["containers"][0].get(kind, {}).get("httpGet"):
            container.until(
                Http(tls).call,
                f"{get.get('scheme', 'HTTP')}://{pod.host.address}:{get['port']}{get['path']}",
            )
