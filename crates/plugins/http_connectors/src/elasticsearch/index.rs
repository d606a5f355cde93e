//! Pure: the index or data stream to which a topic is written.

use connect_api::{Error, Result, config_def::Config};
use connector_support::service::{choice, endpoint, refusal};
use std::collections::BTreeMap;

const MAPPING: &str = "topic.to.external.resource.mapping";
const MAX_INDEX_NAME: usize = 255;
const MAX_NAMESPACE: usize = 100;

pub(super) struct Indexes {
    named: BTreeMap<String, String>,
    /// `TYPE-DATASET`, and the pattern of the namespace.
    data_stream: Option<(String, String)>,
    /// Whether somebody else creates them.
    pub are_external: bool,
    pub are_data_streams: bool,
}

impl Indexes {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let is = |word| choice::is(config, "external.resource.usage", word);
        let are_external = !is("DISABLED");
        if are_external == config.list(MAPPING).is_empty() {
            return Err(refusal(
                MAPPING,
                "and `external.resource.usage` need each other; set both",
            ));
        }

        let key = if are_external {
            "topic.to.external.resource.mapping"
        } else {
            "topic.index.map"
        };
        let pair = |pair: &String| match pair.split_once(':') {
            Some((topic, name)) => Ok((topic.trim().to_owned(), name.trim().to_owned())),
            None => Err(refusal(
                key,
                format!("has `{pair}`, but a pair looks like `TOPIC:NAME`"),
            )),
        };

        let kind = endpoint::text(config, "data.stream.type")
            .filter(|it| !it.eq_ignore_ascii_case("none"));
        let data_stream = match (kind, endpoint::text(config, "data.stream.dataset")) {
            (Some(kind), Some(dataset)) => Some((
                format!("{}-{dataset}", kind.to_lowercase()),
                config.string("data.stream.namespace").to_owned(),
            )),
            (None, None) => None,
            _ => {
                let message = "and `data.stream.dataset` need each other; set both";
                return Err(refusal("data.stream.type", message));
            }
        };
        Ok(Self {
            named: config.list(key).iter().map(pair).collect::<Result<_>>()?,
            are_data_streams: data_stream.is_some() || is("DATASTREAM") || is("ALIAS_DATASTREAM"),
            data_stream,
            are_external,
        })
    }

    pub(super) fn name(&self, topic: &str) -> Result<String> {
        if let Some(name) = self.named.get(topic) {
            return Ok(name.clone());
        }
        if self.are_external {
            return Err(Error::new(format!(
                "{MAPPING} does not name the topic {topic}; add it"
            )));
        }

        let topic = topic.to_lowercase();
        if let Some((prefix, namespace)) = &self.data_stream {
            let namespace: String = namespace
                .replace("${topic}", &topic)
                .chars()
                .take(MAX_NAMESPACE)
                .collect();
            return Ok(format!("{prefix}-{namespace}"));
        }

        let name: String = topic.chars().take(MAX_INDEX_NAME).collect();
        Ok(match name.strip_prefix(['-', '_']).unwrap_or(&name) {
            dots @ ("." | "..") => dots.replace('.', "dot"),
            name => name.to_owned(),
        })
    }
}
