//! Pure: `field.exclude.list` and `field.renames`, for documents and for the paths in an update.

use crate::{bson::Document, capture::HiddenField, settings::invalid};
use connect_api::{Error, Result, config_def::Config};
use database_connectors::cdc::{ignores_missing_columns, names::Patterns};

#[derive(Clone)]
pub(super) struct FieldRule {
    /// As it is written.
    text: String,
    pub(super) collections: Patterns,
    path: Vec<String>,
    /// `None` removes the field.
    new_name: Option<String>,
}

impl FieldRule {
    pub(super) fn all(config: &Config) -> Result<Vec<Self>> {
        let mut rules = Vec::new();
        for (key, renames) in [
            ("field.exclude.list", false),
            ("field.blacklist", false),
            ("field.renames", true),
        ] {
            for text in config.list(key) {
                let (field, new_name) = text
                    .split_once(':')
                    .filter(|_| renames)
                    .map_or((text.as_str(), None), |(field, name)| {
                        (field, Some(name.trim().to_owned()))
                    });
                let mut names: Vec<String> = field.trim().split('.').map(str::to_owned).collect();

                if names.len() < 3 || renames != new_name.is_some() {
                    return Err(invalid(
                        key,
                        &format!(
                            "`{text}` is not DATABASE.COLLECTION.FIELD{}",
                            if renames { ":NAME" } else { "" }
                        ),
                    ));
                }

                let path = names.split_off(2);
                let collections =
                    Patterns::parse(key, &regex::escape(&names.join(".")).replace("\\*", ".*"))?;
                rules.push(Self {
                    text: text.clone(),
                    collections,
                    path,
                    new_name,
                });
            }
        }
        Ok(rules)
    }

    /// Returns the rules that must match, because their fields would otherwise go out in clear.
    pub(super) fn hidden_fields(config: &Config) -> Result<Vec<HiddenField>> {
        if ignores_missing_columns(config) {
            return Ok(Vec::new());
        }

        let removals = Self::all(config)?.into_iter();
        let removals = removals.filter(|rule| rule.new_name.is_none());
        Ok(Vec::from_iter(removals.map(|rule| HiddenField {
            rule: rule.text,
            collections: rule.collections,
            path: rule.path.join("."),
        })))
    }

    pub(super) fn apply(&self, document: &mut Document) -> Result<()> {
        let mut has_clash = false;
        self.visit(document, 0, &mut has_clash);
        match &self.new_name {
            Some(name) if has_clash => Err(Error::new(format!(
                "field.renames would overwrite the field `{name}`"
            ))),
            _ => Ok(()),
        }
    }

    /// Returns what becomes of a path of an update, or `None` if it is removed.
    pub(super) fn rewrite(&self, path: &str) -> Option<String> {
        self.follow(path, 0).map(|(path, _)| path)
    }

    fn visit(&self, document: &mut Document, depth: usize, has_clash: &mut bool) {
        let mut renamed = Vec::new();
        document.0.retain_mut(|(name, value)| {
            let Some((new_name, inner_depth)) = self.follow(name, depth) else {
                return false;
            };
            if let Some(depth) = inner_depth {
                value.for_each_document(&mut |inner| self.visit(inner, depth, has_clash));
            }
            let stays = new_name == name.as_str();
            if !stays {
                renamed.push((new_name, value.clone()));
            }
            stays
        });

        for (name, value) in renamed {
            *has_clash |= document.get(&name).is_some();
            document.set(&name, value);
        }
    }

    /// Compares a name such as `items.3.price` with the rule's path from `depth` on. Returns the
    /// new name, and the depth at which the rule goes on within the value.
    fn follow(&self, name: &str, mut depth: usize) -> Option<(String, Option<usize>)> {
        let mut steps: Vec<&str> = name.split('.').collect();
        for (index, step) in name.split('.').enumerate() {
            if step == self.path[depth] {
                depth += 1;
            } else if index == 0 || step.parse::<u32>().is_err() {
                return Some((name.to_owned(), None));
            }
            if depth == self.path.len() {
                steps[index] = self.new_name.as_deref()?;
                return Some((steps.join("."), None));
            }
        }
        Some((name.to_owned(), Some(depth)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bson::read_json::document;

    #[test]
    fn an_excluded_field_leaves_documents_and_updates() {
        let rule = FieldRule {
            text: String::new(),
            collections: Patterns::default(),
            path: vec!["a".into(), "b".into()],
            new_name: None,
        };
        for (before, after) in [
            ("{a: [{b: 1, c: 2}], b: 3}", "{a: [{c: 2}], b: 3}"),
            ("{'a.b': 1, 'a.7.b.c': 2, 'a.c.b': 3}", "{'a.c.b': 3}"),
            ("{'a.0': {b: 1, c: 2}}", "{'a.0': {c: 2}}"),
        ] {
            let mut found = document(before).unwrap();
            rule.apply(&mut found).unwrap();
            assert!(found == document(after).unwrap(), "{before}");
        }
    }
}
