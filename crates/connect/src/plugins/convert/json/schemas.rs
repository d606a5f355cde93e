//! Schemas as JSON: `{"type": "struct", "fields": [...], "optional": false}`.

use super::{
    Defaults, decode,
    reader::Reader,
    write::{Encoder, Writer},
};
use crate::{Error, Result};
use bytes::Bytes;
use schema::{
    data::{Kind, Schema, Text},
    json::{Dialect, Token},
};
use std::{
    borrow::Cow,
    collections::HashMap,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// Caches the text of schemas, and the schemas of texts. When one side is full it is emptied.
pub(super) struct SchemaCache {
    capacity: usize,
    by_text: Mutex<HashMap<Vec<u8>, Option<Arc<Schema>>>>,
    /// The object that was read last, which the next record most likely has too.
    last: Mutex<Option<(Vec<u8>, Arc<Schema>)>>,
    /// By the address of the schema, which stays its own as long as the schema is here.
    by_schema: Mutex<HashMap<usize, (Arc<Schema>, Bytes)>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl SchemaCache {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            by_text: Mutex::default(),
            last: Mutex::default(),
            by_schema: Mutex::default(),
        }
    }

    /// Reads the schema that comes next, and passes over it.
    pub(super) fn read_next(
        &self,
        reader: &mut Reader<'_>,
        defaults: Defaults,
    ) -> Result<Option<Arc<Schema>>> {
        let buffer = reader.buffer();
        let start = reader.position();

        // An object ends with its brace, so the same bytes are the same value whatever follows.
        if let Some((text, schema)) = lock(&self.last)
            .as_ref()
            .filter(|(text, _)| buffer[start..].starts_with(text))
        {
            *reader = reader.at(start + text.len());
            return Ok(Some(Arc::clone(schema)));
        }

        let schema = self.read(buffer, reader.skip()?, defaults)?;
        let text = &buffer[start..reader.position()];
        if let Some(schema) = schema.as_ref().filter(|_| text.ends_with(b"}")) {
            *lock(&self.last) = Some((text.to_vec(), Arc::clone(schema)));
        }
        Ok(schema)
    }

    /// Reads the schema in `range`. The schema `null` is `None`.
    pub(super) fn read(
        &self,
        buffer: &Arc<Bytes>,
        range: Range<usize>,
        defaults: Defaults,
    ) -> Result<Option<Arc<Schema>>> {
        let text = &buffer[range];
        if let Some(known) = lock(&self.by_text).get(text) {
            return Ok(known.clone());
        }
        // A copy, so that names and defaults do not keep the whole record in memory.
        let copy = Arc::new(Bytes::copy_from_slice(text));
        let schema = read(&Reader::new(&copy), defaults)?.map(Arc::new);
        insert_bounded(
            &mut lock(&self.by_text),
            self.capacity,
            text.to_vec(),
            schema.clone(),
        );
        Ok(schema)
    }

    /// Returns the JSON text of a schema.
    pub(super) fn write(&self, schema: &Arc<Schema>, encoder: &Encoder) -> Result<Bytes> {
        let address = Arc::as_ptr(schema).addr();
        if let Some((_, known)) = lock(&self.by_schema).get(&address) {
            return Ok(known.clone());
        }

        let mut json = Vec::new();
        write(
            &mut Writer::new(&mut json, &Dialect::CONNECT),
            schema,
            None,
            encoder,
        )?;

        let json = Bytes::from(json);
        insert_bounded(
            &mut lock(&self.by_schema),
            self.capacity,
            address,
            (Arc::clone(schema), json.clone()),
        );
        Ok(json)
    }
}

fn insert_bounded<K: Eq + std::hash::Hash, V>(
    known: &mut HashMap<K, V>,
    capacity: usize,
    key: K,
    value: V,
) {
    if known.len() >= capacity {
        known.clear();
    }
    if capacity > 0 {
        known.insert(key, value);
    }
}

fn write(
    out: &mut Writer<'_>,
    schema: &Schema,
    field: Option<&str>,
    encoder: &Encoder,
) -> Result<()> {
    let member = |out: &mut Writer<'_>, name: &str| {
        out.raw(",");
        out.key(name);
    };
    out.raw("{\"type\":");
    match schema.kind() {
        Kind::Float32 => out.string("float"),
        Kind::Float64 => out.string("double"),
        kind => out.string(&kind.name().to_ascii_lowercase()),
    }

    match schema.kind() {
        Kind::Array(items) => {
            member(out, "items");
            write(out, items, None, encoder)?;
        }
        Kind::Map(keys, values) => {
            member(out, "keys");
            write(out, keys, None, encoder)?;
            member(out, "values");
            write(out, values, None, encoder)?;
        }
        Kind::Struct(fields) => {
            member(out, "fields");
            out.array(fields, |out, field| {
                write(out, &field.schema, Some(&field.name), encoder)
            })?;
        }
        _ => {}
    }

    member(out, "optional");
    out.scalar(&schema.is_optional().into());
    if let Some(name) = schema.name() {
        member(out, "name");
        out.string(name);
    }

    if let Some(version) = schema.version() {
        member(out, "version");
        out.scalar(&version.into());
    }

    if let Some(doc) = schema.doc() {
        member(out, "doc");
        out.string(doc);
    }

    if !schema.parameters().is_empty() {
        member(out, "parameters");
        out.object(schema.parameters(), |out, (name, value)| -> Result<()> {
            out.key(name);
            out.string(value);
            Ok(())
        })?;
    }

    if let Some(default) = schema.default() {
        member(out, "default");
        encoder.write(out, Some(schema), default)?;
    }

    if let Some(field) = field {
        member(out, "field");
        out.string(field);
    }

    out.raw("}");
    Ok(())
}

/// The members of a schema that is read, and where their values are.
struct Members<'a> {
    reader: &'a Reader<'a>,
    positions: Vec<(Cow<'a, str>, usize)>,
}

impl Members<'_> {
    fn reader(&self, name: &str) -> Option<Reader<'_>> {
        let (_, position) = self.positions.iter().rfind(|(known, _)| known == name)?;
        Some(self.reader.at(*position))
    }

    fn token(&self, name: &str) -> Option<Token<'_>> {
        self.reader(name)?.token().ok()
    }

    fn text(&self, name: &str) -> Option<Text> {
        match self.token(name)? {
            Token::String(text) => Some(self.reader.share(text)),
            _ => None,
        }
    }

    /// The schema in this member. `missing` is the error if there is none.
    fn schema(&self, name: &str, missing: &str, defaults: Defaults) -> Result<Schema> {
        let schema = self
            .reader(name)
            .map(|reader| read(&reader, defaults))
            .transpose()?
            .flatten();
        schema.ok_or_else(|| Error::new(missing))
    }
}

fn read(reader: &Reader<'_>, defaults: Defaults) -> Result<Option<Schema>> {
    let no_type = || Error::new("Schema must contain 'type' field");
    let mut inside = reader.at(reader.position());
    match inside.token()? {
        Token::Object => {}
        Token::Null => return Ok(None),
        _ => return Err(no_type()),
    }

    let mut members = Members {
        reader,
        positions: Vec::new(),
    };
    let mut first = true;
    while let Some(name) = inside.key(&mut first)? {
        members.positions.push((name, inside.skip()?.start));
    }

    let schema = match members.text("type").ok_or_else(no_type)?.as_str() {
        "boolean" => Schema::boolean(),
        "int8" => Schema::int8(),
        "int16" => Schema::int16(),
        "int32" => Schema::int32(),
        "int64" => Schema::int64(),
        "float" => Schema::float32(),
        "double" => Schema::float64(),
        "bytes" => Schema::bytes(),
        "string" => Schema::string(),
        "array" => Schema::array(members.schema(
            "items",
            "Array schema did not specify the element type",
            defaults,
        )?),
        "map" => Schema::map(
            members.schema("keys", "Map schema did not specify the key type", defaults)?,
            members.schema(
                "values",
                "Map schema did not specify the value type",
                defaults,
            )?,
        ),
        "struct" => read_struct(&members, defaults)?,
        other => return Err(Error::new(format!("Unknown schema type: {other}"))),
    };
    with_details(schema, &members, defaults).map(Some)
}

fn read_struct(members: &Members<'_>, defaults: Defaults) -> Result<Schema> {
    let no_fields = || Error::new("Struct schema's \"fields\" argument is not an array.");
    let mut list = members.reader("fields").ok_or_else(no_fields)?;
    let Token::Array = list.token()? else {
        return Err(no_fields());
    };

    let mut all = Schema::structure();
    let mut first = true;
    while list.element(&mut first)? {
        let position = list.skip()?.start;
        let mut field = list.at(position);
        let mut name = None;
        if let Token::Object = field.token()? {
            let mut first = true;
            while let Some(key) = field.key(&mut first)? {
                match field.at(field.position()).token()? {
                    Token::String(text) if key == "field" => name = Some(text),
                    _ => {}
                }
                field.skip()?;
            }
        }

        let name =
            name.ok_or_else(|| Error::new("Struct schema's field name not specified properly"))?;
        let schema = read(&list.at(position), defaults)?;
        all = all.field(
            name,
            schema.ok_or_else(|| Error::new("Schema must contain 'type' field"))?,
        );
    }
    Ok(all.build()?)
}

fn with_details(mut schema: Schema, members: &Members<'_>, defaults: Defaults) -> Result<Schema> {
    schema = schema.with_optional(members.token("optional") == Some(Token::Boolean(true)));
    if let Some(Token::Number(version)) = members.token("version") {
        schema = schema.with_version(version.parse::<i32>().ok());
    }
    if let Some(doc) = members.text("doc") {
        schema = schema.with_doc(doc);
    }

    if let Some(mut parameters) = members.reader("parameters")
        && let Token::Object = parameters.token()?
    {
        let mut first = true;
        while let Some(name) = parameters.key(&mut first)? {
            let Token::String(value) = parameters.token()? else {
                return Err(Error::new("Schema parameters must have string values."));
            };
            schema = schema.with_parameter(name, value);
        }
    }

    if let Some(name) = members.text("name") {
        schema = schema.with_name(name);
    }
    if let Some(mut default) = members.reader("default") {
        let value = decode(&mut default, Some(&schema), defaults)?;
        schema = schema.with_default(value)?;
    }
    Ok(schema)
}
