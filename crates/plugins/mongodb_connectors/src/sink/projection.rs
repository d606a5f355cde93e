//! Pure: allow lists and block lists of fields. In a path, `*` is any name, `a*` any that begins
//! so, and `**` all that is below.

use crate::bson::{Bson, Document};

pub(super) struct Projection {
    paths: Vec<String>,
    is_allow_list: bool,
}

impl Projection {
    pub(super) fn allowing(paths: &[String]) -> Self {
        Self {
            paths: paths.to_vec(),
            is_allow_list: true,
        }
    }

    pub(super) fn blocking(paths: &[String]) -> Self {
        Self {
            paths: paths.to_vec(),
            is_allow_list: false,
        }
    }

    pub(super) fn apply(&self, document: &mut Document) {
        if self.is_allow_list {
            allow(
                document,
                &self.paths.iter().map(String::as_str).collect::<Vec<_>>(),
            );
        } else {
            self.paths.iter().for_each(|path| block(document, path));
        }
    }
}

fn split(path: &str) -> (&str, &str) {
    path.split_once('.').unwrap_or((path, ""))
}

fn covers_all_of(step: &str, name: &str) -> bool {
    step == "**"
        || step
            .strip_suffix('*')
            .is_some_and(|start| !start.is_empty() && name.starts_with(start))
}

/// As in the original, the name of a nested document allows none of its fields.
fn allow(document: &mut Document, paths: &[&str]) {
    document.0.retain_mut(|(name, value)| {
        let name = name.as_str();
        let steps = paths.iter().map(|path| split(path));
        if steps.clone().any(|(step, _)| covers_all_of(step, name)) {
            return true;
        }
        let below: Vec<&str> = steps
            .filter(|(step, _)| ["*", name].contains(step))
            .map(|(_, rest)| rest)
            .collect();
        value.for_each_document(&mut |inner| allow(inner, &below));
        !below.is_empty() || paths.contains(&name)
    });
}

/// As in the original, `*` removes each field that is no document.
fn block(document: &mut Document, path: &str) {
    let (step, rest) = split(path);
    document.0.retain_mut(|(name, value)| {
        let name = name.as_str();
        if !rest.is_empty() && ["*", name].contains(&step) {
            value.for_each_document(&mut |inner| block(inner, rest));
        }
        if step == "*" {
            value.as_document().is_some()
        } else {
            name != path && !covers_all_of(step, name)
        }
    });
}

pub(super) fn remove_nulls(document: &mut Document) {
    document.0.retain_mut(|(_, value)| {
        value.for_each_document(&mut remove_nulls);
        !matches!(value, Bson::Null)
    });
}
