//! Decides whether a record matches a key, a text and a SQL condition. It decodes only what these
//! need.
use super::{
    Search,
    decode::{Form, Format, Side},
    view::{Part, View},
};
use crate::error::{Error, Result};
use client::consumer::Record;
use inspect::search::{Condition, Subject};
use ksql_plan::json::Json;

pub(super) struct Filter {
    connector: Option<String>,
    key: Option<String>,
    /// In lower case.
    text: Option<String>,
    condition: Option<Condition>,
    lower_case: String,
    /// The number of records that could not be decoded and do not match, and the first reason.
    undecoded: Option<(u64, String)>,
}

fn last_header<'a>(record: &Record<'a>, name: &[u8]) -> Option<&'a [u8]> {
    record
        .headers
        .filter(|header| header.key == name)
        .last()?
        .value
}

/// Returns the connector that has written a dead letter.
pub(super) fn connector_of<'a>(record: &Record<'a>) -> Option<&'a str> {
    str::from_utf8(last_header(record, b"__connect.errors.connector.name")?).ok()
}

fn decode<'a>(view: &mut View, side: Side, form: Form, record: &Record<'a>) -> Option<Part<'a>> {
    view.side(
        side,
        form,
        [record.key, record.value],
        last_header(record, side.id_header()),
    )
}

impl Filter {
    pub(super) fn new(search: &Search) -> Result<Self> {
        let condition = search
            .condition
            .as_deref()
            .map(Condition::parse)
            .transpose();
        Ok(Self {
            connector: search.connector.clone(),
            key: search.key.clone(),
            text: search.text.as_deref().map(str::to_lowercase),
            condition: condition.map_err(|error| Error::bad_request(error.to_string()))?,
            lower_case: String::new(),
            undecoded: None,
        })
    }

    pub(super) fn matches(&mut self, view: &mut View, partition: i32, record: &Record<'_>) -> bool {
        if let Some(wanted) = &self.connector
            && connector_of(record).is_some_and(|name| name != wanted)
        {
            return false;
        }

        view.begin_record(&mut record.headers.map(|header| (header.key, header.value)));
        let form = view.form;
        let mut part = |side: Side, is_compared: bool| {
            let is_needed = is_compared
                || self.text.is_some()
                || self.condition.as_ref().is_some_and(|it| it.reads(side));
            is_needed
                .then(|| decode(view, side, form, record))
                .flatten()
        };

        let parts = [
            part(Side::Key, self.key.is_some()),
            part(Side::Value, false),
        ];
        let [key, value] = parts
            .each_ref()
            .map(|part| part.as_ref().map(|part| &part.field));
        let has_key = |wanted: &String| {
            let Some(key) = key else { return false };
            key.is_key(wanted)
                || view
                    .other_form(key)
                    .and_then(|form| decode(view, Side::Key, form, record))
                    .is_some_and(|other| other.field.is_key(wanted))
        };

        let matches = self.key.as_ref().is_none_or(has_key)
            && self.has_text(view, &parts, record)
            && self.meets_condition(
                view,
                &Subject {
                    partition,
                    record,
                    key,
                    value,
                },
            );

        let problem = key
            .iter()
            .chain(&value)
            .find_map(|field| field.problem.as_ref());
        if let Some(problem) = problem.filter(|_| !matches) {
            self.undecoded.get_or_insert_with(|| (0, problem.clone())).0 += 1;
        }
        matches
    }

    /// A condition reads headers from the record, so it cannot judge one whose header is masked.
    fn meets_condition(&mut self, view: &mut View, subject: &Subject<'_>) -> bool {
        let Some(condition) = &mut self.condition else {
            return true;
        };
        let mut needed = subject
            .record
            .headers
            .filter(|header| condition.reads_header(header.key));

        if view.has_mask()
            && needed.any(|it| {
                it.value
                    .is_some_and(|value| view.header(it.key, value).bytes.is_none())
            })
        {
            self.undecoded
                .get_or_insert_with(|| (0, "the filter reads a masked header".to_owned()))
                .0 += 1;
            return false;
        }

        condition.matches_either(subject, &mut || {
            let form = [subject.key, subject.value]
                .into_iter()
                .find_map(|field| view.other_form(field?))?;
            Some(
                [Side::Key, Side::Value]
                    .map(|side| Some(decode(view, side, form, subject.record)?.field)),
            )
        })
    }

    fn has_text(&mut self, view: &View, parts: &[Option<Part<'_>>], record: &Record<'_>) -> bool {
        let Some(wanted) = &self.text else {
            return true;
        };
        let mut contains = |text: &str| {
            if !wanted.is_ascii() {
                return text.to_lowercase().contains(wanted);
            }
            self.lower_case.clear();
            self.lower_case.push_str(text);
            self.lower_case.make_ascii_lowercase();
            self.lower_case.contains(wanted)
        };
        parts
            .iter()
            .flatten()
            .any(|part| any_text(part, &mut contains))
            || { record.headers }.any(|header| {
                contains(&header.key_text())
                    || header.value.is_some_and(|value| {
                        any_text(&view.header(header.key, value), &mut contains)
                    })
            })
    }

    /// Returns sentences on the records that the filter could not judge.
    pub(super) fn notes(&self) -> Vec<String> {
        let undecoded = self.undecoded.iter().map(|(count, problem)| {
            format!(
                "{} could not be decoded: {problem}",
                terminal::counted(*count, "record")
            )
        });
        undecoded
            .chain(self.condition.iter().flat_map(Condition::notes))
            .collect()
    }
}

/// Tests each text that a person may mean. Hexadecimal digits count only if that format was chosen.
fn any_text(
    Part {
        field,
        bytes,
        format,
    }: &Part<'_>,
    test: &mut dyn FnMut(&str) -> bool,
) -> bool {
    let is_binary = field.format == "binary";
    let is_number = field.format.starts_with("int") || field.format.starts_with("float");
    let may_have_text = is_binary || (is_number && *format == Format::Auto);
    if may_have_text && bytes.is_some_and(|bytes| test(&String::from_utf8_lossy(bytes))) {
        return true;
    }
    if is_binary && *format != Format::Hex {
        return false;
    }
    // JSON may have `\u00fc` for `ü`, and has `\"` for a quote.
    test(&field.text)
        || (field.text.contains('\\')
            && Json::parse(&field.text)
                .is_ok_and(|json| any_string(&json, test) || test(&json.to_string())))
}

fn any_string(json: &Json<'_>, test: &mut dyn FnMut(&str) -> bool) -> bool {
    match json {
        Json::String(text) => test(text),
        Json::Array(items) => items.iter().any(|item| any_string(item, test)),
        Json::Object(members) => members.iter().any(|(_, value)| any_string(value, test)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use inspect::search::Field;

    #[test]
    fn text_is_found_in_bytes_and_not_in_their_digits() {
        for (bytes, format, wanted, expected) in [
            (
                &b"\x0a\x08ORD-4711\x10\x96\x01"[..],
                Format::Auto,
                "ORD-4711",
                true,
            ),
            (b"\xff\xc3\xbc", Format::Text, "ü", true),
            (b"\x00Ada", Format::Auto, "Ada", true),
            (b"\xad\xa0", Format::Auto, "ada", false),
            (b"\xad\xa0", Format::Hex, "ada", true),
            (br#"{"a":"C:\\x \"y\""}"#, Format::Auto, r#"C:\x "y""#, true),
        ] {
            let part = Part {
                field: Field::with_format(format, bytes),
                bytes: Some(bytes),
                format,
            };
            assert_eq!(
                any_text(&part, &mut |text| text.contains(wanted)),
                expected,
                "{bytes:?}"
            );
        }
    }
}
