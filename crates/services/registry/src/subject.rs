//! Pure: the names of subjects and contexts.
//!
//! A subject outside the default context is written `:.CONTEXT:NAME`. Without a name, that stands
//! for the context itself.

use crate::error::ApiError;

pub(crate) use schema::registry::subject::{DEFAULT_CONTEXT, split, topic_before_record, topic_of};

/// Its config and mode are the defaults of all contexts.
pub(crate) const GLOBAL_SCOPE: &str = ":.__GLOBAL:";
/// In a prefix, this stands for every context.
pub(crate) const ANY_CONTEXT: &str = ":*:";

pub(crate) fn context_of(subject: &str) -> &str {
    split(subject).0
}

pub(crate) fn join(context: &str, name: &str) -> String {
    if context == DEFAULT_CONTEXT {
        name.to_owned()
    } else {
        format!(":{context}:{name}")
    }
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

/// Whether `scope` is this subject, or a context that has it. The empty scope is the default
/// context.
pub(crate) fn is_in_scope(subject: &str, scope: &str) -> bool {
    subject == scope || scope == GLOBAL_SCOPE || split(scope) == (context_of(subject), "")
}

/// Whether a subject begins with a prefix. One that names no context stands for the default
/// context.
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

/// Whether a subject is named as Protobuf's serializers name an imported file.
pub(crate) fn is_import(subject: &str) -> bool {
    subject
        .rsplit_once('.')
        .is_some_and(|(_, extension)| extension == "proto")
}

/// Checks a subject or a context that gets a config or a mode.
pub(crate) fn check_scope(scope: &str) -> Result<(), ApiError> {
    let is_reserved =
        ["__GLOBAL", "__EMPTY"].contains(&split(scope).1) || scope.starts_with(ANY_CONTEXT);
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
            assert_eq!(
                (normalize(subject).as_str(), topic_of(subject)),
                (normal, topic),
                "{subject}"
            );
        }
    }
}
