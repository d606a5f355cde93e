//! The config and the mode of subjects and contexts.
//!
//! Each field comes from the nearest scope that has it: the subject, its context, the context
//! `.__GLOBAL`, the server.

use super::{Decider, Decision, Level, compatibility::parse_policy};
use crate::{
    contract::{Metadata, RuleSet},
    error::{ApiError, Result},
    record::{Fields, Key, Record},
    state::State,
    subject::{self, GLOBAL_SCOPE},
};
use serde::Deserialize;
use serde_json::{Value, json};

const LEVEL: &str = "compatibilityLevel";
/// The name of the level in requests that change it, and in their responses.
const LEVEL_IN_UPDATES: &str = "compatibility";
const MODES: [&str; 4] = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];

impl Decider<'_> {
    pub(crate) fn effective_config(&self, scope: &str) -> Fields {
        let mut effective = Fields::new();
        for enclosing in State::enclosing_scopes(scope) {
            for (name, value) in self.state.config(&enclosing).into_iter().flatten() {
                if enclosing == scope || !name.starts_with("alias") {
                    effective.entry(name).or_insert_with(|| value.clone());
                }
            }
        }
        effective
            .entry(LEVEL)
            .or_insert(self.rules.default_level.name().into());
        effective
    }

    /// Returns what is set for this very scope, with the level that counts there.
    pub(crate) fn own_config(&self, scope: &str) -> Option<Fields> {
        let mut config = self
            .state
            .config(scope)
            .cloned()
            .or_else(|| is_top(scope).then(Fields::new))?;
        config.extend(self.effective_config(scope).remove_entry(LEVEL));
        Some(config)
    }

    /// A field that is `null` in the update is removed, and one that is missing stays.
    pub(crate) fn update_config(&self, scope: &str, update: &Fields) -> Result<Decision<Fields>> {
        subject::check_scope(scope)?;
        let mut config = self.state.config(scope).cloned().unwrap_or_default();
        for (name, value) in update {
            let name = if name == LEVEL_IN_UPDATES {
                LEVEL
            } else {
                name
            };
            match checked(name, value)? {
                Value::Null => drop(config.shift_remove(name)),
                value => drop(config.insert(name.to_owned(), value)),
            }
        }

        self.check_writable(scope)?;
        let records = if config.is_empty() {
            self.state.tombstones(&Key::Config(scope.to_owned()))
        } else {
            vec![Record::config(scope, &config)]
        };
        let renamed = |(name, value)| {
            (
                if name == LEVEL {
                    LEVEL_IN_UPDATES.to_owned()
                } else {
                    name
                },
                value,
            )
        };
        Ok(Decision {
            records,
            response: config.into_iter().map(renamed).collect(),
        })
    }

    pub(crate) fn delete_config(&self, scope: &str) -> Result<Decision<Fields>> {
        let response = self
            .own_config(scope)
            .ok_or_else(|| ApiError::subject_not_found(scope))?;
        self.check_writable(scope)?;
        Ok(Decision {
            records: self.state.tombstones(&Key::Config(scope.to_owned())),
            response,
        })
    }

    /// `READONLY_OVERRIDE` also wins over the modes of the scopes inside its own.
    pub(crate) fn effective_mode(&self, scope: &str) -> &str {
        let scopes = State::enclosing_scopes(scope);
        let modes = || scopes.iter().filter_map(|scope| self.state.mode(scope));
        modes()
            .find(|mode| *mode == "READONLY_OVERRIDE")
            .or_else(|| modes().next())
            .unwrap_or(MODES[0])
    }

    pub(crate) fn own_mode(&self, scope: &str) -> Option<&str> {
        self.state
            .mode(scope)
            .or_else(|| is_top(scope).then(|| self.effective_mode(scope)))
    }

    /// `is_forced` allows `IMPORT` for a scope that has schemas.
    pub(crate) fn set_mode(
        &self,
        scope: &str,
        mode: Option<&str>,
        is_forced: bool,
    ) -> Result<Decision<()>> {
        subject::check_scope(scope)?;
        self.check_mode_is_mutable()?;
        let Some(mode) = mode else {
            return Ok(Decision {
                records: self.state.tombstones(&Key::Mode(scope.to_owned())),
                response: (),
            });
        };

        let mode = MODES
            .into_iter()
            .find(|known| known.eq_ignore_ascii_case(mode))
            .ok_or_else(|| {
                ApiError::new(
                    42204,
                    format!(
                        "Invalid mode '{mode}'. Valid values are {}.",
                        MODES.join(", ")
                    ),
                )
            })?;

        let mut records = Vec::new();
        if mode == "IMPORT" && self.effective_mode(scope) != mode && !is_forced {
            let versions = self.state.versions_in_scope(scope);
            if versions.iter().any(|version| !version.is_deleted) {
                let message =
                    "Cannot import since found existing subjects; add ?force=true to keep them";
                return Err(ApiError::not_permitted(message));
            }
            for version in &versions {
                self.check_unreferenced(version, true, |referrer| {
                    subject::is_in_scope(&referrer.subject, scope)
                })?;
            }
            records = self.erase(&versions);
        }

        records.push(Record::mode(scope, mode));
        Ok(Decision {
            records,
            response: (),
        })
    }

    /// `is_recursive` also deletes the modes of the subjects in a context.
    pub(crate) fn delete_mode(&self, scope: &str, is_recursive: bool) -> Result<Decision<Value>> {
        let mode = self.own_mode(scope);
        if mode.is_none() && !is_recursive {
            return Err(ApiError::subject_not_found(scope));
        }

        self.check_mode_is_mutable()?;
        let is_deleted =
            |other: &&str| *other == scope || (is_recursive && subject::is_in_scope(other, scope));
        let keys = self
            .state
            .scopes_with_mode()
            .filter(is_deleted)
            .map(|other| Key::Mode(other.to_owned()));
        let records = keys.flat_map(|key| self.state.tombstones(&key)).collect();
        Ok(Decision {
            records,
            response: mode.map_or_else(|| json!({}), |mode| json!({ "mode": mode })),
        })
    }

    pub(super) fn check_writable(&self, scope: &str) -> Result<()> {
        if !self.effective_mode(scope).starts_with("READONLY") {
            return Ok(());
        }
        let name = if scope.is_empty() {
            "The registry".to_owned()
        } else {
            format!("Subject {scope}")
        };
        Err(ApiError::not_permitted(format!(
            "{name} is in read-only mode"
        )))
    }

    fn check_mode_is_mutable(&self) -> Result<()> {
        let refusal = || {
            ApiError::not_permitted(
                "Mode changes are not allowed, because `mode.mutability` is false",
            )
        };
        if self.rules.is_mode_mutable {
            Ok(())
        } else {
            Err(refusal())
        }
    }
}

/// Whether a scope has the server's defaults as its own.
fn is_top(scope: &str) -> bool {
    scope.is_empty() || scope == GLOBAL_SCOPE
}

/// Returns a field of a config as it is stored.
fn checked(name: &str, value: &Value) -> Result<Value> {
    let invalid = |error: serde_json::Error| {
        ApiError::new(400, format!("The field `{name}` is invalid: {error}"))
    };
    let text = || <&str>::deserialize(value).map_err(invalid);
    let flag = || match value.as_str() {
        Some(word @ ("true" | "false")) => Ok(word == "true"),
        _ => bool::deserialize(value).map_err(invalid),
    };
    Ok(match name {
        _ if value.is_null() => Value::Null,
        LEVEL => Level::parse(text()?)?.name().into(),
        "compatibilityPolicy" => parse_policy(text()?)
            .and(text())?
            .to_ascii_uppercase()
            .into(),
        "alias" | "aliasForDeks" | "compatibilityGroup" => {
            Some(text()?).filter(|text| !text.is_empty()).into()
        }
        "validateFields" if flag()? => return Err(ApiError::unsupported("validateFields")),
        "normalize" | "validateFields" | "validateNewSchemas" | "validateRules" => flag()?.into(),
        "defaultMetadata" | "overrideMetadata" => {
            json!(Metadata::deserialize(value).map_err(invalid)?)
        }
        "defaultRuleSet" | "overrideRuleSet" => {
            let rule_set = RuleSet::deserialize(value).map_err(invalid)?;
            rule_set.validate()?;
            json!(rule_set)
        }
        _ => {
            return Err(ApiError::unsupported(format!(
                "the field `{name}` in a config"
            )));
        }
    })
}
