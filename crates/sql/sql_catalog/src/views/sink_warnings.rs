//! Pure: says where a change of what a sink into Kafka reads gives its consumers other types.
use super::new_view::NewView;
use crate::catalog::{definition::Definition, sink::ValueEncoding};
use query::Column;

const OTHER_WAYS: &str = "format = 'original' passes records on unchanged, and schema = 'SUBJECT' \
    writes them in the application's schema";

pub fn warnings(new: &NewView) -> Vec<String> {
    let follows_columns = new.options.sink.as_ref().is_some_and(|sink| {
        sink.schema.is_none() && matches!(sink.encoding, ValueEncoding::Format(_))
    });

    match &new.previous {
        Some(previous) if follows_columns && new.repeats_statement => changed_types(previous, new),
        _ => Vec::new(),
    }
}

fn changed_types(previous: &Definition, new: &NewView) -> Vec<String> {
    let type_of = |column: &Column| column.kind.format(column.modifier);

    let mut warnings = Vec::new();
    for (before, now) in previous.plan.columns().iter().zip(new.plan.columns()) {
        if type_of(before) != type_of(now) {
            warnings.push(format!(
                "the sink into the topic {} now writes \"{}\" as {}, and no longer as {}; \
                 {OTHER_WAYS}",
                new.topic,
                now.name,
                type_of(now),
                type_of(before)
            ));
        }
    }
    warnings
}
