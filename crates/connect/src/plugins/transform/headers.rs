//! DropHeaders, InsertHeader, and HeaderFrom, which turns fields into headers.

use super::{
    Part, PerSchema, REPLACE_NULL, is, names, replace_null, replace_with_default, take_map,
    take_struct,
};
use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Importance, Key, Type},
    connector::Transformation,
    convert::literal,
    payload::Parts,
    record::{Header, Record},
};
use schema::data::{Data, Schema, Text, Value};
use std::{mem, sync::Arc};

pub(super) fn drop_definition() -> ConfigDef {
    let headers = Key::new("headers", Type::List)
        .non_empty()
        .importance(Importance::High);
    ConfigDef::new().define(headers.doc("Names of the headers to remove."))
}

pub(super) struct DropHeaders(Vec<Text>);

impl DropHeaders {
    pub(super) fn new(config: &Config) -> Result<Self> {
        Ok(Self(names(config, "headers")))
    }
}

impl Transformation for DropHeaders {
    fn looks_at(&self) -> Parts {
        Parts::NONE
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        record
            .headers
            .retain(|header| !self.0.contains(&header.key));
        Ok(Some(record))
    }
}

pub(super) fn insert_definition() -> ConfigDef {
    let key = |name| Key::new(name, Type::String).importance(Importance::High);
    ConfigDef::new().define(key("header").doc("Name of the header.")).define(key("value.literal").doc(
        "Value of the header in all records. Numbers, `true`, `false`, dates, lists and maps are \
         recognized; everything else is a string.",
    ))
}

pub(super) struct InsertHeader(Header);

impl InsertHeader {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let value = literal::parse(config.string("value.literal"));
        Ok(Self(Header {
            key: config.string("header").into(),
            value,
        }))
    }
}

impl Transformation for InsertHeader {
    fn looks_at(&self) -> Parts {
        Parts::NONE
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        record.headers.push(self.0.clone());
        Ok(Some(record))
    }
}

pub(super) fn from_definition() -> ConfigDef {
    let list = |name| {
        Key::new(name, Type::List)
            .non_empty()
            .importance(Importance::High)
    };
    ConfigDef::of(vec![
        list("fields").doc("Names of the fields that become headers."),
        list("headers").doc("Names of the headers, in the order of the fields."),
        Key::new("operation", Type::String)
            .one_of(&["move", "copy"])
            .importance(Importance::High)
            .doc("`move` removes the fields from the key or value, `copy` leaves them there."),
        replace_null(),
    ])
}

pub(super) struct HeaderFrom {
    part: Part,
    /// Names of the fields and their headers.
    names: Vec<(Text, Text)>,
    moves: bool,
    defaults: bool,
    /// The schema without the fields, if they are moved.
    schemas: PerSchema<Arc<Schema>>,
}

impl HeaderFrom {
    pub(super) fn new(config: &Config, part: Part) -> Result<Self> {
        let fields = config.list("fields");
        let headers = config.list("headers");
        if fields.len() != headers.len() {
            return Err(Error::new(
                "'fields' config must have the same number of elements as 'headers' config.",
            ));
        }

        Ok(Self {
            part,
            names: fields
                .iter()
                .zip(headers)
                .map(|(field, header)| (field.into(), header.into()))
                .collect(),
            moves: config.string("operation") == "move",
            defaults: config.boolean(REPLACE_NULL),
            schemas: PerSchema::default(),
        })
    }

    fn purpose(&self) -> &'static str {
        if self.moves {
            "header move"
        } else {
            "header copy"
        }
    }
}

impl Transformation for HeaderFrom {
    fn looks_at(&self) -> Parts {
        self.part.alone()
    }

    fn named_fields(&self) -> Vec<(&'static str, &str)> {
        self.names
            .iter()
            .map(|(field, _)| ("fields", field.as_str()))
            .collect()
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let mut headers = mem::take(&mut record.headers);
        let data = self.part.of(&mut record);
        match data.schema.clone() {
            // A tombstone has no fields. Kafka's class fails at it.
            _ if data.value.is_null() => {
                let header = |(_, header): &(_, Text)| Header {
                    key: header.clone(),
                    value: Data::null(),
                };
                headers.extend(self.names.iter().map(header));
            }
            None => self.read_map(data, &mut headers)?,
            Some(schema) => self.read_struct(data, &schema, &mut headers)?,
        }

        record.headers = headers;
        Ok(Some(record))
    }
}

impl HeaderFrom {
    fn read_map(&self, data: &mut Data, headers: &mut Vec<Header>) -> Result<()> {
        let mut entries = take_map(data, self.purpose())?;
        for (field, header) in &self.names {
            let value = entries
                .iter()
                .find(|(name, _)| is(name, field))
                .map(|(_, value)| value.clone());
            headers.push(Header {
                key: header.clone(),
                value: Data::schemaless(value.unwrap_or_default()),
            });
        }

        if self.moves {
            entries.retain(|(name, _)| !self.names.iter().any(|(field, _)| is(name, field)));
        }
        data.value = Value::Map(entries.into());
        Ok(())
    }

    fn read_struct(
        &mut self,
        data: &mut Data,
        schema: &Arc<Schema>,
        headers: &mut Vec<Header>,
    ) -> Result<()> {
        let mut values = take_struct(
            data,
            schema.fields(),
            self.moves && self.defaults,
            self.purpose(),
        )?;

        for (name, header) in &self.names {
            let field = schema
                .field(name)
                .ok_or_else(|| Error::new(format!("Field does not exist: {name}")))?;
            let mut value = values[field.index].clone();
            if self.defaults {
                replace_with_default(field, &mut value);
            }
            headers.push(Header {
                key: header.clone(),
                value: Data {
                    schema: Some(field.schema.clone()),
                    value,
                },
            });
        }

        if self.moves {
            let stays = |name: &Text| !self.names.iter().any(|(field, _)| field == name);
            let fields = || schema.fields().into_iter().flatten();
            let updated = self.schemas.get(schema, || {
                let kept = Schema::structure().fields(fields().filter(|field| stays(&field.name)));
                Ok(kept.build_like(schema)?.into())
            })?;
            data.schema = Some(Arc::clone(updated));
            let mut kept = fields().map(|field| stays(&field.name));
            values.retain(|_| kept.next().unwrap_or(true));
        }

        data.value = Value::Struct(values.into());
        Ok(())
    }
}
