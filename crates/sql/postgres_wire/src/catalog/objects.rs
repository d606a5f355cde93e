//! Translates between the names and the OIDs of objects, for `regclass` and similar types.
use super::{Context, INDEX, namespace_oid, system_relations};
use crate::{
    Relation,
    command::Tokens,
    error::{codes, missing},
};
use query::{Error, Result, SqlState, Type, Value, quote_identifier};

pub(super) const ROUTINE_SUFFIXES: [(u32, &str); 4] =
    [(0, "in"), (1, "out"), (2, "recv"), (3, "send")];

/// Returns the OID and the name of a type's function for input or output. Drivers choose their
/// codecs by these names.
pub(super) fn routine(kind: Type, (number, suffix): (u32, &str)) -> (u32, String) {
    let (oid, prefix) = match kind {
        Type::Array(_) => (1, "array_".to_owned()),
        Type::Numeric
        | Type::Date
        | Type::Time
        | Type::Timestamp
        | Type::TimestampTz
        | Type::Interval
        | Type::Json
        | Type::Jsonb
        | Type::Uuid
        | Type::NodeTree
        | Type::Record
        | Type::Void => (kind.oid(), kind.name() + "_"),
        _ => (kind.oid(), kind.name()),
    };
    (oid * 4 + number, prefix + suffix)
}

pub(super) fn routines() -> Vec<(u32, String)> {
    let types = Type::all()
        .filter(|kind| !matches!(kind, Type::Array(_)))
        .chain(Type::Text.array());
    types
        .flat_map(|kind| ROUTINE_SUFFIXES.map(|suffix| routine(kind, suffix)))
        .collect()
}

impl Context {
    pub(super) fn object(&self, kind: Type, key: &Value) -> Result<Value> {
        let oid = self.oid(kind, key)?;
        let name = match kind {
            _ if oid == 0 => Some("-".to_owned()),
            Type::RegType => Type::from_oid(oid).map(|kind| kind.to_string()),
            Type::RegClass => self.class_name(oid)?,
            _ => self
                .listed(kind)
                .iter()
                .find(|(known, _)| *known == oid)
                .map(|(_, name)| quote_identifier(name)),
        };
        Ok(Value::object(oid, &name.unwrap_or_else(|| oid.to_string())))
    }

    fn class_name(&self, oid: u32) -> Result<Option<String>> {
        let found = match self.class(oid)? {
            Some(relation) if relation.table.oid == oid => {
                Some((relation, relation.table.name.clone()))
            }
            Some(relation) => Some((relation, relation.key_name())),
            None => self
                .index_with_oid(oid)?
                .map(|(relation, index)| (relation, index.name)),
        };
        Ok(
            found
                .map(|(relation, name)| relation.name_in_schema(&name, !self.is_visible(relation))),
        )
    }

    /// Returns the OID that a number or a name stands for.
    pub(super) fn oid(&self, kind: Type, key: &Value) -> Result<u32> {
        match (key, key.as_str()) {
            (Value::Object(oid, _), _) => Ok(*oid),
            (Value::Int(oid), _) => Ok(*oid as u32),
            (_, "-") => Ok(0),
            (_, text) => text.parse().or_else(|_| self.look_up(kind, text)),
        }
    }

    fn look_up(&self, kind: Type, text: &str) -> Result<u32> {
        if kind == Type::RegType {
            return query::parse_type(text).map(|(kind, _)| kind.oid());
        }
        let mut tokens = Tokens::new(text);
        let mut names = tokens.names(".").unwrap_or_default();
        let name = names.pop().filter(|_| tokens.is_at_end());
        let name = name.ok_or_else(|| {
            Error::new(codes::INVALID_NAME, format!("invalid name syntax: {text}"))
        })?;
        let (code, noun) = match kind {
            Type::RegClass => {
                let found = self.class_named(names.pop().as_deref(), &name)?;
                return found.ok_or_else(|| missing(SqlState::UNDEFINED_TABLE, "relation", text));
            }
            Type::RegNamespace => (SqlState::INVALID_SCHEMA_NAME, "schema"),
            Type::RegRole => (SqlState::UNDEFINED_OBJECT, "role"),
            _ => (SqlState::UNDEFINED_FUNCTION, "function"),
        };
        self.listed(kind)
            .iter()
            .find(|(_, known)| *known == name)
            .map(|(oid, _)| *oid)
            .ok_or_else(|| missing(code, noun, &name))
    }

    fn listed(&self, kind: Type) -> Vec<(u32, String)> {
        match kind {
            Type::RegNamespace => self
                .schemas()
                .into_iter()
                .map(|name| (namespace_oid(name), name.to_owned()))
                .collect(),
            Type::RegRole => self.roles().clone().into_iter().collect(),
            _ => routines(),
        }
    }

    fn class_named(&self, schema: Option<&str>, name: &str) -> Result<Option<u32>> {
        let find = |schema: &str, name: &str| -> Result<_> {
            Ok(self
                .all_relations()?
                .find(|it| it.table.name == name && it.table.schema == schema))
        };
        for schema in schema.map_or_else(|| self.search_path(true), |schema| vec![schema]) {
            if let Some(relation) = find(schema, name)? {
                return Ok(Some(relation.table.oid));
            }
            if let Some(table) = name.strip_suffix("_pkey")
                && let Some(relation) = find(schema, table)?.filter(|it| it.has_key())
            {
                return Ok(Some(relation.table.oid + INDEX));
            }
            if let Some(oid) = self.index_named(schema, name)? {
                return Ok(Some(oid));
            }
        }
        Ok(None)
    }

    /// Returns the relation that has this OID, or whose index has it.
    pub(super) fn class(&self, oid: u32) -> Result<Option<&Relation>> {
        Ok(self
            .public_relation(oid)?
            .into_iter()
            .chain(system_relations())
            .find(|it| it.table.oid == oid || (it.table.oid + INDEX == oid && it.has_key())))
    }

    /// Returns the result of `pg_table_is_visible`.
    pub(super) fn is_class_visible(&self, oid: u32) -> Result<Option<bool>> {
        let relation = match self.class(oid)? {
            Some(relation) => Some(relation),
            None => self.index_with_oid(oid)?.map(|(relation, _)| relation),
        };
        Ok(relation.map(|it| self.is_visible(it)))
    }

    /// Whether `pg_get_indexdef` names the schema. Its pretty form omits one in the search path.
    pub(super) fn qualifies(&self, relation: &Relation, options: &[Value]) -> bool {
        !(matches!(options, [_, Value::Bool(true)]) && self.is_visible(relation))
    }

    pub(super) fn is_visible(&self, relation: &Relation) -> bool {
        self.search_path(true)
            .iter()
            .any(|schema| *schema == relation.table.schema)
    }
}
