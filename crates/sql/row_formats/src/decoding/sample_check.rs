//! Compares the declaration of a source with a sample of its topic.
use super::decoder::{BadRecords, SourceDecoder};
use crate::source::RecordFormat;
use query::{Result, quote_identifier};
use schema::SchemaId;
use std::{
    collections::BTreeSet,
    panic::{AssertUnwindSafe, catch_unwind},
};
use streams::InputRecord;

/// A warning lists so many fields.
const MAX_LISTED_FIELDS: usize = 20;

/// Returns the warnings beside the decoder's findings. It blocks on the registry.
pub fn check(decoder: &SourceDecoder, sample: &[(i32, InputRecord)]) -> Result<Vec<String>> {
    // The comparison only advises, so a bug in a decoder must not refuse the declaration.
    catch_unwind(AssertUnwindSafe(|| compare(decoder, sample))).unwrap_or_else(|_| {
        let warning = "the columns were not compared with records, because of a bug in the server";
        Ok(vec![warning.to_owned()])
    })
}

/// Whether some records have a value, and all of those are bad. It blocks on the registry.
pub fn rejects_all(decoder: &SourceDecoder, sample: &[(i32, InputRecord)]) -> bool {
    let with_values = || sample.iter().filter(|(_, it)| it.value.is_some());
    let are_all_bad = || {
        with_values().all(|(partition, record)| {
            let change = decoder.decode(*partition, record);
            change.is_ok_and(|it| it.row.is_err())
        })
    };
    with_values().next().is_some() && catch_unwind(AssertUnwindSafe(are_all_bad)).unwrap_or(false)
}

/// Whether the records are Debezium's change events, in which the source looks for columns that only
/// their rows can have. It blocks on the registry.
pub fn misses_debezium_envelope(decoder: &SourceDecoder, sample: &[(i32, InputRecord)]) -> bool {
    let is_change_event = |record: &InputRecord| {
        let mut lacking = BTreeSet::from(["op", "before", "after"]);
        decoder.present_columns(record, |name| _ = lacking.remove(name));
        lacking.is_empty()
    };
    let misses_envelope = || {
        let mut with_values = sample.iter().filter(|(_, it)| it.value.is_some());
        with_values.all(|(_, it)| is_change_event(it)) && absent_columns(decoder, sample).is_some()
    };
    catch_unwind(AssertUnwindSafe(misses_envelope)).unwrap_or(false)
}

fn compare(decoder: &SourceDecoder, sample: &[(i32, InputRecord)]) -> Result<Vec<String>> {
    let mut warnings = Vec::from_iter(bad_records(decoder, sample)?);
    warnings.extend(absent_columns(decoder, sample));
    Ok(warnings)
}

fn bad_records(decoder: &SourceDecoder, sample: &[(i32, InputRecord)]) -> Result<Option<String>> {
    let mut bad = BadRecords::default();
    for (partition, record) in sample {
        if let Err(error) = decoder.decode(*partition, record)?.row {
            bad.add(&error);
        }
    }
    if bad.count == 0 {
        return Ok(None);
    }

    let mut values = sample.iter().filter_map(|(_, it)| it.value.as_deref());
    let lacks_format = decoder.source().format == RecordFormat::Json
        && values.any(|it| SchemaId::split(it).is_some());
    let advice = if lacks_format {
        ". They seem to have a registered schema: give the option format, or begin the columns with *"
    } else {
        ""
    };
    Ok(Some(format!(
        "{} of {} sampled records do not fit, and have no row; the first is {}{advice}",
        bad.count,
        sample.len(),
        bad.first
    )))
}

fn absent_columns(decoder: &SourceDecoder, sample: &[(i32, InputRecord)]) -> Option<String> {
    let source = decoder.source();
    let mut known = BTreeSet::from_iter(source.key_positions());
    known.extend(source.generated.iter().map(|it| it.column));

    let mut other_fields = BTreeSet::new();
    let mut has_objects = false;
    for (_, record) in sample {
        let present = decoder.present_columns(record, |name| {
            if other_fields.len() < MAX_LISTED_FIELDS && !name.contains(char::is_control) {
                other_fields.insert(quote_identifier(&format!("{name:.80}")));
            }
        });
        has_objects |= present.is_some();
        known.extend(present.into_iter().flatten());
    }

    let columns = source.description.columns.iter().enumerate();
    let absent = columns.filter(|(index, _)| !known.contains(index));
    let names = Vec::from_iter(absent.map(|(_, it)| quote_identifier(&it.name)));
    if names.is_empty() || !has_objects {
        return None;
    }

    let mut warning = format!(
        "no sampled record of {} has a field for these columns, so they are NULL: {}",
        source.topic,
        names.join(", ")
    );
    if !other_fields.is_empty() {
        let others = Vec::from_iter(other_fields).join(", ");
        warning += &format!("; the fields without a column are: {others}");
    }
    Some(warning)
}
