//! Filter$Key and Filter$Value: keep or drop the records in which a JSONPath finds something.

use super::{super::Part, json_path::JsonPath};
use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Value as Setting, keys},
    connector::Transformation,
    payload::Parts,
    record::Record,
};
use schema::data::Value;

pub(super) fn definition() -> ConfigDef {
    let is_path = |value: &Setting| match value {
        Setting::String(text) => JsonPath::parse(text)
            .map(drop)
            .map_err(|error| error.to_string()),
        _ => Ok(()),
    };
    ConfigDef::of(vec![
        keys::required(
            "filter.condition",
            "A JSONPath, such as `$[?(@.price > 10 && @.shop.country in ['DE', 'FR'])]`.",
        )
        .check(is_path),
        keys::required(
            "filter.type",
            "`include` keeps the records that match, and `exclude` drops them.",
        )
        .one_of_any_case(&["include", "exclude"]),
        keys::choice(
            "missing.or.null.behavior",
            &["fail", "include", "exclude"],
            "For a null key or value, and for a null or missing field before the first `[?`, `*` \
             or `..`: `include` keeps the record, `exclude` drops it, and with `fail` it is a bad \
             record.",
        ),
    ])
}

pub(super) struct Filter {
    part: Part,
    path: JsonPath,
    keeps_matches: bool,
    /// `None` fails.
    keeps_incomplete: Option<bool>,
}

impl Filter {
    pub(super) fn new(config: &Config, part: Part) -> Result<Self> {
        let on_missing = config.lowercase("missing.or.null.behavior");
        Ok(Self {
            part,
            path: JsonPath::parse(config.string("filter.condition"))?,
            keeps_matches: config.lowercase("filter.type") == "include",
            keeps_incomplete: (on_missing != "fail").then_some(on_missing == "include"),
        })
    }
}

impl Transformation for Filter {
    fn looks_at(&self) -> Parts {
        self.part.alone()
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let data = self.part.of(&mut record).view();
        if !matches!(
            data.value,
            Value::Null | Value::Struct(_) | Value::Map(_) | Value::Array(_)
        ) {
            let found = data.value.java_class();
            return Err(Error::new(format!(
                "Filter needs a struct or a map, but found a {found}; read JSON with JsonConverter"
            )));
        }

        let keeps = self
            .path
            .matches(data)?
            .map(|matches| matches == self.keeps_matches)
            .or(self.keeps_incomplete);
        let keeps = keeps.ok_or_else(|| {
            Error::new(
                "the record is null, or lacks a field of filter.condition; set \
                 missing.or.null.behavior to `include` or `exclude`",
            )
        })?;
        Ok(keeps.then_some(record))
    }
}
