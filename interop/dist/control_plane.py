"""Kubernetes' own API server, controllers and scheduler, on loopback."""

import json
import os
import ssl
from pathlib import Path
from urllib import request

from kubelet import NAMESPACE, Manifest

from suitekit.processes import run, start
from suitekit.waiting import eventually

SERVER = "https://127.0.0.1:6443"
TOKEN = "only-for-this-check"
AUTHORITY = "certificates/apiserver.crt"
ZONE = "topology.kubernetes.io/zone"
PODS = f"namespaces/{NAMESPACE}/pods"


def start_control_plane() -> None:
    """Starts it with an empty namespace. `helm` and `kubectl` then use it."""
    start("etcd", "--unsafe-no-fsync", log=Path("etcd.log"))
    start_api_server()

    os.environ["KUBECONFIG"] = str(Path("kubeconfig").absolute())
    os.environ["KUBECACHEDIR"] = str(Path("cache").absolute())
    for words in (
        f"set-cluster test --server={SERVER} --certificate-authority={AUTHORITY}",
        f"set-credentials admin --token={TOKEN}",
        "set-context test --cluster=test --user=admin",
        "use-context test",
    ):
        run("kubectl", "config", *words.split())

    options = ["--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0"]
    controllers = "--controllers=statefulset,disruption,persistentvolume-binder,serviceaccount"
    start("kube-controller-manager", *options, controllers, log=Path("controllers.log"))
    start("kube-scheduler", *options, log=Path("scheduler.log"))
    eventually(call, "GET", f"namespaces/{NAMESPACE}/serviceaccounts/default")


def start_api_server() -> None:
    run("openssl", "genrsa", "-out", "accounts.key")
    Path("tokens.csv").write_text(f"{TOKEN},admin,admin,system:masters\n")
    start(
        "kube-apiserver",
        "--etcd-servers=http://127.0.0.1:2379",
        "--bind-address=127.0.0.1",
        "--advertise-address=192.0.2.254",
        "--cert-dir=certificates",
        "--token-auth-file=tokens.csv",
        f"--service-account-issuer={SERVER}",
        "--service-account-key-file=accounts.key",
        "--service-account-signing-key-file=accounts.key",
        "--feature-gates=PodTopologyLabelsAdmission=true",
        # No kubelet reports that its machine is ready.
        "--disable-admission-plugins=TaintNodesByCondition",
        log=Path("api-server.log"),
    )
    eventually(call, "POST", "namespaces", {"metadata": {"name": NAMESPACE}})


def call(method: str, path: str, body: Manifest | None = None) -> Manifest:
    headers = {
        "Authorization": f"Bearer {TOKEN}",
        "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json",
    }
    data = None if body is None else json.dumps(body).encode()
    message = request.Request(f"{SERVER}/api/v1/{path}", data, headers, method=method)
    tls = ssl.create_default_context(cafile=AUTHORITY)
    with request.urlopen(message, context=tls, timeout=60) as response:
        return json.load(response)


def add_machine(name: str, zone: str, cores: int) -> None:
    """Adds a node of Kubernetes, and a volume for the claim of one pod."""
    metadata = {"name": name, "labels": {"kubernetes.io/hostname": name, ZONE: zone}}
    capacity = {"cpu": str(cores), "memory": f"{2 * cores}Gi", "pods": "10"}
    call("POST", "nodes", {"metadata": metadata, "status": {"capacity": capacity}})

    volume = {
        "capacity": {"storage": "50Gi"},
        "accessModes": ["ReadWriteOnce"],
        "hostPath": {"path": "/unused"},
    }
    call("POST", "persistentvolumes", {"metadata": {"name": name}, "spec": volume})
