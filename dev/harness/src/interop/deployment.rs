//! The Compose file and the Helm chart: their own tools check and render them, and each container runs as a process.
//!
//! No container engine is needed, so the image, volumes and Kubernetes itself are not tested.

use super::{
    broker, process,
    session::{CLIENT_TIMEOUT, Session},
};
use crate::{
    chaos::{self, deployment::Container},
    workspace,
};
use anyhow::{Context, Result, bail};
use serde_json::Value;
use std::path::Path;

const CHECKS: [&str; 2] = [
    "Compose: three nodes, a registry, Connect and SQL",
    "Helm: three nodes, a broker, a registry, Connect and SQL",
];
const NAMESPACE: &str = "data";
const YAML_TO_JSON: &str =
    "import json, sys, yaml; json.dump([it for it in yaml.safe_load_all(sys.stdin) if it], sys.stdout)";

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let tools = session.tools.deployment_tools().ok_or_else(|| "micromamba is not installed".to_owned());
    let tools = match chaos::obstacle().map_or(tools, Err) {
        Ok(tools) => tools,
        Err(reason) => {
            CHECKS.iter().for_each(|name| session.skip(name, &reason));
            return Ok(());
        }
    };
    let [compose_folder, helm_folder] = ["compose", "helm"].map(|name| session.folder(name));
    session
        .check(CHECKS[0], || chaos::deployment::check(&compose(&tools)?, &broker::binary(), &compose_folder));
    session.check(CHECKS[1], || chaos::deployment::check(&helm(&tools)?, &broker::binary(), &helm_folder));
    Ok(())
}

fn compose(tools: &Path) -> Result<Vec<Container>> {
    let mut config = process::command(tools.join("docker-compose"));
    config
        .arg("--file")
        .arg(workspace::root().join("packaging/compose.yaml"))
        .args(["config", "--format", "json"]);
    let config: Value = serde_json::from_str(&process::capture(&mut config, b"", CLIENT_TIMEOUT)?.ok()?)?;
    let services = config["services"].as_object().context("there are no services")?;
    let container = |(name, service): (&String, &Value)| {
        let environment = service["environment"].as_object().into_iter().flatten();
        Container {
            name: name.clone(),
            arguments: texts(&service["command"]),
            environment: environment.map(|(key, value)| (key.clone(), text(value))).collect(),
            probes: Vec::new(),
        }
    };
    Ok(services.iter().map(container).collect())
}

fn helm(tools: &Path) -> Result<Vec<Container>> {
    let helm = |arguments: &[&str]| {
        let mut helm = process::command(tools.join("helm"));
        helm.args(arguments).arg(workspace::root().join("packaging/helm/mainstem"));
        helm.args(["--namespace", NAMESPACE, "--set", "image=example.test/mainstem:1", "--set", "brokers=1"]);
        process::capture(&mut helm, b"", CLIENT_TIMEOUT)?.ok()
    };
    helm(&["lint", "--strict"])?;
    let yaml = helm(&["template", "shop"])?;
    let mut python = process::command("/usr/bin/python3");
    let json = process::capture(python.args(["-c", YAML_TO_JSON]), yaml.as_bytes(), CLIENT_TIMEOUT)?.ok()?;
    let objects: Vec<Value> = serde_json::from_str(&json)?;
    let mut containers = Vec::new();
    for object in objects.iter().filter(|object| object["spec"]["template"].is_object()) {
        let first = object["spec"]["ordinals"]["start"].as_u64().unwrap_or(0);
        for index in first..first + object["spec"]["replicas"].as_u64().context("there are no replicas")? {
            containers.push(pod(object, index, &objects)?);
        }
    }
    Ok(containers)
}

/// Does what Kubernetes does with the template of a pod: it gives it names, and expands its variables.
fn pod(workload: &Value, index: u64, objects: &[Value]) -> Result<Container> {
    let (template, pod) =
        (&workload["spec"]["template"], format!("{}-{index}", text(&workload["metadata"]["name"])));
    let container = &template["spec"]["containers"][0];
    let selects = |service: &&Value| {
        let mut selector = service["spec"]["selector"].as_object().into_iter().flatten();
        service["kind"] == "Service"
            && selector.all(|(key, value)| template["metadata"]["labels"][key] == *value)
    };
    let services: Vec<String> =
        objects.iter().filter(selects).map(|it| text(&it["metadata"]["name"])).collect();
    let headless =
        workload["spec"]["serviceName"].as_str().filter(|name| services.iter().any(|it| it == name));
    let mut names = vec![headless.map_or(pod.clone(), |service| format!("{pod}.{service}.{NAMESPACE}.svc"))];
    // The first pod stands for each service.
    names.extend(services.iter().filter(|_| index == 0).map(|service| format!("{service}.{NAMESPACE}.svc")));
    let mut environment: Vec<(String, String)> = Vec::new();
    let expand = |value: String, known: &[(String, String)]| {
        known.iter().fold(value, |value, (name, with)| value.replace(&format!("$({name})"), with))
    };
    for variable in container["env"].as_array().into_iter().flatten() {
        let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
            None => expand(text(&variable["value"]), &environment),
            Some("metadata.name" | "status.podIP") => pod.clone(),
            Some("metadata.labels['apps.kubernetes.io/pod-index']") => index.to_string(),
            Some(other) => bail!("the field {other} is not known here"),
        };
        environment.push((text(&variable["name"]), value));
    }
    let probes = ["livenessProbe", "readinessProbe"].map(|probe| &container[probe]["httpGet"]);
    Ok(Container {
        name: names.join(" "),
        arguments: texts(&container["args"])
            .into_iter()
            .map(|argument| expand(argument, &environment))
            .collect(),
        environment,
        probes: probes
            .iter()
            .filter_map(|get| Some((get["port"].as_u64()?.try_into().ok()?, text(&get["path"]))))
            .collect(),
    })
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn texts(values: &Value) -> Vec<String> {
    values.as_array().into_iter().flatten().map(text).collect()
}
