//! Pure: turns the settings of MirrorMaker's dedicated mode, `mm2.properties`, into workers and
//! their connectors.

use super::plugins;
use base::CollectOrdered;
use client::properties::admin_policy;
use connect_api::{
    Error, Result,
    config_def::{ConfigDef, Settings, with_prefix},
};

/// The beginnings of the settings that belong to a worker.
const WORKER: [&str; 12] = [
    "offset.storage.",
    "config.storage.",
    "status.storage.",
    "offset.flush.",
    "exactly.once.source.",
    "config.providers",
    "key.converter",
    "value.converter",
    "header.converter",
    "task.",
    "worker.",
    "scheduled.rebalance.",
];
/// Settings of a worker that can only stand behind the alias of its cluster.
const GROUP: [&str; 4] = [
    "group.id",
    "session.timeout.ms",
    "heartbeat.interval.ms",
    "rebalance.timeout.ms",
];
const BYTES: &str = "org.apache.kafka.connect.converters.ByteArrayConverter";

/// What copies one cluster to another: a worker on the target, and its connectors.
#[derive(Clone)]
#[non_exhaustive]
pub struct Flow {
    /// The aliases of the clusters, as `SOURCE->TARGET`.
    pub name: String,
    /// The alias of the target.
    pub target: String,
    /// The settings of the worker. Its group and topics have the names that Apache Kafka's
    /// MirrorMaker uses.
    pub worker: Settings,
    /// The settings of each connector, with its `name`.
    pub connectors: Vec<Settings>,
}

/// Leaves the settings out, because they can have secrets.
impl std::fmt::Debug for Flow {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Flow").field(&self.name).finish()
    }
}

/// Returns the flows that are enabled.
pub fn flows(settings: &Settings) -> Result<Vec<Flow>> {
    let listed = settings
        .get("clusters")
        .map_or("", String::as_str)
        .split(',');
    let aliases: Vec<&str> = listed
        .map(str::trim)
        .filter(|alias| !alias.is_empty())
        .collect();
    let pairs = aliases
        .iter()
        .flat_map(|source| aliases.iter().map(move |target| (*source, *target)));
    let pairs: Vec<_> = pairs.filter(|(source, target)| source != target).collect();
    let is_of_pair = |key: &str| {
        pairs
            .iter()
            .any(|(source, target)| key.starts_with(&format!("{source}->{target}.")))
    };

    if let Some(key) = settings
        .keys()
        .find(|key| key.contains("->") && !is_of_pair(key))
    {
        let message = format!(
            "{key} does not name two of the clusters `{}`; correct it or `clusters`",
            aliases.join(", ")
        );
        return Err(Error::new(message));
    }

    let is_of_cluster = |key: &str| {
        aliases
            .iter()
            .any(|alias| key.starts_with(&format!("{alias}.")))
    };
    let mut common = settings.clone();
    common.retain(|key, _| key != "clusters" && !is_of_pair(key) && !is_of_cluster(key));

    let mut flows = Vec::new();
    for (source, target) in &pairs {
        let key = format!("{source}->{target}.enabled");
        match settings
            .get(&key)
            .map(|value| value.trim().to_lowercase())
            .as_deref()
        {
            Some("true") => flows.push(flow(settings, &common, source, target)?),
            Some("false") | None => {}
            Some(other) => {
                return Err(Error::new(format!(
                    "{key} is `{other}`, but it must be true or false"
                )));
            }
        }
    }

    if flows.is_empty() {
        return Err(Error::new(
            "no flow is enabled; set `clusters=A,B` and `A->B.enabled=true`",
        ));
    }
    Ok(flows)
}

fn is_of_worker(key: &str) -> bool {
    WORKER.iter().any(|prefix| key.starts_with(prefix))
}

fn flow(settings: &Settings, common: &Settings, source: &str, target: &str) -> Result<Flow> {
    let name = format!("{source}->{target}");
    let mut own = common.clone();
    own.extend(with_prefix(settings, &format!("{name}.")));
    let connection: Settings = own
        .extract_if(.., |key, _| admin_policy().knows(key))
        .collect_map();
    let cluster = |alias: &str| {
        let all: Settings = connection
            .clone()
            .into_iter()
            .chain(with_prefix(settings, &format!("{alias}.")))
            .collect_map();
        let has_address = all.contains_key("bootstrap.servers");
        if has_address {
            Ok(all)
        } else {
            Err(Error::new(format!("{alias}.bootstrap.servers is missing")))
        }
    };

    let defaults = [
        ("group.id", format!("{source}-mm2")),
        (
            "offset.storage.topic",
            format!("mm2-offsets.{source}.internal"),
        ),
        (
            "status.storage.topic",
            format!("mm2-status.{source}.internal"),
        ),
        (
            "config.storage.topic",
            format!("mm2-configs.{source}.internal"),
        ),
        ("key.converter", BYTES.to_owned()),
        ("value.converter", BYTES.to_owned()),
        ("header.converter", BYTES.to_owned()),
        // The connectors come from the same file, and there is no REST API.
        ("mainstem.connector.oauth.allowlist", "*".to_owned()),
        // No other worker of the group is waited for.
        ("scheduled.rebalance.max.delay.ms", "0".to_owned()),
    ];
    let mut worker: Settings = defaults
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value))
        .collect_map();
    worker.extend(own.extract_if(.., |key, _| is_of_worker(key)));
    worker.extend(own.extract_if(.., |key, _| {
        key.starts_with("producer.") && !key.starts_with("producer.override.")
    }));
    worker.extend(cluster(target)?);

    for (side, alias) in [("source", source), ("target", target)] {
        for (key, value) in cluster(alias)? {
            let is_of_records = key
                .strip_prefix("producer.")
                .is_some_and(|name| !admin_policy().knows(name));
            if !is_of_worker(&key) && !GROUP.contains(&key.as_str()) && !is_of_records {
                own.entry(format!("{side}.cluster.{key}")).or_insert(value);
            }
        }
        own.insert(format!("{side}.cluster.alias"), alias.to_owned());
    }
    let plugins = plugins();
    let defines = |definition: &ConfigDef, key: &str| definition.get(key).is_some();
    let connector = |index: usize| {
        let class = &plugins[index].connector.class;
        let definition = &plugins[index].connector.definition;
        let mut settings = own.clone();

        // The first connector gets the settings that none defines, so that each is judged once.
        settings.retain(|key, _| {
            let is_shared = ["source.", "target.", "consumer.", "admin."]
                .iter()
                .any(|it| key.starts_with(it));
            let is_defined = plugins
                .iter()
                .any(|plugin| defines(&plugin.connector.definition, key));
            defines(definition, key) || is_shared || index == 0 && !is_defined
        });
        settings.insert(
            "name".to_owned(),
            class.rsplit('.').next().unwrap_or(class).to_owned(),
        );
        settings.insert("connector.class".to_owned(), class.clone());
        settings
    };
    Ok(Flow {
        name,
        target: target.to_owned(),
        worker,
        connectors: (0..plugins.len()).map(connector).collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTERS: &str = "clusters=a,b a.bootstrap.servers=a:1 b.bootstrap.servers=b:1";

    fn read(text: &str) -> Result<Vec<Flow>> {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        flows(
            &pairs
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .collect(),
        )
    }

    #[test]
    fn each_setting_reaches_its_part() {
        let more = "a->b.enabled=true a->b.topics=x topics=y groups=g b.producer.linger.ms=5 \
             a.security.protocol=SSL offset.storage.replication.factor=1 typo=1";
        let [
            Flow {
                worker, connectors, ..
            },
        ] = &read(&format!("{CLUSTERS} {more}")).unwrap()[..]
        else {
            panic!("one flow")
        };

        let of_worker = [
            "bootstrap.servers",
            "group.id",
            "producer.linger.ms",
            "offset.storage.replication.factor",
        ];
        assert_eq!(
            of_worker.map(|key| &worker[key]),
            ["b:1", "a-mm2", "5", "1"]
        );
        assert!(!worker.contains_key("security.protocol"));

        let values = |key| {
            connectors
                .iter()
                .map(|it| it.get(key).map_or("", String::as_str))
                .collect::<Vec<_>>()
        };
        assert_eq!(values("topics"), ["x", "x", ""]);
        assert_eq!(values("groups"), ["", "g", ""]);
        assert_eq!(values("typo"), ["1", "", ""]);
        assert_eq!(values("source.cluster.security.protocol"), ["SSL"; 3]);
    }

    #[test]
    fn a_mistake_in_an_alias_is_refused() {
        for (text, expected) in [
            (
                format!("{CLUSTERS} a->c.enabled=true"),
                "a->c.enabled does not name two",
            ),
            (
                format!("{CLUSTERS} a->b.enabled=yes"),
                "must be true or false",
            ),
            (CLUSTERS.to_owned(), "no flow is enabled"),
            (
                "clusters=a,b a->b.enabled=true b.bootstrap.servers=b:1".to_owned(),
                "a.bootstrap.servers is missing",
            ),
        ] {
            assert!(
                read(&text).unwrap_err().to_string().contains(expected),
                "{text}"
            );
        }
    }
}
