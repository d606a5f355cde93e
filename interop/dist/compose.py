"""Runs the Compose file, as Compose reads it."""

import json
from pathlib import Path

from commands import ROOT, contains
from engine import Container, Engine
from pipeline import Http, check_pipeline, consume

from suitekit.processes import run


def cluster(packages: Path) -> None:
    engine = Engine(packages)
    config = run(
        "docker-compose", "--file", ROOT / "packaging/compose.yaml", "config", "--format", "json"
    )
    services = json.loads(config)["services"]
    containers = {}
    for name, service in services.items():
        host = engine.add_host(name)
        for port in service["ports"]:
            host.publish(int(port["published"]), port["target"], on=port["host_ip"])
        mounts = {
            it["target"]: engine.volume(it["source"], it["target"])
            for it in service.get("volumes", [])
        }
        containers[name] = Container(
            engine, host, service["command"], service.get("environment", {}), mounts
        )
    # After a reboot, Docker starts them without regard to `depends_on`.
    for container in containers.values():
        container.start()
    for name, container in containers.items():
        if check := services[name].get("healthcheck"):
            container.until(container.run, *check["test"][1:])
    check_pipeline(list(containers.values()), Http(), "http://localhost:8080", replicas=3)
    contains(" ".join(consume(["-b", "localhost:19092"], "lines")), "tea tea cake")
