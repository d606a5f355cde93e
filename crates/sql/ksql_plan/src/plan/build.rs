//! From a statement to its plan.
use super::{
    AddedColumns, CreateSourceCommand, DdlCommand, Plan, Reads, TransientPlan, TypeText, insert,
    query,
};
use crate::{
    catalogue::{
        Catalogue, Feature, Format, FormatInfo, Formats, Schema, SourceProperties, TimestampColumn,
        is_system_column,
    },
    functions::Functions,
    text::{
        Column, ColumnRole, CreateSource, Error, ParsedStatement, Position, Query, SourceKind,
        SqlType, Statement, quoted,
    },
};
use std::collections::BTreeMap;

type Result<T> = std::result::Result<T, Error>;

/// Settings of the server and of a session, by ksqlDB's names.
#[derive(Clone, Debug, Default)]
pub struct Settings(pub BTreeMap<String, String>);

impl Settings {
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0
            .get(name)
            .map(|value| value.trim())
            .filter(|value| !value.is_empty())
    }

    pub(super) fn is_off(&self, name: &str) -> bool {
        self.get(name)
            .is_some_and(|value| value.eq_ignore_ascii_case("false"))
    }

    /// Returns the default format of `part`, which is `key` or `value`, if one is set.
    pub fn format(&self, part: &str) -> Result<Option<FormatInfo>> {
        let name = self.get(if part == "key" {
            "ksql.persistence.default.format.key"
        } else {
            "ksql.persistence.default.format.value"
        });
        name.map(|name| Format::named(name).map(FormatInfo::plain))
            .transpose()
    }

    /// How a single value column is written, if neither the statement nor the format decides it.
    pub(super) fn wrapping(&self, format: Format, schema: &Schema) -> Option<Feature> {
        let wrap = self.get("ksql.persistence.wrap.single.values")?;
        let feature = crate::catalogue::feature(wrap.eq_ignore_ascii_case("true"));
        (schema.value().count() == 1 && format.wraps_and_unwraps()).then_some(feature)
    }
}

/// Plans statements against a catalogue.
#[derive(Clone, Copy, Debug)]
pub struct Planner<'a> {
    /// The streams, tables and types that statements can name.
    pub catalogue: &'a Catalogue,
    /// The functions that can be called.
    pub functions: &'a Functions,
    /// The settings of the server, overridden by those of the session.
    pub settings: &'a Settings,
}

impl Planner<'_> {
    /// The plan of a statement that changes the catalogue or starts a query. `None` for all others.
    ///
    /// `number` makes the query's id unique; ksqlDB takes the command's offset.
    pub fn plan(&self, parsed: &ParsedStatement, number: u64) -> Result<Option<Plan>> {
        let (ddl_command, query_plan) = match &parsed.statement {
            Statement::CreateSource(create) => {
                if create.if_not_exists && self.catalogue.source(&create.name).is_some() {
                    return Ok(None);
                }
                (Some(self.create_source(create)?), None)
            }
            Statement::CreateAs(create) => {
                if create.if_not_exists && self.catalogue.source(&create.name).is_some() {
                    return Ok(None);
                }
                let (command, query) = query::create_as(self, create, number)?;
                (Some(command), Some(query))
            }
            Statement::InsertInto {
                target,
                properties,
                query,
            } => {
                let at = crate::text::Location(parsed.at);
                (
                    None,
                    Some(query::insert_into(
                        self,
                        (target, at),
                        properties,
                        query,
                        number,
                    )?),
                )
            }
            Statement::InsertValues(insert) => {
                insert::check(self.catalogue, insert)?;
                return Ok(None);
            }
            Statement::DropSource {
                kind,
                if_exists,
                name,
                ..
            } => {
                let Some(command) = self.drop_source(*kind, *if_exists, name)? else {
                    return Ok(None);
                };
                (Some(command), None)
            }
            Statement::CreateType {
                if_not_exists,
                name,
                kind,
            } => {
                if *if_not_exists && self.catalogue.types().any(|(known, _)| known == name) {
                    return Ok(None);
                }
                let kind = TypeText(self.catalogue.resolved(kind)?);
                (
                    Some(DdlCommand::RegisterType {
                        type_name: name.clone(),
                        kind,
                    }),
                    None,
                )
            }
            Statement::DropType { if_exists, name } => {
                if *if_exists && self.catalogue.types().all(|(known, _)| known != name) {
                    return Ok(None);
                }
                (
                    Some(DdlCommand::DropType {
                        type_name: name.clone(),
                    }),
                    None,
                )
            }
            Statement::AlterSource { kind, name, added } => {
                (Some(self.alter(*kind, name, added)?), None)
            }
            _ => return Ok(None),
        };

        let mut plan = Plan {
            statement_text: parsed.statement.to_string(),
            ddl_command,
            query_plan,
        };
        if let Some(command) = &plan.ddl_command {
            self.catalogue.clone().apply(command)?;
        }

        self.check_replacement(&plan)?;
        if let Some(query) = &mut plan.query_plan {
            query.physical_plan.pin(self.functions)?;
        }
        Ok(Some(plan))
    }

    /// Plans a query that starts with empty state, so that the rules of CREATE OR REPLACE do not
    /// bind it.
    pub fn rebuild(&self, parsed: &ParsedStatement, number: u64) -> Result<Option<Plan>> {
        let Statement::CreateAs(create) = &parsed.statement else {
            return self.plan(parsed, number);
        };
        let (command, mut query) = query::create_as(self, create, number)?;
        query.physical_plan.pin(self.functions)?;
        Ok(Some(Plan {
            statement_text: parsed.statement.to_string(),
            ddl_command: Some(command),
            query_plan: Some(query),
        }))
    }

    /// The rules of CREATE OR REPLACE that stored commands were not held to.
    fn check_replacement(&self, plan: &Plan) -> Result<()> {
        let Some(new) = plan.created() else {
            return Ok(());
        };
        let Some(old) = self.catalogue.source(&new.source_name) else {
            return Ok(());
        };

        if plan
            .query_plan
            .as_ref()
            .is_some_and(|query| query.sources.contains(&old.name))
        {
            return Err(Error::new(format!(
                "Source name '{}' should not be referenced itself.",
                old.name
            )));
        }

        if old.read_only {
            let kind = old.kind.to_string().to_lowercase();
            let message = format!(
                "Cannot add {kind} '{}': CREATE OR REPLACE is not supported on source {kind}s.",
                old.name
            );
            return Err(Error::new(message));
        }

        if old.timestamp == new.timestamp_column {
            return Ok(());
        }
        let shown = |timestamp: &Option<TimestampColumn>| {
            let optional = |text: Option<String>| {
                text.map_or("Optional.empty".to_owned(), |text| {
                    format!("Optional[{text}]")
                })
            };
            optional(timestamp.clone().map(|it| {
                format!(
                    "TimestampColumn{{column={}, format={}}}",
                    quoted(&it.column),
                    optional(it.format)
                )
            }))
        };

        let reason = old.not_upgradeable(
            "timestampColumn",
            &shown(&old.timestamp),
            &shown(&new.timestamp_column),
        );
        Err(Error::new(format!("Cannot upgrade data source: {reason}")))
    }

    /// The plan of a push query or pull query.
    pub fn transient(&self, query: &Query, reads: Reads) -> Result<TransientPlan> {
        let mut plan = query::transient(self, query, reads)?;
        plan.physical_plan.pin(self.functions)?;
        Ok(plan)
    }

    /// Checks the definition of a view, and returns its columns and steps.
    pub fn view(&self, query: &Query) -> Result<TransientPlan> {
        query::view(self, query)
    }

    fn create_source(&self, create: &CreateSource) -> Result<DdlCommand> {
        let properties = SourceProperties::read(&create.properties, false)?;
        let kind = create.kind.to_string().to_lowercase();
        let was_read_only = self
            .catalogue
            .source(&create.name)
            .is_some_and(|old| old.read_only);

        if create.or_replace && (create.read_only || was_read_only) {
            return Err(Error::new(format!(
                "Cannot add {kind} '{}': CREATE OR REPLACE is not supported on source {kind}s.",
                create.name
            )));
        }

        let columns = self.columns(create)?;
        let key_format = properties
            .key_format
            .clone()
            .or(self.settings.format("key")?);
        let key_format = key_format.unwrap_or_else(|| FormatInfo::plain(Format::Kafka));
        let key_format = SourceProperties::with_options(&create.properties, "key", key_format)?;
        let value_format = match properties
            .value_format
            .clone()
            .or(self.settings.format("value")?)
        {
            Some(format) => SourceProperties::with_options(&create.properties, "value", format)?,
            None => {
                return Err(Error::new(
                    "Statement is missing the 'VALUE_FORMAT' property from the WITH clause. \
                     Either provide one or set a default via the \
                     'ksql.persistence.default.format.value' config.",
                ));
            }
        };

        for (name, id, format) in [
            ("KEY", properties.key_schema_id, &key_format),
            ("VALUE", properties.value_schema_id, &value_format),
        ] {
            if id.is_none() {
                continue;
            }
            if !format.format.infers_schema() {
                return Err(Error::new(format!(
                    "{name}_FORMAT should support schema inference when {name}_SCHEMA_ID is \
                     provided. Current format is {}.",
                    format.format
                )));
            }

            // Columns that come from the registry have no place in the statement.
            let is_declared = |column: &&Column| column.at.0 != Position::default();
            let mut declared = create.columns.iter().filter(is_declared);
            if declared.any(|column| (column.role == ColumnRole::Value) == (name == "VALUE")) {
                let message = format!(
                    "Table elements and {name}_SCHEMA_ID cannot both exist for create statement."
                );
                return Err(Error::new(message));
            }
        }

        let key_format = key_format.with_key_name(&create.name);
        let schema = Schema::of(columns);
        let topic = properties.topic.clone().ok_or_else(|| {
            Error::new("Missing required property \"KAFKA_TOPIC\" which has no default value.")
        })?;
        let no_key = schema.key().next().is_none();

        if schema.value().next().is_none() && value_format.format != Format::None {
            if value_format.format.infers_schema() && (create.kind == SourceKind::Stream || !no_key)
            {
                return Err(Error::new(format!(
                    "Schema for message values on topic '{topic}' does not exist in the Schema \
                     Registry."
                )));
            }
            if schema.0.is_empty() && create.kind == SourceKind::Stream {
                return Err(Error::new("No columns supplied."));
            }
        }

        if no_key && create.kind == SourceKind::Table && key_format.format.infers_schema() {
            return Err(Error::new(format!(
                "Schema for message keys on topic '{topic}' does not exist in the Schema Registry."
            )));
        }

        if no_key && create.kind == SourceKind::Table {
            return Err(Error::new(
                "Tables require a PRIMARY KEY. Please define the PRIMARY KEY.",
            ));
        }

        if no_key && properties.window.is_some() {
            return Err(Error::new("Windowed sources require a key column."));
        }
        check_wrapping(&properties, value_format.format, &schema)?;

        let feature = properties
            .value_feature
            .or(self.settings.wrapping(value_format.format, &schema));
        let mut formats = Formats::new(key_format, value_format, &schema, feature);
        if formats.value_format.is_debezium() {
            if create.kind == SourceKind::Stream || properties.value_feature.is_some() {
                return Err(
                    Error::new("ENVELOPE needs CREATE TABLE, without WRAP_SINGLE_VALUE.").advise(
                        "A stream can declare the fields op, before and after as its columns.",
                    ),
                );
            }
            formats.check_encodings(&schema)?;
            (formats.key_features, formats.value_features) = (Vec::new(), Vec::new());
        }

        let is_source = create.read_only || formats.value_format.is_debezium();
        formats.check(&schema)?;
        let formats = formats.continuing(
            self.catalogue
                .source(&create.name)
                .filter(|_| create.or_replace),
        );
        let command = CreateSourceCommand {
            source_name: create.name.clone(),
            timestamp_column: timestamp(&properties, &schema)?,
            schema,
            topic_name: topic,
            formats,
            window_info: properties.window,
            or_replace: create.or_replace,
            is_source,
            derived: false,
        };
        Ok(match create.kind {
            SourceKind::Stream => DdlCommand::CreateStream(command),
            SourceKind::Table => DdlCommand::CreateTable(command),
        })
    }

    /// Checks the columns that a statement declares, and finds their types.
    fn columns(&self, create: &CreateSource) -> Result<Vec<Column>> {
        let mut columns: Vec<Column> = Vec::with_capacity(create.columns.len());
        for column in &create.columns {
            let name = quoted(&column.name);
            let wrong = |message: String| Err(Error::new(message).at(column.at));
            if is_system_column(&column.name) {
                let message = format!(
                    "'{}' is a reserved column name. You cannot use it as a name for a column.",
                    column.name
                );
                return wrong(message);
            }

            match (&column.role, create.kind) {
                (ColumnRole::Key, SourceKind::Table) => {
                    let at = column.at;
                    return wrong(format!(
                        "{at}: Column {name} is a 'KEY' column: please use 'PRIMARY KEY' for \
                         tables."
                    ));
                }
                (ColumnRole::PrimaryKey, SourceKind::Stream) => {
                    let at = column.at;
                    return wrong(format!(
                        "{at}: Column {name} is a 'PRIMARY KEY' column: please use 'KEY' for \
                         streams."
                    ));
                }
                _ => {}
            }

            if columns.iter().any(|known| known.name == column.name) {
                return wrong(format!("Duplicate column names: {name}"));
            }
            let kind = self
                .catalogue
                .resolved(&column.kind)
                .map_err(|error| error.at(column.at))?;

            match &column.role {
                ColumnRole::Headers(Some(key)) if kind != SqlType::Bytes => {
                    return wrong(format!(
                        "Invalid type for HEADER('{key}') column: expected BYTES, got {kind}"
                    ));
                }
                ColumnRole::Headers(None)
                    if kind.to_string() != "ARRAY<STRUCT<`KEY` STRING, `VALUE` BYTES>>" =>
                {
                    return wrong(format!(
                        "Invalid type for HEADERS column: expected ARRAY<STRUCT<`KEY` STRING, \
                         `VALUE` BYTES>>, got {kind}"
                    ));
                }
                _ => {}
            }

            columns.push(Column {
                kind,
                ..column.clone()
            });
        }
        Ok(columns)
    }

    fn drop_source(
        &self,
        kind: SourceKind,
        if_exists: bool,
        name: &str,
    ) -> Result<Option<DdlCommand>> {
        let Some(source) = self.catalogue.source(name) else {
            if if_exists {
                return Ok(None);
            }
            let kind = if kind == SourceKind::Stream {
                "Stream"
            } else {
                "Table"
            };
            return Err(Error::new(format!("{kind} {name} does not exist."))
                .hint(self.catalogue.near(name)));
        };

        if source.kind != kind {
            return Err(Error::new(format!(
                "Incompatible data source type is {}, but statement was DROP {}",
                source.kind.to_string().to_lowercase(),
                kind.to_string().to_lowercase()
            ))
            .hint(Some(format!("Use DROP {} {name};", source.kind))));
        }

        Ok(Some(DdlCommand::DropSource {
            source_name: name.to_owned(),
        }))
    }

    fn alter(
        &self,
        kind: SourceKind,
        name: &str,
        added: &[(String, SqlType)],
    ) -> Result<DdlCommand> {
        let Some(source) = self.catalogue.source(name) else {
            return Err(Error::new(format!("Source {name} does not exist."))
                .hint(self.catalogue.near(name)));
        };

        let lower = source.kind.to_string().to_lowercase();
        if source.kind != kind {
            return Err(Error::new(format!(
                "Incompatible data source type is {}, but statement was ALTER {kind}",
                source.kind
            )));
        }

        if source.read_only {
            return Err(Error::new(format!(
                "Cannot alter {lower} '{name}': ALTER operations are not supported on source \
                 {lower}s."
            )));
        }

        if source.derived {
            return Err(Error::new(
                "ALTER command is not supported for CREATE ... AS statements.",
            ));
        }

        let mut columns = Schema::default();
        for (column, column_kind) in added {
            if is_system_column(column) {
                let message = format!(
                    "'{column}' is a reserved column name. You cannot use it as a name for a \
                     column."
                );
                return Err(Error::new(message));
            }
            columns.push(
                column,
                self.catalogue.resolved(column_kind)?,
                ColumnRole::Value,
            );
        }

        Ok(DdlCommand::AlterSource {
            source_name: name.to_owned(),
            ksql_type: kind.to_string(),
            new_columns: AddedColumns(columns.0),
        })
    }
}

/// Checks that WRAP_SINGLE_VALUE makes sense.
pub(super) fn check_wrapping(
    properties: &SourceProperties,
    format: Format,
    schema: &Schema,
) -> Result<()> {
    let Some(feature) = properties.value_feature else {
        return Ok(());
    };
    let wraps = feature == Feature::WrapSingles;
    if !format.supports(feature) {
        return Err(Error::new(format!(
            "Format '{format}' does not support 'WRAP_SINGLE_VALUE' set to '{wraps}'."
        )));
    }
    if schema.value().count() != 1 {
        return Err(Error::new(
            "'WRAP_SINGLE_VALUE' is only valid for single-field value schemas",
        ));
    }
    Ok(())
}

/// The column of the TIMESTAMP property, if it can be one.
pub(super) fn timestamp(
    properties: &SourceProperties,
    schema: &Schema,
) -> Result<Option<TimestampColumn>> {
    let Some(name) = &properties.timestamp else {
        return Ok(None);
    };
    let Some(column) = schema.column(name) else {
        let near = crate::text::nearest(name, schema.0.iter().map(|column| column.name.as_str()));
        let message = format!(
            "The TIMESTAMP column set in the WITH clause does not exist in the schema: '{name}'"
        );
        return Err(Error::new(message).suggest(near));
    };

    let format = properties.timestamp_format.clone();
    match (&column.kind, &format) {
        (SqlType::Bigint | SqlType::Timestamp, None) | (SqlType::String, Some(_)) => {}
        (SqlType::Bigint | SqlType::Timestamp, Some(_)) => {
            return Err(Error::new(format!(
                "'TIMESTAMP_FORMAT' set in the WITH clause can only be used when the timestamp \
                 column is of type STRING. {} has another type.",
                quoted(name)
            )));
        }
        (SqlType::String, None) => {
            let message = "A String timestamp field has been specified without also specifying the \
                 timestamp_format";
            return Err(
                Error::new(message).advise("Add a TIMESTAMP_FORMAT such as 'yyyy-MM-dd HH:mm:ss'.")
            );
        }
        _ => {
            return Err(Error::new(format!(
                "Timestamp column, {}, should be LONG(INT64), TIMESTAMP, or a String with a \
                 timestamp_format specified.",
                quoted(name)
            )));
        }
    }

    if let Some(format) = &format {
        crate::eval::DatePattern::new(format).map_err(|error| {
            Error::new(format!(
                "Invalid datetime format for config:TIMESTAMP_FORMAT, reason:{error}"
            ))
        })?;
    }

    Ok(Some(TimestampColumn {
        column: name.clone(),
        format,
    }))
}
