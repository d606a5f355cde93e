//! Turns keys and values in JSON into records with a schema.
use super::{json::ParsedRecord, unused_schemas::UnusedSchemas};
use crate::{
    cluster::ClusterArguments,
    commands::schema::files::{self, FileArguments, IfNew, LocalSchema},
    failure::{Exit, Failure},
    schema_registry::{Api, Settings, number},
};
use clap::Args;
use schema::{
    KEY_SCHEMA_ID_HEADER, ParsedSchema, SchemaId, VALUE_SCHEMA_ID_HEADER, registry::Registry,
};
use std::path::Path;

#[derive(Debug, Args)]
pub(super) struct SchemaArguments {
    /// Read each value as JSON, and write it with this schema. See "Schemas" below.
    #[arg(long, alias = "value-schema", value_name = "SCHEMA", num_args = 0..=1, default_missing_value = "latest")]
    schema: Option<String>,
    /// The same for each key.
    #[arg(long, value_name = "SCHEMA", num_args = 0..=1, default_missing_value = "latest")]
    key_schema: Option<String>,
    /// Protobuf message of the values. Default: the first one of the schema.
    #[arg(long, value_name = "NAME", requires = "schema")]
    message: Option<String>,
    /// Protobuf message of the keys.
    #[arg(long, value_name = "NAME", requires = "key_schema")]
    key_message: Option<String>,
    /// Do not ask the registry whether the topic has a schema, and do not warn of records without
    /// it.
    #[arg(long)]
    raw: bool,
    /// URL of the schema registry. Default: `$MAINSTEM_REGISTRY_URL`, then `schema.registry.url` of
    /// the profile, then the registry of the cluster.
    #[arg(long, value_name = "URL")]
    registry: Option<String>,
}

/// The schemas of keys and values.
#[derive(Debug, Default)]
pub(super) struct Encoders {
    pub(super) key: Option<Encoder>,
    pub(super) value: Option<Encoder>,
}

#[derive(Debug)]
pub(super) struct Encoder {
    id: i32,
    schema: ParsedSchema,
    message: Option<String>,
}

impl SchemaArguments {
    /// Looks for schemas of the topic that the records might lack.
    pub(super) async fn unused(
        &self,
        topic: &str,
        arguments: &ClusterArguments,
        cluster: &client::Cluster,
    ) -> Result<UnusedSchemas, Failure> {
        if self.raw || (self.schema.is_some() && self.key_schema.is_some()) {
            return Ok(UnusedSchemas::default());
        }
        let settings = Settings::new(self.registry.as_deref(), arguments)?;
        Ok(UnusedSchemas::look_up(settings, cluster, topic).await)
    }

    /// Fetches the schemas, or registers those that are files.
    pub(super) fn encoders(
        &self,
        topic: &str,
        cluster: &ClusterArguments,
    ) -> Result<Encoders, Failure> {
        if self.schema.is_none() && self.key_schema.is_none() {
            return Ok(Encoders::default());
        }
        let api = Settings::new(self.registry.as_deref(), cluster)?.find(cluster)?;
        let encoder = |schema: &Option<String>, message: &Option<String>, part: &str| {
            let Some(schema) = schema else {
                return Ok::<_, Failure>(None);
            };
            let (id, schema) = find(&api, schema, &format!("{topic}-{part}"))?;
            api.client.check_writable(id)?;
            Ok(Some(Encoder {
                id,
                schema,
                message: message.clone(),
            }))
        };
        Ok(Encoders {
            key: encoder(&self.key_schema, &self.key_message, "key")?,
            value: encoder(&self.schema, &self.message, "value")?,
        })
    }
}

/// Returns the schema that an argument names, with its id. `subject` is that of the topic.
fn find(api: &Api, argument: &str, subject: &str) -> Result<(i32, ParsedSchema), Failure> {
    let path = Path::new(argument);
    if argument.starts_with(['{', '[', '"']) {
        let failure = Failure::new(
            Exit::Usage,
            "a schema is a file, a subject, an id or `latest`, and not JSON",
        );
        return Err(failure.next_step("put values before --schema, or write --schema latest"));
    }

    let has_extension = path
        .extension()
        .is_some_and(|it| ["avsc", "json", "proto"].iter().any(|known| it == *known));
    let stored = if argument == "latest" {
        api.version(subject, "latest", false)?
    } else if argument.parse::<i32>().is_ok() {
        files::by_id(api, argument)?
    } else if has_extension || (path.exists() && !path.is_dir()) {
        let local = LocalSchema::read(path, &FileArguments::default(), api)?;
        let definition = local.definition(api, IfNew::Register)?;
        // A producer that may only read the subject can still use a schema that it has.
        let known = files::lookup(api, subject, &definition, false)?;
        let id = number(
            &known.map_or_else(|| files::register(api, subject, &definition, false), Ok)?["id"],
        );
        // The registry may have normalised it, and readers count the messages of what it has
        // stored.
        files::by_id(api, &id.to_string())?
    } else {
        let (subject, version) = files::split_version(argument);
        api.version(subject, &version, false)?
    };
    Ok((number(&stored["id"]), api.parse(&stored)?))
}

impl Encoders {
    pub(super) fn are_used(&self) -> bool {
        self.key.is_some() || self.value.is_some()
    }

    /// Replaces the JSON in the key and the value. Null stays null.
    pub(super) fn encode(&self, record: &mut ParsedRecord<'_>) -> Result<(), String> {
        for (encoder, bytes, part, header) in [
            (&self.key, &mut record.key, "key", KEY_SCHEMA_ID_HEADER),
            (
                &self.value,
                &mut record.value,
                "value",
                VALUE_SCHEMA_ID_HEADER,
            ),
        ] {
            let (
                Some(Encoder {
                    id,
                    schema,
                    message,
                }),
                Some(json),
            ) = (encoder, bytes.as_deref())
            else {
                continue;
            };

            let json = base::text::decode(json).map_err(|_| {
                format!(
                    "the {part} is not JSON in UTF-8; save the file as UTF-8, or set `--encoding`"
                )
            })?;
            let mut encoded = Vec::with_capacity(json.len());
            SchemaId::Id(*id).write(&mut encoded);

            let result = schema.from_json(&json, message.as_deref(), &mut encoded);
            result.map_err(|error| format!("the {part} does not fit the schema {id}: {error}"))?;
            *bytes = Some(encoded.into());

            // Readers would prefer the id that a copied record has in its header.
            record
                .headers
                .retain(|(name, _)| **name != *header.as_bytes());
        }
        Ok(())
    }
}
