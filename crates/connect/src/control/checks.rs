//! Checks a configuration before it is stored, and tries it without moving records.

use super::connect::Connect;
use crate::{
    Error, Result,
    catalogue::{Catalogue, Kind},
    config_def::{ConfigInfos, Settings, with_prefix},
    connector::Finding,
    herder::{Connector, NewConnector},
    plugins::lookup,
    runtime::{
        admission::admit,
        context::isolated,
        messages::Problem,
        preview::{self, PreviewResult},
    },
    settings::{exactly_once, java, teams::TEAM_MARK, validation},
};
use connect_api::{
    managed,
    secrets::{self, Secrets},
};
use std::time::Duration;
use tokio::time::timeout;

/// How long a connector may try to reach its other system when it is checked.
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// A configuration that was checked.
struct Validation {
    infos: ConfigInfos,
    /// The configuration with its references looked up.
    resolved: Settings,
    secrets: Secrets,
}

/// Compiles the transformations and predicates that have SQL. A module that is unavailable now is
/// tried again by the task.
fn sql_findings(catalogue: &Catalogue, settings: &Settings) -> Vec<Finding> {
    let finding = |(key, class): (&String, &String)| {
        let prefix = key.strip_suffix("type")?;
        let class = class.trim();
        catalogue.definition(class)?.get("functions")?;
        let own = with_prefix(settings, prefix);
        let error = match prefix.split_once('.')?.0 {
            "transforms" => catalogue.transformation(class).ok()?.create(&own).err()?,
            "predicates" => catalogue.predicate(class).ok()?.create(&own).err()?,
            _ => return None,
        };
        (!error.is_unrelated_to_record()).then(|| Finding {
            key: key.clone(),
            message: error.to_string(),
        })
    };
    settings.iter().filter_map(finding).collect()
}

/// A plain connector takes the reference to an unknown provider as text. SQL's `SECRET` is none.
fn check_secrets(resolved: &Settings) -> Result<(), Problem> {
    let provider = resolved.values().find_map(|value| {
        let (provider, _) = value
            .strip_prefix("${")?
            .strip_suffix('}')?
            .split_once(':')?;
        Some(provider)
    });
    match provider.filter(|_| resolved.contains_key(managed::ID)) {
        Some(name) => Err(Problem::Invalid(format!(
            "the worker has no configuration provider {name}; add it to `config.providers`"
        ))),
        None => Ok(()),
    }
}

/// Finds the topics of a connector whose names no broker accepts.
fn illegal_topics(catalogue: &Catalogue, settings: &Settings) -> Vec<Finding> {
    let is_sink = lookup::connector(catalogue, settings).is_ok_and(|it| it.kind() == Kind::Sink);
    let keys: &[&str] = if is_sink {
        &["topics"]
    } else if lookup::list(settings, "transforms").is_empty() {
        &["topic", "kafka.topic"]
    } else {
        // A transformation can rename the topic of a source.
        &[]
    };
    let is_legal = |it: char| it.is_ascii_alphanumeric() || matches!(it, '.' | '_' | '-');

    let mut findings = Vec::new();
    for key in keys {
        for name in lookup::list(settings, key) {
            // Some connectors fill in placeholders.
            if !name.contains('{') && !name.chars().all(is_legal) {
                let message = format!(
                    "`{name}` is no topic name; use only letters, digits, `.`, `_` and `-`"
                );
                findings.push(Finding::new(key, message));
            }
        }
    }
    findings
}

impl Connect {
    /// Returns what is wrong with a configuration. If nothing is, the connector tries to reach its
    /// other system.
    pub async fn validate(&self, settings: &Settings) -> Result<ConfigInfos, Problem> {
        let Validation {
            mut infos,
            resolved,
            secrets,
        } = self.check(&self.restored(settings).await).await?;
        for finding in illegal_topics(&self.shared.catalogue, &resolved) {
            infos.add_error(&finding.key, secrets.hide(&finding.message));
        }
        if infos.error_count > 0 {
            return Ok(infos);
        }

        let shared = self.shared.clone();
        let tried = Box::pin(async move {
            let resolved = shared.with_kept_defaults(resolved).await?;
            let mut connector = shared.connector(&resolved)?;
            let late = |_| {
                Error::new(format!(
                    "the connector does not reach its other system within {CHECK_TIMEOUT:?}"
                ))
            };
            let findings = timeout(CHECK_TIMEOUT, connector.check())
                .await
                .map_err(late)?;
            if findings.is_empty() && !resolved.contains_key(managed::ID) {
                preview::findings(&shared, &resolved).await
            } else {
                Ok(findings)
            }
        });

        let findings = isolated(tried)
            .await
            .unwrap_or_else(|error| vec![Finding::new("connector.class", error.to_string())]);
        for finding in findings {
            infos.add_error(&finding.key, secrets.hide(&finding.message));
        }
        Ok(infos)
    }

    /// Returns the first records that a connector would move, without moving them.
    pub async fn preview(
        &self,
        settings: &Settings,
        count: usize,
    ) -> Result<PreviewResult, Problem> {
        let Validation {
            infos,
            resolved,
            secrets,
        } = self.check(&self.restored(settings).await).await?;
        if let Some(refusal) = infos.refusal() {
            return Err(Problem::Invalid(refusal));
        }

        let shared = self.shared.clone();
        let preview = Box::pin(async move {
            let resolved = shared.with_kept_defaults(resolved).await?;
            preview::preview(&shared, &resolved, count).await
        });
        let mut previewed = isolated(preview)
            .await
            .map_err(|error| Problem::Failed(secrets.hide(&error.trace())))?;
        previewed
            .warnings
            .iter_mut()
            .for_each(|warning| *warning = secrets.hide(warning));
        Ok(previewed)
    }

    /// Puts known passwords into a configuration that a worker has shown and that somebody wants to
    /// try.
    async fn restored(&self, settings: &Settings) -> Settings {
        let mut settings = settings.clone();
        let name = settings.get("name").map_or("", String::as_str);
        if !settings.contains_key(TEAM_MARK)
            && let Ok(known) = self.connector(name).await
        {
            secrets::restore(&mut settings, &known.config);
        }
        settings
    }

    /// Checks a configuration without trying it, and logs its settings without effect.
    async fn check(&self, settings: &Settings) -> Result<Validation, Problem> {
        if java::is_chosen(settings) {
            let advice = if self.shared.java.is_used() {
                "a connector stays on its worker; delete it, and create it again"
            } else {
                "this worker has no Java plug-ins; add them with `mainstem connect install`, or set \
                 `mainstem.java.worker.url`"
            };
            return Err(Problem::Invalid(format!(
                "`{}` is true, but {advice}",
                java::CHOICE
            )));
        }

        let invalid = |error: Error| Problem::Invalid(error.to_string());
        let resolved = self.shared.resolve(settings).await.map_err(invalid)?;
        check_secrets(&resolved)?;
        let definition = self.shared.definition(&resolved).ok();
        let secrets = Secrets::new(definition.as_ref(), settings, &resolved);
        let (mut infos, notices) =
            validation::validate(&self.shared.catalogue, &self.shared.defaults, &resolved)
                .map_err(|error| Problem::Invalid(secrets.hide(&error.to_string())))?;

        for notice in notices {
            tracing::warn!(
                connector = settings.get("name"),
                "{}",
                secrets.hide(&notice.to_string())
            );
        }

        for value in infos.configs.iter_mut().map(|info| &mut info.value) {
            value
                .value
                .iter_mut()
                .chain(&mut value.errors)
                .for_each(|text| *text = secrets.hide(text));
        }

        for key in secrets::unknown(definition.as_ref(), &resolved) {
            let error = "the password is `[hidden]`, which stands for a known one, but no connector of \
                 this name has one; write the password, or export it from a worker that has this \
                 setting in `rest.hide.passwords.except`";
            infos.add_error(key, error.to_owned());
        }

        if infos.error_count == 0 {
            // The connector knows which settings do not fit each other.
            let shared = self.shared.clone();
            let written = settings.clone();
            let settings = resolved.clone();
            let create = async move {
                let plugin = lookup::connector(&shared.catalogue, &settings)?;
                admit(&shared, &written).await?;
                let admitted = shared.admitted_settings(&settings).await?;
                let connector = shared.connector(&admitted)?;
                let of_sql = sql_findings(&shared.catalogue, &settings);
                if plugin.kind() != Kind::Source || !of_sql.is_empty() {
                    return Ok::<_, Error>(of_sql);
                }
                let config = shared.parse(&settings)?;
                Ok(exactly_once::findings(
                    shared.defaults.exactly_once,
                    &config,
                    &*connector,
                ))
            };

            match isolated(Box::pin(create)).await {
                Ok(findings) => {
                    findings.into_iter().for_each(|finding| {
                        infos.add_error(&finding.key, secrets.hide(&finding.message));
                    });
                }
                Err(error) => {
                    // The response to a request shows errors without their keys.
                    let message = secrets.hide(&error.trace());
                    infos.add_error(&error.into_finding().key, message);
                }
            }
        }

        Ok(Validation {
            infos,
            resolved,
            secrets,
        })
    }

    pub(super) async fn new_connector(
        &self,
        name: &str,
        mut settings: Settings,
        known: Option<&Connector>,
    ) -> Result<NewConnector, Problem> {
        // A team has got the passwords together with the check of whose they are.
        if let Some(known) = known.filter(|_| !settings.contains_key(TEAM_MARK)) {
            secrets::restore(&mut settings, &known.config);
        }

        let own = settings
            .entry("name".to_owned())
            .or_insert_with(|| name.to_owned());
        if own != name {
            let text = format!(
                "Connector name configuration ({own}) doesn't match connector name in the URL \
                 ({name})"
            );
            return Err(Problem::Invalid(text));
        }

        let Validation {
            mut infos,
            resolved,
            secrets,
        } = self.check(&settings).await?;
        if infos.error_count == 0 {
            let shared = self.shared.clone();
            let tried = resolved.clone();
            let masks = Box::pin(async move { preview::misspelled_masks(&shared, &tried).await });
            // A system that is unavailable now is tried again by the task.
            for Finding { key, message } in isolated(masks).await.unwrap_or_default() {
                let advice = "Otherwise the task stops. If only some records have it, choose them \
                     with a predicate";
                infos.add_error(&key, secrets.hide(&format!("{message} {advice}")));
            }
        }

        if let Some(refusal) = infos.refusal() {
            return Err(Problem::Invalid(refusal));
        }
        Ok(self.shared.describe(settings, &resolved))
    }
}
