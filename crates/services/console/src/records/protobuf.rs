//! Protobuf without a registry: the `.proto` files that the settings name for topics. They are read
//! at the start.
use super::decode::{Field, Side};
use crate::settings::rules::{Section, TopicRules};
use config::{Properties, policy::Refusal};
use schema::{MAX_SCHEMA_BYTES, ResolvedReference, protobuf::tree::File};
use std::{
    fs,
    io::Read,
    path::{Path, PathBuf},
    sync::Arc,
};

pub(crate) const PREFIX: &str = "mainstem.console.protobuf.";
const KEY: &str = "key.message";
const VALUE: &str = "value.message";

#[derive(Clone, Debug)]
pub(crate) struct MessageType {
    file: Arc<File>,
    pub(crate) name: String,
}

/// The types of keys and values, by [`Side`].
pub(crate) type MessageTypes = [Option<MessageType>; 2];

pub(crate) fn rules(settings: &Properties) -> Result<TopicRules<MessageTypes>, Refusal> {
    TopicRules::read(
        settings,
        PREFIX,
        &["file", "import.path", KEY, VALUE],
        read_rule,
    )
}

/// For each side, the first rule that has a type counts.
pub(crate) fn types_of(rules: &TopicRules<MessageTypes>, topic: &str) -> MessageTypes {
    [Side::Key, Side::Value].map(|side| {
        rules
            .of_any(&[topic])
            .find_map(|types| types[side as usize].clone())
    })
}

/// For each side, the last topic that has a type counts.
pub(super) fn types_of_last(rules: &TopicRules<MessageTypes>, topics: &[&str]) -> MessageTypes {
    [Side::Key, Side::Value].map(|side| {
        topics
            .iter()
            .rev()
            .find_map(|topic| types_of(rules, topic)[side as usize].take())
    })
}

impl MessageType {
    pub(super) fn decode(&self, bytes: &[u8]) -> Field<'static> {
        let mut text = String::new();
        match self.file.message_to_json(&self.name, bytes, &mut text) {
            Ok(()) => Field {
                is_json: true,
                ..Field::new("protobuf", text, bytes)
            },
            Err(error) => Field {
                problem: Some(format!("these bytes are no `{}`: {error}", self.name)),
                ..Field::hex(bytes)
            },
        }
    }

    pub(super) fn encode(&self, json: &str) -> Result<Vec<u8>, schema::Error> {
        self.file.message_from_json(&self.name, json)
    }
}

fn read_rule(section: &Section) -> Result<MessageTypes, Refusal> {
    let path = Path::new(
        section
            .get("file")
            .ok_or_else(|| section.refuse("file", "name a `.proto` file"))?,
    );
    let mut folders: Vec<_> = section
        .list("import.path")
        .into_iter()
        .map(PathBuf::from)
        .collect();

    // Imports are relative to the root of a tree of files, which is somewhere above each of them.
    folders.extend(path.ancestors().skip(1).map(Path::to_owned));
    let mut imports = Imports {
        folders,
        seen: Vec::new(),
        references: Vec::new(),
    };
    let file = imports
        .read(path)
        .and_then(|text| File::parse(&text, &imports.references).map_err(|it| it.to_string()));
    let file = Arc::new(file.map_err(|reason| section.refuse("file", &reason))?);
    let message = |key: &str, default: Option<&str>| -> Result<_, Refusal> {
        let Some(name) = section.get(key).or(default) else {
            return Ok(None);
        };
        file.check_message(name)
            .map_err(|error| section.refuse(key, &error.to_string()))?;
        Ok(Some(MessageType {
            file: Arc::clone(&file),
            name: name.to_owned(),
        }))
    };

    let first = section
        .get(KEY)
        .is_none()
        .then(|| file.name().unwrap_or_default());
    Ok([message(KEY, None)?, message(VALUE, first)?])
}

struct Imports {
    folders: Vec<PathBuf>,
    seen: Vec<String>,
    /// Each is behind those that it imports.
    references: Vec<ResolvedReference>,
}

impl Imports {
    /// Returns the text of a file, and adds what it imports.
    fn read(&mut self, path: &Path) -> Result<String, String> {
        let text = fs::File::open(path)
            .and_then(|file| base::text::read(file.take(MAX_SCHEMA_BYTES as u64 + 1)));
        let text = text.map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        for name in File::imports(&text).map_err(|error| format!("{}: {error}", path.display()))? {
            if self.seen.contains(&name) {
                continue;
            }
            self.seen.push(name.clone());

            let found = self
                .folders
                .iter()
                .map(|folder| folder.join(&name))
                .find(|it| it.is_file());
            let missing = || {
                format!(
                    "{} imports {name}; add the folder that has it to `import.path`",
                    path.display()
                )
            };
            let text = self.read(&found.ok_or_else(missing)?)?;
            self.references.push(ResolvedReference { name, text });
        }
        Ok(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_and_a_value_take_their_types_from_different_topics() {
        let file =
            Arc::new(File::parse("syntax = \"proto3\"; message A {} message B {}", &[]).unwrap());
        let message = |name: &str| {
            Some(MessageType {
                file: Arc::clone(&file),
                name: name.to_owned(),
            })
        };
        let mut rules = rules(&Properties::default()).unwrap();
        rules.add(&["orders"], [message("A"), message("A")]);
        rules.add(&["dlq"], [None, message("B")]);
        assert_eq!(
            types_of_last(&rules, &["orders", "dlq"]).map(|it| it.unwrap().name),
            ["A", "B"]
        );
    }
}
