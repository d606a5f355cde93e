//! Pure: finds what a replacement changes without saying so, because its statement does not repeat it.
use crate::{
    catalog::relation::{Relation, ViewQuery},
    options::declared,
};

/// These count only when a topic is created, or the server has chosen them.
const LASTING_OPTIONS: [&str; 4] = ["kafka_topic", "topic", "replicas", "connector"];
/// A sink into Kafka keeps these; see [`super::sink_formats`].
const KEPT_FORMATS: [&str; 6] = [
    "format",
    "key_format",
    "schema",
    "schema_message",
    "key_schema",
    "key_schema_message",
];

/// Returns a warning with both values for each omitted option.
pub fn warnings(old: &ViewQuery, view: &Relation) -> Vec<String> {
    let name = view.full_name();
    let new = &view.query;

    let mut warnings = Vec::new();
    for (option, before) in &old.options {
        let option = option.to_ascii_lowercase();
        let is_lasting = LASTING_OPTIONS.contains(&option.as_str())
            || (view.is_unlisted() && option == "partitions")
            || (view.is_kafka_sink() && KEPT_FORMATS.contains(&option.as_str()));
        if is_lasting || before.is_empty() || new.option(&option).is_some() {
            continue;
        }

        let now = match default_of(&option, view) {
            Some(default) if default.eq_ignore_ascii_case(before) => continue,
            Some(default) => format!("'{default}'"),
            None => "the default".to_owned(),
        };
        warnings.push(format!(
            "the option {option} of {name} changes from '{before}' to {now}, because the statement \
             does not repeat it"
        ));
    }
    warnings
}

fn default_of<'a>(option: &str, view: &'a Relation) -> Option<&'a str> {
    match option {
        _ if view.is_unlisted() => None,
        "format" => declared::VIEW_FORMAT.default,
        "key_format" | "value_format" => view
            .query
            .option("format")
            .or(declared::VIEW_FORMAT.default),
        "partitions" => declared::VIEW_WORKERS.default,
        "on_error" => declared::VIEW_ON_ERROR.default,
        _ => None,
    }
}
