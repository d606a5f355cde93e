//! `schema list` and `schema get`.
use super::{Get, List};
use crate::{
    failure::{Exit, Failure},
    output::{self, Column, Document, Format, Row, Section},
    schema_registry::{self, Api, number},
};
use schema::{Guid, registry::Format as Language};
use serde::Serialize;
use serde_json::Value;
use std::{
    collections::HashMap,
    io::{self, IsTerminal},
};

#[derive(Debug, Serialize)]
struct VersionRow {
    subject: String,
    version: i32,
    id: i32,
    #[serde(rename = "type")]
    language: String,
    references: Vec<String>,
    deleted: bool,
}

impl VersionRow {
    fn new(stored: &Value, deleted: bool) -> Self {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let references = stored["references"].as_array().into_iter().flatten();
        Self {
            subject: text(&stored["subject"]),
            version: number(&stored["version"]),
            id: number(&stored["id"]),
            language: stored["schemaType"].as_str().unwrap_or("AVRO").to_owned(),
            references: references
                .map(|it| format!("{}:{}", text(&it["subject"]), it["version"]))
                .collect(),
            deleted,
        }
    }
}

impl Row for VersionRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("SUBJECT", |row| row.subject.clone()),
        Column::number("VERSION", |row| row.version.to_string()),
        Column::number("ID", |row| row.id.to_string()),
        Column::text("TYPE", |row| row.language.clone()),
        Column::text("STATE", |row| {
            if row.deleted { "deleted" } else { "active" }.to_owned()
        }),
        Column::text("REFERENCES", |row| {
            output::or_dash(
                row.references
                    .first()
                    .map(|_| output::joined(&row.references)),
            )
        }),
    ];

    fn name(&self) -> String {
        self.subject.clone()
    }
}

pub(super) fn list(arguments: &List) -> Result<(), Failure> {
    let api = arguments.registry.api()?;
    let mut rows = if arguments.subjects.is_empty() {
        latest_versions(&api, arguments.deleted)?
    } else {
        Vec::new()
    };

    for subject in &arguments.subjects {
        let active = api.versions(subject, false)?;
        let all = api.versions(subject, arguments.deleted)?;
        if all.is_empty() {
            return Err(api.missing(subject, "latest"));
        }
        for version in all {
            rows.push(VersionRow::new(
                &api.version(subject, &version.to_string(), true)?,
                !active.contains(&version),
            ));
        }
    }
    output::list(arguments.output.format, &rows)
}

fn latest_versions(api: &Api, with_deleted: bool) -> Result<Vec<VersionRow>, Failure> {
    let active = api.subjects(false)?;
    let all = if with_deleted {
        api.subjects(true)?
    } else {
        active.clone()
    };

    // One request has most of them, but a registry may limit or lack it.
    let listed = api.list("/schemas?latestOnly=true").unwrap_or_default();
    let rows = listed.iter().map(|stored| VersionRow::new(stored, false));
    let mut known: HashMap<String, VersionRow> =
        rows.map(|row| (row.subject.clone(), row)).collect();
    let mut rows = Vec::new();

    for subject in all {
        let is_deleted = active.binary_search(&subject).is_err();
        if let Some(row) = known.remove(&subject) {
            rows.push(row);
        } else if let Some(version) = api.versions(&subject, is_deleted)?.last() {
            rows.push(VersionRow::new(
                &api.version(&subject, &version.to_string(), true)?,
                is_deleted,
            ));
        }
    }
    Ok(rows)
}

/// A schema with all that the registry says about it.
#[derive(Debug, Serialize)]
struct SchemaDocument(Value);

impl Document for SchemaDocument {
    fn name(&self) -> String {
        self.0["subject"]
            .as_str()
            .map_or_else(|| self.0["id"].to_string(), str::to_owned)
    }

    fn sections(&self) -> Vec<Section> {
        Vec::new()
    }
}

pub(super) fn get(arguments: &Get) -> Result<(), Failure> {
    let api = arguments.registry.api()?;
    let mut stored = match &arguments.id {
        Some(id) => by_id(&api, id)?,
        None => api.version(
            arguments.subject.as_deref().unwrap_or_default(),
            &arguments.version,
            arguments.deleted,
        )?,
    };

    let definition = schema_registry::definition(&stored)?;
    if arguments.output.format != Format::Table {
        if let Some(fields) = stored.as_object_mut() {
            fields
                .entry("schemaType")
                .or_insert(definition.format.name().into());
        }
        return output::describe(arguments.output.format, &SchemaDocument(stored));
    }
    print_text(&readable(definition.format, &definition.text))
}

pub(crate) fn by_id(api: &Api, id: &str) -> Result<Value, Failure> {
    let (path, known) = match (id.parse::<i32>(), id.parse::<Guid>()) {
        (Ok(id), _) => (format!("/schemas/ids/{id}"), Value::from(id)),
        (_, Ok(guid)) => (format!("/schemas/guids/{guid}"), guid.to_string().into()),
        _ => {
            return Err(Failure::new(
                Exit::Usage,
                format!("`{id}` is neither the id nor the GUID of a schema"),
            ));
        }
    };

    let missing = || {
        Failure::new(
            Exit::NotFound,
            format!("the registry has no schema with the id {id}"),
        )
    };
    let mut stored = api.get(&path)?.ok_or_else(missing)?;
    if let Some(fields) = stored.as_object_mut() {
        fields.entry("id").or_insert(known);
    }
    Ok(stored)
}

/// Prints lines. A terminal gets control characters as escapes.
pub(super) fn print_text(text: &str) -> Result<(), Failure> {
    output::print(&if io::stdout().is_terminal() {
        terminal::visible_lines(text)
    } else {
        text.into()
    })
}

/// Returns a stored schema as people write it: in lines that end with a newline.
pub(super) fn readable(language: Language, text: &str) -> String {
    let lines = match language {
        // Some registries store a descriptor.
        Language::Protobuf if !text.contains(char::is_whitespace) => {
            schema::ParsedSchema::parse(language, text, &[])
                .map_or_else(|_| text.to_owned(), |it| it.canonical_text())
        }
        Language::Protobuf => text.to_owned(),
        Language::Avro | Language::Json => indented(text),
    };
    format!("{}\n", lines.trim())
}

/// Indents JSON. Numbers and strings stay as they are written.
fn indented(json: &str) -> String {
    const MAX_INDENTED_LEVELS: usize = 100;
    let mut out = String::new();
    let mut depth = 0_usize;
    let mut is_string = false;
    let mut is_escaped = false;
    let mut last = ' ';

    for character in json.chars() {
        if is_string {
            is_string = character != '"' || is_escaped;
            is_escaped = character == '\\' && !is_escaped;
        } else if character.is_whitespace() {
            continue;
        } else {
            let is_opened = matches!(last, '{' | '[');
            let is_closing = matches!(character, '}' | ']');
            depth = (depth + usize::from(is_opened)).saturating_sub(is_closing.into());
            if last == ',' || is_opened != is_closing {
                out.push('\n');
                out.push_str(&"  ".repeat(depth.min(MAX_INDENTED_LEVELS)));
            } else if last == ':' {
                out.push(' ');
            }
            (is_string, last) = (character == '"', character);
        }
        out.push(character);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indenting_changes_only_white_space() {
        let expected = "{\n  \"a\\\":\": [\n    1.10,\n    {}\n  ],\n  \"b\": \"[, \"\n}";
        assert_eq!(indented(r#"{"a\":":[1.10, { }],"b":"[, "}"#), expected);
    }
}
