"""Checks of the Helm chart. Its Secrets are made with the commands of the manual."""

import json
import shutil
import ssl
from pathlib import Path

import kubernetes_validate
import yaml
from commands import ROOT, contains, refused, same
from engine import Engine
from kubelet import NAMESPACE, Kubelet, Manifest, volume
from pipeline import CONNECTOR, Http, check_pipeline, consume, produce

from suitekit.pages import code_blocks
from suitekit.processes import run
from suitekit.waiting import eventually

CHART = ROOT / "packaging/helm/mainstem"
PAGE = (ROOT / "docs/operations/deployment.md").read_text()
PRODUCTION = yaml.safe_load(PAGE.split("```yaml")[1].split("```")[0])
SECURITY = {"security": PRODUCTION["security"]}
CONSOLE = f"shop-console.{NAMESPACE}.svc:8080"
PODS = {
    "nodeSelector": {"disk": "ssd"},
    "tolerations": [{"key": "kafka", "operator": "Exists"}],
    "affinity": {
        "podAntiAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "rack"}]
        }
    },
    "topologySpreadConstraints": [
        {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}
    ],
    "priorityClassName": "high",
    "serviceAccountName": "kafka",
}
RESTORE = {"clusterId": "4L6g3nShT-eMCtK--X86sw", "restore": {"name": "march", "point": 1}}
WRONG_VALUES = {
    "a restore needs": {"restore": {"name": "march"}},
    "/nodes": {"nodes": 2},
    "'toleration'": {"sql": {"toleration": []}},
    "set both": {"security": {"tlsSecret": "tls"}},
    "the cluster without a login": {"external": PRODUCTION["external"]},
    "outside without a login": {"sql": {"service": {"type": "NodePort"}}},
    "must keep User:node": SECURITY | {"settings": {"super.users": "User:admin"}},
    "needs {id}": SECURITY | {"external": {"type": "LoadBalancer", "host": "kafka.example.com"}},
}


def helm(values: Manifest, *command: str) -> str:
    values = values | {"image": "example.test/mainstem:1"}
    return run(
        "helm", *command, CHART, "--namespace", NAMESPACE, "--values", "-", stdin=json.dumps(values)
    )


def render(values: Manifest) -> list[Manifest]:
    return [
        manifest for manifest in yaml.safe_load_all(helm(values, "template", "shop")) if manifest
    ]


def manifests(_packages: Path) -> None:
    ingress = {"host": "console.example.com", "tlsSecret": "console", "className": "public"}
    extras = {
        "podLabels": {"team": "data"},
        "podAnnotations": {"a": "b"},
        "envFrom": [{"secretRef": {"name": "more"}}],
    }
    parts = dict.fromkeys(("registry", "connect", "sql"), PODS) | {
        "console": PODS | extras | {"ingress": ingress}
    }
    everything = PRODUCTION | PODS | extras | parts | {"psql": True}
    for values in ({}, everything, everything | RESTORE):
        helm(values, "lint", "--strict")
        for manifest in render(values):
            kubernetes_validate.validate(manifest, "1.28", strict=True)
            if values and (template := manifest.get("spec", {}).get("template")):
                same({key: template["spec"][key] for key in PODS}, PODS)
    # `helm upgrade --reuse-values` has none of the values that the installed chart lacked.
    render(
        dict.fromkeys(
            [
                "security",
                "external",
                "console",
                "registry",
                "restore",
                "updateStrategy",
                *PODS,
                *extras,
            ]
        )
    )
    for values in ({}, SECURITY | {"console": {"replicas": 0}}):
        assert all(manifest["metadata"]["name"] != "shop-console" for manifest in render(values))
    assert "scheduled.rebalance.max.delay.ms=3000" in helm({}, "template")
    assert "15432" not in helm({}, "template") and "-psql" in helm({"psql": True}, "template")
    spread = "topologyKey: topology.kubernetes.io/zone"
    assert spread not in helm({}, "template") and spread in helm({"zones": True}, "template")
    assert helm({"zones": True}, "template").count("consumer.client.rack=$(POD_ZONE)") == 2
    settings = {"cleanup.policy": "compact,delete", "retention.ms": 604_800_000}
    topics = {"orders": {"partitions": 6}, "users": {"replicas": 2, "settings": settings}}
    declared = "orders:6:,users::2:cleanup.policy=[compact,delete]:retention.ms=[604800000],"
    assert declared in helm({"topics": topics}, "template")
    for reason, values in WRONG_VALUES.items():
        refused(reason, render, values)


def make_secrets(kubelet: Kubelet, blocks: slice = slice(None)) -> None:
    for script in code_blocks(PAGE, "sh")[blocks]:
        run("sh", "-ec", script)
    for name in ("tls", "passwords"):
        kubelet.store(
            f"shop-{name}", {file.name: file.read_text() for file in Path(name).iterdir()}
        )


def password(user: str) -> str:
    return Path("passwords", user).read_text()


def client(login: str = "") -> Http:
    return Http(ssl.create_default_context(cafile="tls/ca.crt"), login)


def sign_in(login: str) -> Http:
    """Returns a browser that has only the console's cookie."""
    browser = client(login)
    browser.call(f"https://{CONSOLE}/login", {})
    browser.login = ""
    return browser


def kcat(server: str, mechanism: str, user: str, secret: str) -> list[str]:
    login = [
        f"-Xsasl.mechanism={mechanism}",
        f"-Xsasl.username={user}",
        f"-Xsasl.password={secret}",
    ]
    return ["-b", server, "-Xsecurity.protocol=SASL_SSL", "-Xssl.ca.location=tls/ca.crt", *login]


def secured(packages: Path) -> None:
    values = PRODUCTION | {part: {"replicas": 2} for part in ("registry", "connect", "sql")}
    kubelet = Kubelet(Engine(packages), render(values))
    make_secrets(kubelet)
    containers = kubelet.start()
    node, admin = containers[0], f"admin:{password('admin')}"
    check_pipeline(containers, sign_in(admin), f"https://{CONSOLE}", replicas=3)

    refused("status 401", sign_in, "admin:wrong")
    for part, path in {
        "console": "8080/api/topics",
        "registry": "8081/subjects",
        "connect": "8083/connectors",
        "sql": "8088/info",
    }.items():
        refused("status 401", client().call, f"https://shop-{part}.{NAMESPACE}.svc:{path}")
    for container in containers:
        visible = (
            container.run("cat", "/proc/1/cmdline", "/proc/1/environ") + container.log.read_text()
        )
        assert not any(file.read_text() in visible for file in Path("passwords").iterdir()), (
            container.host
        )
        if container.arguments[0] != "server":
            assert password("admin") not in container.run("grep", "-r", "", "/etc/mainstem"), (
                container.host
            )

    brokers = node.run("mainstem", "cluster", "info", "-o", "json")
    for zone in ("zone-0", "zone-1", "zone-2"):
        contains(brokers, zone)

    # A program outside gets a user, and reads from every broker.
    node.run("mainstem", "user", "create", "shop", "--password-stdin", stdin="tea-and-cake\n")
    node.run("mainstem", "acl", "allow", "shop", "read,write", "--topic", "orders")
    node.run("mainstem", "topic", "create", "orders", "--partitions", "8")
    shop = kcat("0.kafka.example.com:9094", "SCRAM-SHA-512", "shop", "tea-and-cake")
    eventually(produce, shop, "orders", "tea")
    same(consume(shop, "orders"), ["tea"])
    refused("authorization failed", consume, shop, "lines")
    assert "COUNTS" not in sign_in("shop:tea-and-cake").call(f"https://{CONSOLE}/api/topics")

    # A renewed certificate needs no restart.
    make_secrets(kubelet, blocks=slice(1, None))
    for address in (("0.kafka.example.com", 9094), (f"shop-console.{NAMESPACE}.svc", 8080)):
        eventually(
            lambda at: same(ssl.get_server_certificate(at), Path("tls/tls.crt").read_text()),
            address,
        )


def single(packages: Path) -> None:
    connect = {
        "env": [
            {"name": "TOKEN", "valueFrom": {"secretKeyRef": {"name": "database", "key": "token"}}}
        ],
        "volumes": [{"name": "database", "secret": {"secretName": "database"}}],
        "volumeMounts": [{"name": "database", "mountPath": "/database"}],
    }
    values = SECURITY | {
        "nodes": 1,
        "external": {"type": "NodePort", "host": "any.kafka.example.com"},
        "connect": connect,
    }
    kubelet = Kubelet(Engine(packages), render(values))
    kubelet.engine.add_name("outside", "any.kafka.example.com", "127.0.0.1")
    kubelet.store("database", {"token": "abc"})
    make_secrets(kubelet)
    pod = kubelet.pods[0]
    for wrong in ("", "line\n", 'a"b'):
        kubelet.store("shop-passwords", {"admin": wrong})
        refused(
            "needs the key admin", kubelet.start_container(pod, pod.spec["initContainers"][0]).wait
        )
    unusual = "$x';=,:#%&{}"
    kubelet.store(
        "shop-passwords",
        dict.fromkeys(("admin", "node", "sql"), unusual)
        | {"sql.properties": "ksql.service.id=hidden_"},
    )

    containers = kubelet.start()
    browser = sign_in(f"admin:{unusual}")
    check_pipeline(containers, browser, f"https://{CONSOLE}", replicas=1)
    assert "cake" in consume(
        kcat("any.kafka.example.com:30100", "PLAIN", "admin", unusual), "lines"
    )
    contains(browser.call(f"https://{CONSOLE}/sql/info"), "hidden_")
    [worker] = [container for container in containers if container.arguments[0] == "connect"]
    same(worker.run("sh", "-c", 'echo "$TOKEN" && cat /database/token'), "abc\nabc")

    converter = {
        "value.converter": "AvroConverter",
        "value.converter.basic.auth.credentials.source": "USER_INFO",
        "value.converter.basic.auth.user.info": f"connect:{password('connect')}",
        "value.converter.schema.registry.ssl.truststore.location": "/etc/mainstem/tls/ca.crt",
    }
    eventually(
        browser.call,
        f"https://{CONSOLE}/connect/default/connectors/avro/config",
        CONNECTOR | converter | {"topic": "avro"},
        "PUT",
    )
    eventually(browser.call, f"https://{CONSOLE}/registry/subjects/avro-value/versions/1")

    # Nodes take a changed password without a restart.
    kubelet.store("shop-passwords", {"admin": "changed"})
    eventually(consume, kcat("any.kafka.example.com:30100", "PLAIN", "admin", "changed"), "lines")


def plain(packages: Path) -> None:
    containers = Kubelet(
        Engine(packages), render({"brokers": 1, "console": {"replicas": 1}})
    ).start()
    check_pipeline(containers, Http(), f"http://{CONSOLE}", replicas=3)


def restored(packages: Path) -> None:
    values = {
        "nodes": 1,
        "clusterId": RESTORE["clusterId"],
        "settings": {"mainstem.backup.url": "file:///backups"},
        "volumes": [{"name": "backups", "emptyDir": {}}],
        "volumeMounts": [{"name": "backups", "mountPath": "/backups"}],
    } | {part: {"replicas": 0} for part in ("registry", "connect", "sql")}
    kubelet = Kubelet(Engine(packages), render(values))
    [pod], [node] = kubelet.pods, kubelet.start()
    node.run("mainstem", "topic", "create", "orders")
    node.run("mainstem", "produce", "orders", "tea")
    point = int(node.run("mainstem", "backup", "now").split()[2])
    node.stop()
    shutil.rmtree(volume(pod, "data"))

    restore = {"name": "march", "point": point, "options": ["--adopt"]}
    [nodes] = [it for it in render(values | {"restore": restore}) if it["kind"] == "StatefulSet"]
    [spec] = nodes["spec"]["template"]["spec"]["containers"]
    container = kubelet.start_container(pod, spec)
    container.until(container.run, *spec["readinessProbe"]["exec"]["command"])
    container.kill()

    kubelet.start()
    # The node has no external listener, so kcat needs its name inside the cluster.
    name = f"{pod.host.name}.{nodes['spec']['serviceName']}.{NAMESPACE}.svc"
    kubelet.engine.add_name("outside", name, pod.host.address)
    same(consume(["-b", f"shop.{NAMESPACE}.svc:9092"], "orders"), ["tea"])
