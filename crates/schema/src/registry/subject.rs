//! The context and the topic in the name of a subject.

/// The context of a subject that names none.
pub const DEFAULT_CONTEXT: &str = ".";

/// Returns the context, with its dot, and the name in it.
pub fn split(subject: &str) -> (&str, &str) {
    match subject
        .strip_prefix(':')
        .filter(|rest| rest.starts_with('.'))
    {
        Some(rest) => rest.split_once(':').unwrap_or((rest, "")),
        None => (DEFAULT_CONTEXT, subject),
    }
}

/// Returns the topic whose rights count for a subject, or `None` for a context.
pub fn topic_of(subject: &str) -> Option<&str> {
    let name = Some(split(subject).1).filter(|name| !name.is_empty())?;
    let topic = name
        .strip_suffix("-value")
        .or_else(|| name.strip_suffix("-key"));
    Some(topic.filter(|topic| !topic.is_empty()).unwrap_or(name))
}

/// Returns `TOPIC` for a subject `TOPIC-RECORD` of `TopicRecordNameStrategy`. The last part of a
/// record's name must begin with a capital letter, which tells it from the rest of a topic's name.
pub fn topic_before_record(subject: &str) -> Option<&str> {
    let (topic, record) = split(subject).1.rsplit_once('-')?;
    let is_record = record
        .rsplit('.')
        .next()?
        .starts_with(|first: char| first.is_ascii_uppercase())
        && record
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"._".contains(&byte));
    (is_record && !topic.is_empty()).then_some(topic)
}
