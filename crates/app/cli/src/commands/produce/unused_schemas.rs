//! Warns before records without a schema go into a topic that has one. They would stop its
//! consumers.
use crate::{
    confirm::{is_confirmed, is_typed},
    failure::{Exit, Failure},
    schema_registry::{Settings, members, subject_path},
};
use client::{Cluster, producer::Record};
use schema::{Error, KEY_SCHEMA_ID_HEADER, SchemaId, VALUE_SCHEMA_ID_HEADER};
use std::{thread, time::Duration};
use tokio::{sync::oneshot, time::timeout};

/// How long a broker or a registry that does not respond delays the records.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The formats of the topic's key schema and value schema, until the warning for each has been
/// given.
#[derive(Debug, Default)]
pub(super) struct UnusedSchemas([Option<String>; 2]);

impl UnusedSchemas {
    /// Asks the registry, if there is one. Producing does not depend on it, so a failure is no
    /// error.
    pub(super) async fn look_up(settings: Settings, cluster: &Cluster, topic: &str) -> Self {
        let url = match settings.url() {
            Some(url) => Some(url.to_owned()),
            None => timeout(TIMEOUT, Box::pin(members(cluster)))
                .await
                .ok()
                .flatten(),
        };

        let Some(url) = url else {
            return Self::default();
        };
        let [key, value] = ["key", "value"]
            .map(|part| subject_path(&format!("{topic}-{part}")) + "/versions/latest");
        let look_up = move || {
            let api = settings.open(&url).ok()?;
            let format = |path: &str| match api.get(path) {
                Ok(Some(latest)) => Some(Some(
                    latest["schemaType"].as_str().unwrap_or("AVRO").to_owned(),
                )),
                Err(Error::Unreachable { .. }) => None,
                // Who writes plain records needs no rights in the registry.
                _ => Some(None),
            };
            Some(Self([format(&key)?, format(&value)?]))
        };

        // The runtime would wait for a blocking task at its end.
        let (sender, receiver) = oneshot::channel();
        let _ = thread::Builder::new().spawn(move || sender.send(look_up()));
        timeout(TIMEOUT, receiver).await.ok().and_then(Result::ok).flatten().unwrap_or_else(|| {
            note!("warning: the registry did not tell whether `{topic}` has a schema; --raw sends \
                 records without asking it");
            Self::default()
        })
    }

    /// Warns at the first key and the first value that name no schema. With `may_ask`, a person can
    /// stop the command there.
    pub(super) fn check(&mut self, records: &[Record<'_>], may_ask: bool) -> Result<(), Failure> {
        let parts = [
            ("key", KEY_SCHEMA_ID_HEADER, "--key-schema"),
            ("value", VALUE_SCHEMA_ID_HEADER, "--schema"),
        ];
        for (format, (part, header, option)) in self.0.iter_mut().zip(parts) {
            let is_plain = |record: &Record<'_>| {
                let bytes = if part == "key" {
                    record.key
                } else {
                    record.value
                };
                bytes.is_some_and(|bytes| SchemaId::split(bytes).is_none())
                    && record.headers.iter().all(|it| it.key != header.as_bytes())
            };

            let Some(format) = format.take_if(|_| records.iter().any(is_plain)) else {
                continue;
            };
            note!(
                "warning: the {part}s of `{}` have a schema ({}), and consumers may fail on \
                 {part}s without it; {option} encodes JSON with it, and --raw sends bytes without \
                 this warning",
                records[0].topic,
                terminal::visible(&format)
            );

            if may_ask && is_typed() && !is_confirmed("Send them without the schema?") {
                return Err(
                    Failure::new(Exit::Usage, format!("the {part} was not sent"))
                        .next_step(format!("add {option}")),
                );
            }
        }
        Ok(())
    }
}
