//! The topic of positions: how far sources have come.
//!
//! A record's key is `["CONNECTOR",{PART OF THE SOURCE}]`. Kafka Connect finds positions by the
//! bytes of their key, and Java's maps have an order of their own. So a position is written under
//! the key under which it was found. A new key is written in the order in which a `HashMap` of Java
//! has the fields. Only where two fields share a place in that map does the order depend on the
//! connector's code, which nobody can know here.

use super::{BrokenRecord, TopicRecord, json};
use crate::{
    record::{Document, SourceOffset, SourcePartition},
    runtime::offsets::StoredOffsets,
};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, HashMap};

/// The content of the topic. It is kept as JSON, because a source can have a position for each of
/// very many files.
#[derive(Clone, Debug, Default)]
pub(crate) struct Offsets {
    /// By the connector, and by the JSON of the source partition.
    connectors: BTreeMap<String, HashMap<Box<str>, Position>>,
}

#[derive(Clone, Debug)]
struct Position {
    /// The key under which it was found, if a new one would be different.
    key: Option<Box<[u8]>>,
    offset: Box<str>,
}

impl Offsets {
    /// Returns the positions of a connector.
    #[cfg(test)]
    pub(crate) fn of(&self, connector: &str) -> crate::record::SourceOffsets {
        self.stored(connector)
            .parse()
            .expect("only objects are kept")
    }

    pub(crate) fn stored(&self, connector: &str) -> StoredOffsets {
        let positions = self.connectors.get(connector).into_iter().flatten();
        StoredOffsets(
            positions
                .map(|(partition, position)| (partition.clone(), position.offset.clone()))
                .collect(),
        )
    }

    /// Returns a copy with only what [`Offsets::write`] needs for this connector.
    pub(crate) fn keys_of(&self, connector: &str) -> Self {
        let positions = self.connectors.get(connector).into_iter().flatten();
        let unusual = positions.filter(|(_, position)| position.key.is_some());
        let unusual = unusual.map(|(partition, position)| (partition.clone(), position.clone()));
        Self {
            connectors: [(connector.to_owned(), unusual.collect())].into(),
        }
    }

    /// Returns the record that stores a position, or forgets it.
    pub(crate) fn write(
        &self,
        connector: &str,
        partition: &SourcePartition,
        offset: Option<&SourceOffset>,
    ) -> TopicRecord {
        let known = self
            .connectors
            .get(connector)
            .and_then(|it| it.get(&text(partition))?.key.as_deref());
        let key = known.map_or_else(|| key_of(connector, partition), <[u8]>::to_vec);
        TopicRecord {
            key,
            value: offset.map(|offset| in_javas_order(offset).to_string().into_bytes()),
        }
    }

    /// Takes the next record of the topic.
    pub(crate) fn read(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), BrokenRecord> {
        let broken = |reason: String| BrokenRecord {
            key: String::from_utf8_lossy(key).into_owned(),
            reason,
        };
        let form = "its key is not `[\"CONNECTOR\",{PART OF THE SOURCE}]`";
        let (connector, partition): (String, Document) =
            serde_json::from_slice(key).map_err(|_| broken(form.to_owned()))?;
        let key: Option<Box<[u8]>> = (key != key_of(&connector, &partition)).then(|| key.into());
        let partition = text(&partition);
        let positions = self.connectors.entry(connector).or_default();

        match json(value).map_err(broken)? {
            Some(offset @ Value::Object(_)) => {
                positions.insert(
                    partition,
                    Position {
                        key,
                        offset: offset.to_string().as_str().into(),
                    },
                );
            }
            Some(_) => return Err(broken("its value is no object".to_owned())),
            // Another order of the same fields is another key. Its end says nothing about this one.
            None if positions
                .get(&partition)
                .is_some_and(|known| known.key == key) =>
            {
                positions.remove(&partition);
            }
            None => {}
        }
        Ok(())
    }
}

/// Returns the same text for equal source partitions.
fn text(partition: &Document) -> Box<str> {
    let mut json = Value::from_iter(partition.clone());
    json.sort_all_objects();
    json.to_string().as_str().into()
}

fn key_of(connector: &str, partition: &Document) -> Vec<u8> {
    Value::from(vec![connector.into(), in_javas_order(partition)])
        .to_string()
        .into_bytes()
}

/// Returns the fields in the order in which a `java.util.HashMap` of default size has them.
fn in_javas_order(document: &Document) -> Value {
    let mut fields: Vec<_> = document.iter().collect();
    java::sort_in_hash_order(&mut fields, |(key, _)| key);
    Value::Object(
        fields
            .into_iter()
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect::<Map<_, _>>(),
    )
}
