//! Pure: says where a sink into Kafka writes something else than an application would expect.
use super::{new_view::NewView, options::SinkOptions};
use crate::catalog::{
    definition::{Definition, ViewSource},
    sink::ValueEncoding,
    source::{RecordFormat, TopicSource},
};
use query::{Column, Type};

const OTHER_WAYS: &str = "format = 'original' passes records on unchanged, and schema = 'SUBJECT' \
    writes them in the application's schema";

pub fn warnings(new: &NewView) -> Vec<String> {
    let Some(sink) = new.options.sink.as_ref().filter(|it| it.schema.is_none()) else {
        return Vec::new();
    };
    let ValueEncoding::Format(format) = sink.encoding else {
        return Vec::new();
    };

    // A statement that is repeated was warned of already, but what it reads may have changed.
    match &new.previous {
        Some(previous) if new.repeats_statement => changed_types(previous, new),
        _ => Vec::from_iter(rewriting(new, sink, format)),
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

fn rewriting(new: &NewView, sink: &SinkOptions, format: RecordFormat) -> Option<String> {
    let columns = new.plan.columns();
    let mut sources = new
        .sources
        .iter()
        .enumerate()
        .filter_map(|(index, it)| match it {
            ViewSource::Topic(source) if !new.plan.emits() || new.plan.is_driven_by(index) => {
                Some(&**source)
            }
            _ => None,
        });

    if format.is_registered() {
        let source = sources.find(|it| it.format == format)?;
        let nested = columns.iter().find(|it| it.kind == Type::Jsonb);
        let nested = nested.map(|it| format!(", with \"{}\" as JSON in a string", it.name));
        let effect = match format {
            RecordFormat::Protobuf => "numbers its fields by position, so the classes",
            _ => "has other names and types, so the readers",
        };
        return Some(format!(
            "the sink writes the schema mainstem.sql.Value{}. That {effect} of the topic {} may \
             fail or misread it; {OTHER_WAYS}",
            nested.unwrap_or_default(),
            source.topic
        ));
    }

    // Whoever lists the columns, or names the format, has asked for exactly those.
    let has_own_fields = |source: &TopicSource| {
        source.warns_of_new_fields
            || source.format.is_registered()
            || source.format == RecordFormat::JsonSchema
    };
    let is_selected_whole = |source: &TopicSource| {
        let declared = source.description.columns.iter().map(|it| &it.name);
        declared.eq(columns.iter().map(|it| &it.name))
    };
    let source =
        sources.find(|it| !it.is_keyed() && has_own_fields(it) && is_selected_whole(it))?;
    (!sink.has_format && new.plan.emits()).then(|| {
        format!(
            "the sink rewrites the records of {} as JSON, with null for absent fields and without \
             fields that are added later; to pass them on unchanged, use format = 'original'",
            source.topic
        )
    })
}
