//! Reads a schema from a file, with the files that it imports.
//!
//! As Confluent's serializers do, each imported file is registered under its name in the import.
pub(crate) use super::show::by_id;

use crate::{
    failure::{Exit, Failure},
    schema_registry::{Api, body, number, subject_path},
    text::key_value,
};
use clap::{Args, ValueEnum};
use schema::{
    Error, MAX_SCHEMA_BYTES, ParsedSchema, ResolvedReference,
    registry::{Definition, Format, Reference},
};
use serde_json::Value;
use std::{
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
};
use web::Method;

/// Maximum length of a chain of imports.
const MAX_IMPORT_DEPTH: usize = 100;

#[derive(Debug, Default, Args)]
pub(crate) struct FileArguments {
    /// Language of the schema. Default: guessed from the name and the content of the file.
    #[arg(long = "type", value_name = "TYPE", value_enum, ignore_case = true)]
    language: Option<Language>,
    /// Registered schema that this one uses under NAME: an Avro type, an import or a `$ref`.
    /// Repeatable.
    #[arg(long = "reference", value_name = "NAME=SUBJECT[:VERSION]", value_parser = key_value)]
    references: Vec<(String, String)>,
    /// Directory with imported files, besides that of the file and those above it. Repeatable.
    #[arg(short = 'I', long = "include", value_name = "DIRECTORY")]
    directories: Vec<PathBuf>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Language {
    Avro,
    Json,
    #[value(alias = "proto")]
    Protobuf,
}

/// A schema from a file. It has been parsed, and nothing has been registered yet.
#[derive(Debug)]
pub(crate) struct LocalSchema {
    pub(crate) parsed: ParsedSchema,
    source: Source,
    /// All that it uses, directly or not, each after those that it uses itself.
    used: Vec<(String, Used)>,
}

#[derive(Debug)]
struct Source {
    text: String,
    /// The names of its own references.
    imports: Vec<String>,
}

#[derive(Debug)]
enum Used {
    File(Source),
    Registered(Reference),
}

/// What to do with a schema that a subject lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IfNew {
    Register,
    Fail,
}

impl LocalSchema {
    pub(crate) fn read(path: &Path, arguments: &FileArguments, api: &Api) -> Result<Self, Failure> {
        let text = read_text(path)?;
        let format = match arguments.language {
            Some(Language::Avro) => Format::Avro,
            Some(Language::Json) => Format::Json,
            Some(Language::Protobuf) => Format::Protobuf,
            None => guess(path, &text),
        };
        let mut loader = Loader {
            api,
            arguments,
            format,
            used: Vec::new(),
            texts: Vec::new(),
            open: Vec::new(),
        };

        for (name, target) in &arguments.references {
            let (subject, version) = split_version(target);
            loader.add_registered(name, &api.version(subject, &version, false)?)?;
        }

        let (mut source, parsed) = loader.parse(path, text)?;
        for (name, _) in &arguments.references {
            if !source.imports.contains(name) {
                source.imports.push(name.clone());
            }
        }

        Ok(Self {
            parsed,
            source,
            used: loader.used,
        })
    }

    /// Returns the schema with references to the registered versions of its imports.
    pub(crate) fn definition(&self, api: &Api, if_new: IfNew) -> Result<Definition, Failure> {
        let mut references: Vec<Reference> = Vec::new();
        let definition = |source: &Source, known: &[Reference]| Definition {
            format: self.parsed.format(),
            text: source.text.clone(),
            references: source
                .imports
                .iter()
                .filter_map(|name| known.iter().find(|it| it.name == *name))
                .cloned()
                .collect(),
        };

        for (name, used) in &self.used {
            let source = match used {
                Used::Registered(reference) => {
                    references.push(reference.clone());
                    continue;
                }
                Used::File(source) => source,
            };

            let used = definition(source, &references);
            let stored = match lookup(api, name, &used, false)? {
                Some(stored) => stored,
                None if if_new == IfNew::Register => {
                    let stored = register(api, name, &used, false)?;
                    note!(
                        "registered the import `{}` as version {}",
                        terminal::visible(name),
                        stored["version"]
                    );
                    stored
                }
                None => {
                    return Err(Failure::new(
                        Exit::NotFound,
                        format!("the registry lacks this version of the import `{name}`"),
                    )
                    .next_step(format!(
                        "check and register it first, under the subject `{name}`"
                    )));
                }
            };
            references.push(Reference {
                name: name.clone(),
                subject: name.clone(),
                version: number(&stored["version"]),
            });
        }
        Ok(definition(&self.source, &references))
    }
}

/// Returns the version of a subject that is this schema.
pub(crate) fn lookup(
    api: &Api,
    subject: &str,
    schema: &Definition,
    normalize: bool,
) -> Result<Option<Value>, Error> {
    let path = format!("{}{}", subject_path(subject), query(normalize));
    let stored = api.send(&Method::POST, &path, Some(&body(schema)))?;
    // For a subject without a context, a registry also looks into the subjects of that name in
    // other contexts.
    let has_context = |name: &str| name.starts_with(":.");
    Ok(stored.filter(|stored| {
        has_context(subject) || !stored["subject"].as_str().is_some_and(has_context)
    }))
}

/// Registers a schema, and returns its version.
pub(crate) fn register(
    api: &Api,
    subject: &str,
    schema: &Definition,
    normalize: bool,
) -> Result<Value, Failure> {
    let path = format!("{}/versions{}", subject_path(subject), query(normalize));
    let response = api
        .send(&Method::POST, &path, Some(&body(schema)))
        .map_err(|error| match error {
            Error::Refused {
                code: 409 | 40_901,
                message,
            } => {
                // The message ends with the whole old schema.
                let reasons = message.split(", {oldSchema:").next().unwrap_or_default();
                let reasons = reasons
                    .split_once(", details: [")
                    .map_or(reasons, |(_, details)| details);
                Failure::new(
                    Exit::Other,
                    format!("subject `{subject}` refuses the schema: {reasons}"),
                )
            }
            error => error.into(),
        })?;

    // Older registries respond only with the id.
    match response {
        Some(stored) if stored["version"].is_number() => Ok(stored),
        _ => lookup(api, subject, schema, normalize)?
            .ok_or_else(|| api.missing(subject, "with this schema")),
    }
}

/// Without the parameter, the settings of the subject decide.
fn query(normalize: bool) -> &'static str {
    if normalize { "?normalize=true" } else { "" }
}

/// Splits `SUBJECT[:VERSION]`. A subject may have colons of its own.
pub(crate) fn split_version(text: &str) -> (&str, String) {
    let split = text
        .rsplit_once(':')
        .and_then(|(subject, version)| Some((subject, super::version(version).ok()?)));
    split.unwrap_or_else(|| (text, "latest".to_owned()))
}

struct Loader<'a> {
    api: &'a Api,
    arguments: &'a FileArguments,
    format: Format,
    used: Vec<(String, Used)>,
    /// The texts of `used`, and of all that they reference in the registry.
    texts: Vec<ResolvedReference>,
    /// The imports that are being read.
    open: Vec<String>,
}

impl Loader<'_> {
    fn parse(&mut self, path: &Path, text: String) -> Result<(Source, ParsedSchema), Failure> {
        let format = self.format;
        let invalid = |error| {
            Failure::new(
                Exit::Usage,
                format!("{} is not a valid {format} schema: {error}", name_of(path)),
            )
        };
        let imports = imports(format, &text).map_err(invalid)?;
        for import in &imports {
            self.import(path, import)?;
        }

        let parsed =
            ParsedSchema::parse(format, &text, &self.texts).map_err(|error| match format {
                Format::Protobuf if !imports.is_empty() => {
                    invalid(error).next_step("-I names the directory of imported files")
                }
                _ => invalid(error),
            })?;
        Ok((Source { text, imports }, parsed))
    }

    /// An import that is neither a file nor a subject is left out. Parsing fails if the schema
    /// needs it.
    fn import(&mut self, importer: &Path, name: &str) -> Result<(), Failure> {
        if self.used.iter().any(|(known, _)| known == name) {
            return Ok(());
        }
        if self.open.iter().any(|open| open == name) || self.open.len() >= MAX_IMPORT_DEPTH {
            let what = format!(
                "the imports are circular or too deep: {} -> {name}",
                self.open.join(" -> ")
            );
            return Err(Failure::new(Exit::Usage, what)
                .next_step("put types that use each other into one file"));
        }

        // An import of Protobuf is relative to a root, which is often above the importing file.
        let levels = if self.format == Format::Protobuf {
            usize::MAX
        } else {
            1
        };
        let directories = self
            .arguments
            .directories
            .iter()
            .map(PathBuf::as_path)
            .chain(importer.ancestors().skip(1).take(levels));
        let found = directories
            .map(|directory| directory.join(name))
            .find(|path| path.is_file());

        let Some(path) = found else {
            let stored = self
                .api
                .get(&format!("{}/versions/latest", subject_path(name)))?;
            return stored.map_or(Ok(()), |stored| self.add_registered(name, &stored));
        };

        self.open.push(name.to_owned());
        let (source, _) = self.parse(&path, read_text(&path)?)?;
        self.open.pop();
        self.texts.push(ResolvedReference {
            name: name.to_owned(),
            text: source.text.clone(),
        });
        self.used.push((name.to_owned(), Used::File(source)));
        Ok(())
    }

    fn add_registered(&mut self, name: &str, stored: &Value) -> Result<(), Failure> {
        let subject = stored["subject"].as_str().unwrap_or_default().to_owned();
        let reference = Reference {
            name: name.to_owned(),
            subject,
            version: number(&stored["version"]),
        };
        let user = Definition {
            references: vec![reference.clone()],
            ..Definition::new(self.format, "")
        };

        for (name, used) in schema::registry::references(&*self.api.client, &user)? {
            if self.texts.iter().all(|known| known.name != name) {
                self.texts.push(ResolvedReference {
                    name,
                    text: used.text.clone(),
                });
            }
        }

        self.used
            .push((name.to_owned(), Used::Registered(reference)));
        Ok(())
    }
}

/// Returns the other files that a schema names, each once.
fn imports(format: Format, text: &str) -> Result<Vec<String>, schema::ParseError> {
    let mut names = match format {
        Format::Protobuf => schema::protobuf::tree::File::imports(text)?,
        Format::Avro => Vec::new(),
        Format::Json => {
            let json = serde_json::from_str(text).unwrap_or_default();
            let mut waiting = vec![&json];
            let mut names = Vec::new();
            while let Some(value) = waiting.pop() {
                match value {
                    Value::Array(items) => waiting.extend(items.iter().rev()),
                    Value::Object(members) => {
                        let file = members
                            .get("$ref")
                            .and_then(Value::as_str)
                            .and_then(|it| it.split('#').next());
                        names.extend(file.filter(|file| !file.is_empty()).map(str::to_owned));
                        waiting.extend(members.values().rev());
                    }
                    _ => {}
                }
            }
            names
        }
    };

    let mut seen = std::collections::HashSet::new();
    names.retain(|name| seen.insert(name.clone()));
    Ok(names)
}

fn name_of(path: &Path) -> String {
    if path == Path::new("-") {
        "standard input".to_owned()
    } else {
        path.display().to_string()
    }
}

fn read_text(path: &Path) -> Result<String, Failure> {
    let refuse = |reason: &str| {
        Failure::new(
            Exit::Usage,
            format!("cannot read {}: {reason}", name_of(path)),
        )
    };
    let input: Box<dyn Read> = match path.to_str() {
        Some("-") => Box::new(io::stdin()),
        _ => Box::new(File::open(path).map_err(|error| refuse(&error.to_string()))?),
    };
    let mut bytes = Vec::new();
    input
        .take(MAX_SCHEMA_BYTES as u64 + 1)
        .read_to_end(&mut bytes)
        .map_err(|error| refuse(&error.to_string()))?;
    if bytes.len() > MAX_SCHEMA_BYTES {
        return Err(refuse(&format!(
            "it has more than {MAX_SCHEMA_BYTES} bytes, the maximum for a schema"
        )));
    }

    let text = base::text::decode(&bytes).map_err(|error| refuse(&error.to_string()))?;
    if text.trim().is_empty() {
        Err(refuse("it is empty"))
    } else {
        Ok(text.replace("\r\n", "\n"))
    }
}

fn guess(path: &Path, text: &str) -> Format {
    let extension = path
        .extension()
        .and_then(|it| it.to_str())
        .unwrap_or_default()
        .to_ascii_lowercase();
    let json: Value = serde_json::from_str(text).unwrap_or_default();
    let has = |keys: &[&str]| keys.iter().any(|key| json.get(key).is_some());

    match (extension.as_str(), json["type"].as_str()) {
        ("avsc" | "avro", _) => Format::Avro,
        ("proto", _) => Format::Protobuf,
        _ if has(&[
            "$schema",
            "$id",
            "$ref",
            "properties",
            "oneOf",
            "anyOf",
            "allOf",
            "enum",
        ]) =>
        {
            Format::Json
        }
        (_, Some("object" | "integer" | "number")) => Format::Json,
        (
            _,
            Some(
                "record" | "enum" | "fixed" | "map" | "int" | "long" | "float" | "double" | "bytes",
            ),
        ) => Format::Avro,
        // It may be damaged, and the error should come from the right parser.
        _ if json.is_array() || json.is_string() || text.contains("\"fields\"") => Format::Avro,
        ("json", _) => Format::Json,
        _ if text.contains("\"properties\"") => Format::Json,
        _ if text.trim_start().starts_with(['{', '[']) => Format::Avro,
        _ => Format::Protobuf,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_language_is_guessed() {
        for (name, text, expected) in [
            ("a.AVSC", "{", Format::Avro),
            (
                "a.json",
                r#"{"type":"record","name":"A","fields":[]}"#,
                Format::Avro,
            ),
            ("a.json", r#"{"type":"record","fields":[,]}"#, Format::Avro),
            ("a.json", r#"{"type":"string"}"#, Format::Json),
            ("-", r#"{"type":"string"}"#, Format::Avro),
            ("-", r#"{"properties":{"fields":{}}}"#, Format::Json),
            ("-", "// An order.\nsyntax = \"proto3\";", Format::Protobuf),
        ] {
            assert_eq!(guess(Path::new(name), text), expected, "{name}: {text}");
        }
    }

    #[test]
    fn a_subject_may_have_colons() {
        for (text, subject, version) in [
            ("a:2", "a", "2"),
            (":.eu:a", ":.eu:a", "latest"),
            (":.eu:a:3", ":.eu:a", "3"),
        ] {
            assert_eq!(split_version(text), (subject, version.to_owned()));
        }
    }
}
