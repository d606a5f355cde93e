//! `schema compare`: whether clients would get the same answers from two registries.
use super::Compare;
use crate::{
    failure::{Exit, Failure},
    output::{self, Column, Format, Row},
    schema_registry::{Api, subject_path},
};
use base::CollectOrdered;
use schema::Error;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeSet;
use terminal::counted;
use web::percent_encode;

/// What a version has. Registries differ in what else they tell.
pub(super) const VERSION_FIELDS: [&str; 6] = [
    "id",
    "schemaType",
    "schema",
    "references",
    "metadata",
    "ruleSet",
];

#[derive(Debug, Serialize)]
struct Mismatch {
    /// `None` for the settings of the whole registry.
    subject: Option<String>,
    version: Option<i64>,
    property: String,
    first: Value,
    second: Value,
}

impl Row for Mismatch {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("SUBJECT", |row| output::or_dash(row.subject.as_ref())),
        Column::number("VERSION", |row| output::or_dash(row.version)),
        Column::text("PROPERTY", |row| row.property.clone()),
        Column::text("FIRST", |row| excerpt(&row.first, &row.second)),
        Column::text("SECOND", |row| excerpt(&row.second, &row.first)),
    ];

    fn name(&self) -> String {
        output::or_dash(self.subject.as_ref())
    }
}

/// Returns a value for a cell. Of a long one, returns the part where it begins to differ from the
/// other.
fn excerpt(value: &Value, other: &Value) -> String {
    const MAX_CHARACTERS: usize = 40;
    let [text, other] = [value, other].map(|value| match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        value => value.to_string(),
    });
    let length = text.chars().count();
    let common = text
        .chars()
        .zip(other.chars())
        .take_while(|(left, right)| left == right)
        .count();
    let start = if length > MAX_CHARACTERS {
        common.saturating_sub(MAX_CHARACTERS / 4)
    } else {
        0
    };
    let dots = |is_cut: bool| if is_cut { "..." } else { "" };
    let part: String = text.chars().skip(start).take(MAX_CHARACTERS).collect();
    format!(
        "{}{part}{}",
        dots(start > 0),
        dots(start + MAX_CHARACTERS < length)
    )
}

pub(super) fn run(arguments: &Compare) -> Result<(), Failure> {
    let mut settings = arguments.access.settings(Some(&arguments.first))?;
    // One failed request of thousands should not end the comparison.
    settings.set_default("max.retries", "2");
    let apis = [
        settings.open(&arguments.first)?,
        settings.open(&arguments.second)?,
    ];
    let mut comparison = Comparison {
        apis: &apis,
        mismatches: Vec::new(),
        versions: 0,
    };
    let subjects: BTreeSet<String> = comparison
        .both(&|api| api.subjects(true))?
        .into_iter()
        .flatten()
        .collect_set();
    comparison.settings(None)?;
    for subject in &subjects {
        comparison.subject(subject)?;
    }

    let Comparison {
        mismatches,
        versions,
        ..
    } = comparison;
    let compared = format!(
        "{} and {}",
        counted(subjects.len() as u64, "subject"),
        counted(versions, "version")
    );
    if mismatches.is_empty() && arguments.output.format == Format::Table {
        return output::say(&format!("the registries are the same, with {compared}"));
    }

    output::list(arguments.output.format, &mismatches)?;
    match mismatches.len() as u64 {
        0 => Ok(()),
        count => Err(Failure::new(
            Exit::Other,
            format!(
                "the registries have {} in {compared}",
                counted(count, "difference")
            ),
        )),
    }
}

struct Comparison<'a> {
    apis: &'a [Api; 2],
    mismatches: Vec<Mismatch>,
    versions: u64,
}

impl Comparison<'_> {
    fn both<T>(&self, ask: &dyn Fn(&Api) -> Result<T, Error>) -> Result<[T; 2], Error> {
        Ok([ask(&self.apis[0])?, ask(&self.apis[1])?])
    }

    fn responses(&self, path: &str) -> Result<[Value; 2], Error> {
        Ok(self
            .both(&|api| api.get(path))?
            .map(Option::unwrap_or_default))
    }

    fn expect_same(
        &mut self,
        (subject, version): (Option<&str>, Option<i64>),
        property: &str,
        values: [Value; 2],
    ) {
        let [first, second] = values.map(|value| match (property, value) {
            ("schemaType", Value::Null) => "AVRO".into(),
            (_, Value::Bool(false)) => Value::Null,
            (_, Value::Array(items)) if items.is_empty() => Value::Null,
            (_, value) => value,
        });

        if first != second {
            let subject = subject.map(str::to_owned);
            let property = property.to_owned();
            self.mismatches.push(Mismatch {
                subject,
                version,
                property,
                first,
                second,
            });
        }
    }

    fn subject(&mut self, subject: &str) -> Result<(), Error> {
        let all = self.both(&|api| api.versions(subject, true))?;
        let active = self.both(&|api| api.versions(subject, false))?;
        for version in all.iter().flatten().copied().collect_set() {
            self.versions += 1;
            let place = (Some(subject), Some(version));
            let states = [0, 1].map(|side| {
                match (
                    all[side].contains(&version),
                    active[side].contains(&version),
                ) {
                    (_, true) => "active",
                    (true, false) => "deleted",
                    (false, false) => "missing",
                }
            });
            self.expect_same(place, "state", states.map(Value::from));

            if !states.contains(&"missing") {
                let stored = self.responses(&format!(
                    "{}/versions/{version}?deleted=true",
                    subject_path(subject)
                ))?;
                let has_same_schema = self.has_same_schema(&stored);
                for field in VERSION_FIELDS
                    .into_iter()
                    .filter(|field| *field != "schema" || !has_same_schema)
                {
                    self.expect_same(
                        place,
                        field,
                        [&stored[0], &stored[1]].map(|it| it[field].clone()),
                    );
                }
            }
        }
        self.settings(Some(subject))
    }

    /// Karapace prints each text anew, with sorted keys. So texts that differ are compared in their
    /// normal form.
    fn has_same_schema(&self, stored: &[Value; 2]) -> bool {
        let normal =
            |side: usize| Some(self.apis[side].parse(&stored[side]).ok()?.normalized_text());
        stored[0]["schema"] == stored[1]["schema"]
            || normal(0).is_some_and(|first| Some(first) == normal(1))
    }

    /// Compares the settings and the modes that apply to a subject, or to the whole registry.
    fn settings(&mut self, subject: Option<&str>) -> Result<(), Error> {
        let path = subject
            .map(|subject| format!("/{}", percent_encode(subject)))
            .unwrap_or_default();
        for kind in ["config", "mode"] {
            let mut found = self.responses(&format!("/{kind}{path}"))?;
            if kind == "mode" && found[0].is_null() != found[1].is_null() {
                // Karapace names a mode for every subject, and others only for one that has its
                // own.
                let side = usize::from(found[1].is_null());
                found[side] = self.apis[side].get("/mode")?.unwrap_or_default();
            }

            let keys: BTreeSet<&String> = found
                .iter()
                .filter_map(Value::as_object)
                .flat_map(|it| it.keys())
                .collect_set();
            for key in keys {
                self.expect_same(
                    (subject, None),
                    key,
                    [&found[0], &found[1]].map(|it| it[key].clone()),
                );
            }
        }
        Ok(())
    }
}
