//! Pure: the names of subjects and contexts.
//!
//! A subject outside the default context is written `:.CONTEXT:NAME`. Without a name, that stands for the context itself.

use crate::error::ApiError;

pub(crate) const DEFAULT_CONTEXT: &str = ".";
/// Its config and mode are the defaults of all contexts.
pub(crate) const GLOBAL_SCOPE: &str = ":.__GLOBAL:";
/// In a prefix, this stands for every context.
pub(crate) const ANY_CONTEXT: &str = ":*:";

/// Returns the context, with its dot, and the name in it.
pub(crate) fn split(subject: &str) -> (&str, &str) {
    match subject.strip_prefix(':').filter(|rest| rest.starts_with('.')) {
        Some(rest) => rest.split_once(':').unwrap_or((rest, "")),
        None => (DEFAULT_CONTEXT, subject),
    }
}

pub(crate) fn context_of(subject: &str) -> &str {
    split(subject).0
}

pub(crate) fn join(context: &str, name: &str) -> String {
    if context == DEFAULT_CONTEXT { name.to_owned() } else { format!(":{context}:{name}") }
}

/// Returns the one spelling under which a subject is stored.
pub(crate) fn normalize(subject: &str) -> String {
    let (context, name) = split(subject);
    join(context, name)
}

/// Puts a subject that names no context into `context`, as references and aliases need it.
pub(crate) fn qualify(context: &str, subject: &str) -> String {
    match split(subject) {
        (DEFAULT_CONTEXT, name) => join(context, name),
        (own, name) => join(own, name),
    }
}

/// Whether `scope` is this subject, or a context that has it. The empty scope is the default context.
pub(crate) fn is_in_scope(subject: &str, scope: &str) -> bool {
    subject == scope || scope == GLOBAL_SCOPE || split(scope) == (context_of(subject), "")
}

/// Whether a subject begins with a prefix. One that names no context stands for the default context.
pub(crate) fn has_prefix(subject: &str, prefix: &str) -> bool {
    let (context, name) = split(subject);
    match (prefix.strip_prefix(ANY_CONTEXT), split(prefix)) {
        (Some(rest), _) => name.starts_with(rest),
        (None, (DEFAULT_CONTEXT, rest)) if prefix != ":." => {
            context == DEFAULT_CONTEXT && name.starts_with(rest)
        }
        (None, _) => subject.starts_with(prefix),
    }
}

/// Returns the topic whose rights count for a subject, or `None` for a context.
pub(crate) fn topic_of(subject: &str) -> Option<&str> {
    let name = Some(split(subject).1).filter(|name| !name.is_empty())?;
    let topic = name.strip_suffix("-value").or_else(|| name.strip_suffix("-key"));
    Some(topic.filter(|topic| !topic.is_empty()).unwrap_or(name))
}

/// Returns `TOPIC` for a subject `TOPIC-RECORD` of `TopicRecordNameStrategy`. The last part of a record's name must begin with a capital
/// letter, which tells it from the rest of a topic's name.
pub(crate) fn topic_before_record(subject: &str) -> Option<&str> {
    let (topic, record) = split(subject).1.rsplit_once('-')?;
    let is_record = record.rsplit('.').next()?.starts_with(|first: char| first.is_ascii_uppercase())
        && record.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._".contains(&byte));
    (is_record && !topic.is_empty()).then_some(topic)
}

/// Whether a subject is named as Protobuf's serializers name an imported file.
pub(crate) fn is_import(subject: &str) -> bool {
    subject.rsplit_once('.').is_some_and(|(_, extension)| extension == "proto")
}

/// Checks a subject or a context that gets a config or a mode.
pub(crate) fn check_scope(scope: &str) -> Result<(), ApiError> {
    let is_reserved = ["__GLOBAL", "__EMPTY"].contains(&split(scope).1) || scope.starts_with(ANY_CONTEXT);
    if is_reserved || scope.contains(char::is_control) {
        Err(ApiError::invalid_subject(scope))
    } else {
        Ok(())
    }
}

/// Checks a subject that gets a schema.
pub(crate) fn check(subject: &str) -> Result<(), ApiError> {
    if subject.starts_with(GLOBAL_SCOPE) || split(subject).1.is_empty() {
        return Err(ApiError::invalid_subject(subject));
    }
    check_scope(subject)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_name_is_told_from_a_topic_name() {
        for (subject, topic) in [
            ("a-b-acme.E", Some("a-b")),
            (":.eu:a-E", Some("a")),
            ("a-value", None),
            ("a-b", None),
            ("acme.E", None),
        ] {
            assert_eq!(topic_before_record(subject), topic, "{subject}");
        }
    }

    #[test]
    fn a_subject_has_a_context_and_a_topic() {
        for (subject, normal, topic) in [
            ("orders-value", "orders-value", Some("orders")),
            (":.:orders-key", "orders-key", Some("orders")),
            (":.eu:a:b", ":.eu:a:b", Some("a:b")),
            (":.eu", ":.eu:", None),
            (":x:y", ":x:y", Some(":x:y")),
            ("-key", "-key", Some("-key")),
            (":.:", "", None),
        ] {
            assert_eq!((normalize(subject).as_str(), topic_of(subject)), (normal, topic), "{subject}");
        }
    }
}
