//! Reads the settings that a program gives to its serdes.
use super::{Client, Config};
use crate::Error;

/// The registry of `mainstem dev`.
const DEFAULT_URL: &str = "http://localhost:8081";

impl Client {
    /// Takes the settings of Confluent's client. Without a URL, it uses `$MAINSTEM_REGISTRY_URL`, or
    /// else `http://localhost:8081`.
    ///
    /// A setting that has no effect is logged. One that cannot be obeyed is an error.
    pub fn for_serdes<'a>(
        settings: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, Error> {
        let url = std::env::var("MAINSTEM_REGISTRY_URL")
            .ok()
            .filter(|url| !url.is_empty());
        let mut settings: Vec<(&str, &str)> = settings.into_iter().collect();
        if !settings
            .iter()
            .any(|(key, _)| matches!(*key, "schema.registry.url" | "url"))
        {
            settings.push(("schema.registry.url", url.as_deref().unwrap_or(DEFAULT_URL)));
        }

        let policy = Config::policy().refuse(
            [
                "auto.register.schemas",
                "use.latest.version",
                "use.schema.id",
                "key.subject.name.strategy",
                "value.subject.name.strategy",
            ],
            "it is a property of each serde; see `SchemaRegistry::latest` and the methods of \
             `SchemaSerde`",
        );

        let notices = policy.review(settings.iter().copied());
        let notices = notices.map_err(|refusals| Error::Setting(refusals.to_string()))?;
        let config = Config::read(settings)?;
        let config =
            config.ok_or_else(|| Error::Setting("`schema.registry.url` is empty".to_owned()))?;
        for notice in notices.iter().chain(config.notices()) {
            tracing::warn!("{notice}");
        }

        Ok(Self::new(config))
    }
}
