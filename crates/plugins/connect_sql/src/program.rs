//! Compiles the rules for the schemas of a record, and runs them.
use crate::{
    rules::{Clause, HEADERS, KEY, Rules, Target, VALUE, invalid, pseudocolumn},
    schemas,
};
use connect_api::{Error, Result, record::Record};
use ksql_plan::{
    eval::{Program, Scope, Scratch, compile, conform},
    text::{Expression, Field, SqlType},
};
use schema::data::{Data, Schema, Value};
use std::{borrow::Cow, sync::Arc};

/// The way from a pseudocolumn to a field in it.
#[derive(Clone)]
pub(crate) struct Path {
    root: &'static str,
    /// The name of each field, and its index if it is in a struct.
    steps: Vec<(String, Option<usize>)>,
    /// `None` in data without a schema.
    schema: Option<Arc<Schema>>,
}

impl Path {
    /// Returns `None` if the expression computes something, or names a field that the schema lacks.
    fn of(expression: &Expression, record: &Record) -> Option<Self> {
        match expression {
            Expression::Field { base, name, .. } => Self::of(base, record)?.field(name),
            Expression::Column { name, .. } => match pseudocolumn(name) {
                Some(root) => Some(Self::root(root, record)),
                None => Self::root(VALUE, record).field(name),
            },
            _ => None,
        }
    }

    fn root(root: &'static str, record: &Record) -> Self {
        let fixed = |schema: Schema| Some(Arc::new(schema.optional()));
        let schema = match root {
            KEY => record.key.schema.clone(),
            VALUE => record.value.schema.clone(),
            HEADERS => fixed(Schema::map(Schema::string(), Schema::string().optional())),
            "ROWTOPIC" => fixed(Schema::string()),
            "ROWPARTITION" => fixed(Schema::int32()),
            _ => fixed(Schema::int64()),
        };
        Self {
            root,
            steps: Vec::new(),
            schema,
        }
    }

    fn field(mut self, name: &str) -> Option<Self> {
        let mut index = None;
        if let Some(parent) = self.schema.take() {
            let field = parent.field(name)?;
            let can_be_absent =
                parent.is_optional() && (self.root != VALUE || !self.steps.is_empty());
            let schema = Schema::clone(&field.schema);
            (index, self.schema) = (
                Some(field.index),
                Some(Arc::new(if can_be_absent {
                    schema.optional()
                } else {
                    schema
                })),
            );
        }

        self.steps.push((name.to_owned(), index));
        Some(self)
    }

    fn read<'a>(&self, record: &'a Record) -> Result<Cow<'a, Value>> {
        let mut value = match self.root {
            KEY => &record.key.value,
            VALUE => &record.value.value,
            other => return Ok(Cow::Owned(metadata(other, record))),
        };
        for (name, index) in &self.steps {
            let found = match (value, index) {
                (Value::Struct(fields), Some(index)) => fields.get(*index),
                (Value::Map(_) | Value::Null, _) => value.entry(name),
                _ => {
                    return Err(Error::new(format!(
                        "cannot read the field {name} of something that is no object"
                    )));
                }
            };
            value = found.unwrap_or(&Value::Null);
        }
        Ok(Cow::Borrowed(value))
    }
}

fn metadata(pseudocolumn: &str, record: &Record) -> Value {
    let text = |data: &Data| match data.value.as_bytes() {
        _ if matches!(data.value, Value::Null | Value::String(_)) => data.value.clone(),
        Some(bytes) => Value::from(&*String::from_utf8_lossy(bytes)),
        None => data.to_string().into(),
    };
    match pseudocolumn {
        HEADERS => Value::unique_map(
            record
                .headers
                .iter()
                .map(|it| (Value::String(it.key.clone()), text(&it.value)))
                .collect(),
        ),
        "ROWTOPIC" => Value::from(&*record.topic),
        "ROWPARTITION" => record.partition.map_or(Value::Null, Value::Int32),
        "ROWOFFSET" => record.offset.map_or(Value::Null, Value::Int64),
        _ => record.timestamp.map_or(Value::Null, Value::Int64),
    }
}

/// An expression with the inputs that it reads. An input without a path is declared, and not in the
/// schema.
pub(crate) struct Computation {
    setting: &'static str,
    columns: Vec<Field>,
    paths: Vec<Option<Path>>,
    program: Program,
    kind: SqlType,
}

impl Computation {
    pub(crate) fn new(
        Clause {
            setting,
            expression,
        }: &Clause,
        rules: &Rules,
        record: &Record,
    ) -> Result<Self> {
        let mut columns = Vec::<Field>::new();
        let mut paths = Vec::new();
        for name in expression.column_names() {
            let path = Path::of(&Expression::column(name), record);
            let kind = path
                .as_ref()
                .and_then(|path| path.schema.as_deref())
                .map(schemas::sql_type);
            let kind = kind.or_else(|| Some(rules.declared(name)?.kind.clone()));
            let kind = kind.or_else(|| pseudocolumn(name).map(|_| SqlType::String));

            if let Some(kind) = kind.filter(|_| columns.iter().all(|known| known.name != name)) {
                // A value of another kind is a sign of the wrong converter, and no record with
                // absent fields.
                if path.is_none()
                    && record
                        .value
                        .schema
                        .as_ref()
                        .is_some_and(|it| it.fields().is_none())
                {
                    return Err(Error::new(format!(
                        "`{setting}` reads the field {name}, but the value is no struct"
                    )));
                }

                columns.push(Field {
                    name: name.to_owned(),
                    kind,
                });
                paths.push(path);
            }
        }

        let hint = known_fields(record);
        let scope = Scope::new(&columns, &rules.functions).with_unknown_column_hint(&hint);
        let program = compile(expression, &scope).map_err(invalid(setting))?;

        Ok(Self {
            setting,
            columns,
            paths,
            kind: program.kind.clone().unwrap_or(SqlType::String),
            program,
        })
    }

    /// Compiles a clause that must have a type.
    pub(crate) fn typed(
        clause: &Clause,
        kind: &SqlType,
        rules: &Rules,
        record: &Record,
    ) -> Result<Self> {
        match Self::new(clause, rules, record)? {
            fitting if fitting.kind == *kind => Ok(fitting),
            other => Err(Error::new(format!(
                "`{}` must be a {kind}, but is of type {}",
                clause.setting, other.kind
            ))),
        }
    }

    pub(crate) fn run(&self, record: &Record, scratch: &mut Scratch) -> Result<Value> {
        let setting = self.setting;
        let mut row = Vec::with_capacity(self.paths.len());
        for (Field { name, kind }, path) in self.columns.iter().zip(&self.paths) {
            let value = path
                .as_ref()
                .map(|path| path.read(record))
                .transpose()?
                .unwrap_or_default();
            row.push(conform(&value, kind).map_err(|error| {
                Error::new(format!(
                    "`{setting}` cannot read {name}: {error}; see `columns`"
                ))
            })?);
        }

        self.program.run(&row, scratch).map_err(|cause| {
            let error = Error::new(format!("`{setting}` has failed"));
            if cause.is_fatal() {
                error.unrelated_to_record()
            } else {
                error
            }
            .because(cause)
        })
    }
}

fn known_fields(record: &Record) -> String {
    match record.value.schema.as_ref().map(|schema| schema.fields()) {
        Some(Some(fields)) => format!(
            "The value has: {}.",
            fields
                .iter()
                .map(|it| it.name.as_str())
                .collect::<Vec<_>>()
                .join(", ")
        ),
        Some(None) => format!("The value has no fields; it is {VALUE}."),
        None => {
            "The value has no schema, so declare the field and its type in `columns`.".to_owned()
        }
    }
}

pub(crate) enum Output {
    Copy(Path),
    Computed(Computation),
}

impl Output {
    fn new(clause: &Clause, rules: &Rules, record: &Record) -> Result<Self> {
        let is_copy = |path: &Path| match (&path.schema, &record.value.schema) {
            (Some(schema), None) => schema.kind().is_primitive() && schema.logical().is_none(),
            (None, None) => clause.expression.as_clock().is_none(),
            (schema, Some(_)) => schema.is_some(),
        };
        match Path::of(&clause.expression, record).filter(is_copy) {
            Some(path) => Ok(Self::Copy(path)),
            None => Computation::new(clause, rules, record).map(Self::Computed),
        }
    }

    fn schema(&self) -> Result<Arc<Schema>> {
        match self {
            Self::Copy(path) => path
                .schema
                .clone()
                .ok_or_else(|| Error::new("a field has no schema")),
            Self::Computed(computation) => schemas::schema(&computation.kind).map(Arc::new),
        }
    }

    fn run(&self, record: &Record, scratch: &mut Scratch) -> Result<Value> {
        match self {
            Self::Copy(path) => path.read(record).map(Cow::into_owned),
            Self::Computed(it) if record.value.schema.is_some() => it.run(record, scratch),
            Self::Computed(it) => Ok(schemas::schemaless(it.run(record, scratch)?, &it.kind)),
        }
    }
}

/// Makes a new key or value. It has a schema if the record's value has one.
pub(crate) enum Projection {
    Whole(Option<Arc<Schema>>, Box<Output>),
    Struct(Arc<Schema>, Vec<Output>),
    /// An item without a name is a star.
    Object(Vec<(Option<Value>, Output)>),
}

impl Projection {
    pub(crate) fn new(
        items: &[(Clause, Target)],
        dropped: &[String],
        rules: &Rules,
        record: &Record,
    ) -> Result<Self> {
        let mut outputs = Vec::new();
        for (clause, target) in items {
            let output = Output::new(clause, rules, record)?;
            outputs.push(match target {
                Target::Whole => {
                    let schema = record
                        .value
                        .schema
                        .as_ref()
                        .map(|_| output.schema())
                        .transpose()?;
                    return Ok(Self::Whole(schema, Box::new(output)));
                }
                Target::Field(name) => (Some(Value::from(name.as_str())), output),
                Target::Star => (None, output),
            });
        }

        let Some(original) = &record.value.schema else {
            return Ok(Self::Object(outputs));
        };
        let mut fields = FieldList::new(dropped);
        for (name, output) in outputs {
            match (name, output) {
                (Some(name), output) => fields.add_named(name, output)?,
                (None, Output::Copy(path)) => {
                    let all = path
                        .schema
                        .as_ref()
                        .and_then(|schema| schema.fields())
                        .ok_or_else(no_fields)?;
                    let copy =
                        |name: &str| Some((name.into(), Output::Copy(path.clone().field(name)?)));
                    fields.add_star(all.iter().filter_map(|field| copy(&field.name)).collect())?;
                }
                (None, Output::Computed(_)) => return Err(no_fields()),
            }
        }

        let mut builder = Schema::structure();
        for (name, output) in &fields.entries {
            builder = builder.field(name.as_str().unwrap_or_default(), output.schema()?);
        }

        let is_value =
            items.iter().all(|(clause, _)| clause.setting != "key") && original.fields().is_some();
        let schema = if is_value {
            builder
                .build_like(original)?
                .with_optional(original.is_optional())
        } else {
            builder.build()?
        };
        Ok(Self::Struct(
            Arc::new(schema),
            fields
                .entries
                .into_iter()
                .map(|(_, output)| output)
                .collect(),
        ))
    }

    pub(crate) fn run(
        &self,
        record: &Record,
        dropped: &[String],
        scratch: &mut Scratch,
    ) -> Result<Data> {
        Ok(match self {
            Self::Whole(schema, output) => Data {
                schema: schema.clone(),
                value: output.run(record, scratch)?,
            },
            Self::Struct(schema, outputs) => {
                let values = outputs
                    .iter()
                    .map(|output| output.run(record, scratch))
                    .collect::<Result<_>>()?;
                Data::new(Arc::clone(schema), Value::Struct(values))
            }
            Self::Object(outputs) => {
                let mut fields = FieldList::new(dropped);
                for (name, output) in outputs {
                    match (name, output.run(record, scratch)?) {
                        (Some(name), value) => fields.add_named(name.clone(), value)?,
                        (None, Value::Map(entries)) => fields.add_star(entries.into_vec())?,
                        (None, Value::Null) => {}
                        (None, _) => return Err(no_fields()),
                    }
                }
                Data::schemaless(Value::Map(fields.entries.into()))
            }
        })
    }
}

fn no_fields() -> Error {
    Error::new("`*` and `drop` need a struct or an object of the record; check the converter")
}

/// The fields of a result. A named item replaces the field of a star, wherever it stands.
struct FieldList<'a, T> {
    entries: Vec<(Value, T)>,
    named: Vec<Value>,
    dropped: &'a [String],
}

impl<'a, T> FieldList<'a, T> {
    fn new(dropped: &'a [String]) -> Self {
        Self {
            entries: Vec::new(),
            named: Vec::new(),
            dropped,
        }
    }

    fn add_named(&mut self, name: Value, item: T) -> Result<()> {
        self.entries
            .iter()
            .try_for_each(|(known, _)| check_spelling(known, name.as_str()))?;
        self.named.push(name.clone());
        match self.entries.iter_mut().find(|(known, _)| *known == name) {
            Some((_, old)) => *old = item,
            None => self.entries.push((name, item)),
        }
        Ok(())
    }

    fn add_star(&mut self, fields: Vec<(Value, T)>) -> Result<()> {
        let earlier: std::collections::HashSet<Value> =
            self.entries.iter().map(|(name, _)| name.clone()).collect();
        for (name, item) in fields {
            let hidden = self
                .named
                .iter()
                .map(Value::as_str)
                .chain(self.dropped.iter().map(|it| Some(it.as_str())));
            if hidden.clone().any(|it| it == name.as_str()) {
                continue;
            }

            hidden
                .clone()
                .try_for_each(|it| check_spelling(&name, it))?;
            if earlier.contains(&name) {
                let name = name.as_str().unwrap_or_default();
                return Err(Error::new(format!(
                    "two stars have the field {name}; select it by its name before them"
                )));
            }
            self.entries.push((name, item));
        }
        Ok(())
    }
}

/// A field that was meant to be masked or dropped must not pass because of how its name is written.
fn check_spelling(field: &Value, written: Option<&str>) -> Result<()> {
    match field.as_str().zip(written) {
        Some((field, written)) if field != written && field.eq_ignore_ascii_case(written) => {
            Err(Error::new(format!(
                "the names {written} and {field} differ only in case; write {field}, or add it \
                 to `drop`"
            )))
        }
        _ => Ok(()),
    }
}
