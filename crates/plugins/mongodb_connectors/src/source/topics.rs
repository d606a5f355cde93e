//! Pure: the topic for a collection.

use crate::{
    bson::Document,
    client::Namespace,
    settings::{invalid, object},
};
use connect_api::{Error, Result, config_def::Config};
use java::regex::AnchoredPattern;
use std::sync::Arc;

pub(super) struct Topics {
    prefix: String,
    suffix: String,
    separator: String,
    map: Document,
    templates: Vec<(AnchoredPattern, String)>,
    last: Option<(Namespace, Arc<str>)>,
}

impl Topics {
    pub(super) fn new(config: &Config) -> Result<Self> {
        const MAP: &str = "topic.namespace.map";
        let mut map = object(config, MAP)?.unwrap_or_default();
        let mut templates = Vec::new();
        map.0.retain(|(_, topic)| topic.as_str() != Some(""));
        for (name, topic) in &map.0 {
            let topic = topic
                .as_str()
                .filter(|it| !expand(it, "", "", "").contains(['{', '}']));
            let topic = topic.ok_or_else(|| {
                invalid(MAP, &format!("`{name}` needs a text with known variables"))
            })?;
            if let Some(pattern) = name.strip_prefix('/') {
                templates.push((
                    AnchoredPattern::new(pattern).map_err(|error| invalid(MAP, &error))?,
                    topic.to_owned(),
                ));
            }
        }

        let [prefix, suffix, separator] = ["topic.prefix", "topic.suffix", "topic.separator"]
            .map(|key| config.string(key).to_owned());
        Ok(Self {
            prefix,
            suffix,
            separator,
            map,
            templates,
            last: None,
        })
    }

    pub(super) fn of(&mut self, database: &str, collection: &str) -> Result<Arc<str>> {
        if let Some((last, topic)) = &self.last
            && last.database == database
            && last.collection == collection
        {
            return Ok(Arc::clone(topic));
        }

        let namespace = Namespace::new(database, collection);
        let name = namespace.to_string();
        let template = self.template_for(&name)?;
        let middle = match (self.map.text(&name), self.map.text(database), template) {
            (Some(topic), ..) => topic.to_owned(),
            (_, Some(mapped), _) => self.join(vec![mapped, collection]),
            (.., Some(template)) => expand(template, database, collection, &self.separator),
            _ => self
                .map
                .text("*")
                .map_or_else(|| self.join(vec![database, collection]), str::to_owned),
        };

        let topic: Arc<str> = self
            .join(vec![
                self.prefix.as_str(),
                middle.as_str(),
                self.suffix.as_str(),
            ])
            .into();
        self.last = Some((namespace, Arc::clone(&topic)));
        Ok(topic)
    }

    fn template_for(&self, namespace: &str) -> Result<Option<&str>> {
        for (pattern, template) in &self.templates {
            let is_match = pattern.matches(namespace).map_err(|error| {
                let pattern = pattern.as_str();
                let problem = format!(
                    "the pattern `{pattern}` cannot be tried on `{namespace}`: {error}; write a \
                     simpler one"
                );
                Error::new(problem).unrelated_to_record()
            })?;
            if is_match {
                return Ok(Some(template));
            }
        }
        Ok(None)
    }

    fn join(&self, mut parts: Vec<&str>) -> String {
        parts.retain(|part| !part.is_empty());
        parts.join(&self.separator)
    }
}

fn expand(template: &str, database: &str, collection: &str, separator: &str) -> String {
    let beside = if collection.is_empty() { "" } else { separator };
    let variables = [
        ("{db}", [database, "", ""]),
        ("{sep}", [separator, "", ""]),
        ("{coll}", ["", collection, ""]),
        ("{sep_coll}", [beside, collection, ""]),
        ("{coll_sep}", ["", collection, beside]),
        ("{sep_coll_sep}", [beside, collection, beside]),
    ];
    variables
        .into_iter()
        .fold(template.to_owned(), |text, (name, parts)| {
            text.replace(name, &parts.concat())
        })
}
