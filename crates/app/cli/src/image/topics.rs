//! Reads the topics that `MAINSTEM_TOPICS` or `mainstem dev --topic` declares.
//!
//! Commas or line breaks separate entries of the form `NAME[:PARTITIONS[:REPLICAS[:KEY=VALUE]...]]`.
//! A value with separators stands in brackets, as for `kafka-configs`.
use super::Variables;
use crate::failure::{Exit, Failure};
use broker::DeclaredTopic;
use config::Scope;
use metadata::controller::{repeated, validate_topic_name};
use std::{fmt::Display, str::FromStr};

const VARIABLE: &str = "MAINSTEM_TOPICS";

/// Uses the variable up, and returns its topics.
pub(crate) fn take(variables: &mut Variables) -> Result<Vec<DeclaredTopic>, Failure> {
    parse_list(&variables.take(VARIABLE).unwrap_or_default(), VARIABLE)
}

/// Parses the entries. `source` names the list in an error.
pub(crate) fn parse_list(text: &str, source: &str) -> Result<Vec<DeclaredTopic>, Failure> {
    let topics: Vec<_> = split(text, &[',', '\n'])
        .filter(|entry| !entry.is_empty())
        .map(|entry| parse(entry).map_err(|failure| failure.at(&format!("`{entry}` in {source}"))))
        .collect::<Result<_, _>>()?;

    if let Some(name) = repeated(topics.iter().map(|topic| &topic.name)).first() {
        return Err(Failure::new(
            Exit::Usage,
            format!("{source} names `{name}` twice"),
        ));
    }
    Ok(topics)
}

fn parse(entry: &str) -> Result<DeclaredTopic, Failure> {
    let mut fields = split(entry, &[':']);
    let mut topic = DeclaredTopic {
        name: fields.next().unwrap_or_default().to_owned(),
        partitions: count(fields.next())?,
        replication_factor: count(fields.next())?,
        ..DeclaredTopic::default()
    };
    validate_topic_name(&topic.name).map_err(malformed)?;

    for field in fields {
        // So a value of KAFKA_CREATE_TOPICS, such as `users:1:1:compact`, needs no change.
        let (key, value) = field.split_once('=').unwrap_or(("cleanup.policy", field));
        let in_brackets = value.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
        let value = in_brackets.unwrap_or(value);
        config::lookup(Scope::Topic, key)
            .and_then(|setting| setting.check(value))
            .map_err(malformed)?;
        topic.settings.insert(key.to_owned(), value.to_owned());
    }
    Ok(topic)
}

/// An empty field leaves the number to the broker's settings.
fn count<T: FromStr + Default + PartialOrd>(field: Option<&str>) -> Result<Option<T>, Failure> {
    let Some(field) = field.filter(|field| !field.is_empty()) else {
        return Ok(None);
    };
    match field.parse() {
        Ok(count) if count > T::default() => Ok(Some(count)),
        _ => Err(malformed(format!(
            "`{field}` is no number of partitions or replicas"
        ))),
    }
}

/// Splits at the separators outside brackets.
fn split<'a>(text: &'a str, separators: &'a [char]) -> impl Iterator<Item = &'a str> {
    let mut is_in_brackets = false;
    let is_separator = move |character: char| {
        match character {
            '[' => is_in_brackets = true,
            ']' => is_in_brackets = false,
            _ => {}
        }
        !is_in_brackets && separators.contains(&character)
    };
    text.split(is_separator).map(str::trim)
}

fn malformed(reason: impl Display) -> Failure {
    Failure::new(Exit::Usage, reason.to_string()).next_step(
        "write NAME:PARTITIONS:REPLICAS:KEY=VALUE, as in users:6:3:cleanup.policy=compact",
    )
}
