//! Warns before records without a schema go into a topic that has one. They would stop its consumers.
use crate::{
    confirm::{is_confirmed, is_typed},
    failure::{Exit, Failure},
    schema_registry::{Settings, discover, subject_path},
};
use client::producer::Record;
use schema::{KEY_SCHEMA_ID_HEADER, SchemaId, VALUE_SCHEMA_ID_HEADER};
use std::{thread, time::Duration};
use tokio::sync::oneshot;

/// How long a registry that does not respond delays the records.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The formats of the topic's key schema and value schema, until the warning for each has been given.
#[derive(Debug, Default)]
pub(super) struct UnusedSchemas([Option<String>; 2]);

impl UnusedSchemas {
    /// Asks the registry, if there is one. Producing does not depend on it, so a failure is no error.
    pub(super) async fn look_up(settings: Settings, cluster: client::Config, topic: String) -> Self {
        let look_up = move || {
            let url = settings.url().map(str::to_owned).or_else(|| discover(cluster, None).ok()?)?;
            let api = settings.open(&url).ok()?;
            Some(Self(["key", "value"].map(|part| {
                let latest = api
                    .get(&format!("{}/versions/latest", subject_path(&format!("{topic}-{part}"))))
                    .ok()??;
                Some(latest["schemaType"].as_str().unwrap_or("AVRO").to_owned())
            })))
        };
        // The runtime would wait for a blocking task at its end.
        let (sender, receiver) = oneshot::channel();
        let _ = thread::Builder::new().spawn(move || sender.send(look_up()));
        tokio::time::timeout(TIMEOUT, receiver).await.ok().and_then(Result::ok).flatten().unwrap_or_default()
    }

    /// Warns at the first key and the first value that name no schema. With `may_ask`, a person can stop the command there.
    pub(super) fn check(&mut self, records: &[Record<'_>], may_ask: bool) -> Result<(), Failure> {
        let parts =
            [("key", KEY_SCHEMA_ID_HEADER, "--key-schema"), ("value", VALUE_SCHEMA_ID_HEADER, "--schema")];
        for (format, (part, header, option)) in self.0.iter_mut().zip(parts) {
            let is_plain = |record: &Record<'_>| {
                let bytes = if part == "key" { record.key } else { record.value };
                bytes.is_some_and(|bytes| SchemaId::split(bytes).is_none())
                    && record.headers.iter().all(|it| it.key != header.as_bytes())
            };
            let Some(format) = format.take_if(|_| records.iter().any(is_plain)) else { continue };
            note!(
                "warning: the {part}s of `{}` have a schema ({}), and consumers may fail on {part}s without it; {option} encodes JSON with it, and --raw sends bytes without this warning",
                records[0].topic,
                terminal::visible(&format)
            );
            if may_ask && is_typed() && !is_confirmed("Send them without the schema?") {
                return Err(Failure::new(Exit::Usage, format!("the {part} was not sent"))
                    .next_step(format!("add {option}")));
            }
        }
        Ok(())
    }
}
