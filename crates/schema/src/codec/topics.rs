//! Reads the records of a topic as Confluent's converters do: with the version that their schema
//! has in its subject, or as values of the latest version.
use super::{CacheKey, Codec, Form, split_prefix};
use crate::{
    Error, SchemaId,
    data::{Data, Schema},
    registry::{definition, unless_refused},
};
use bytes::Bytes;
use std::sync::Arc;

/// How the records of one schema are read in one topic.
#[derive(Debug)]
pub(super) struct TopicReader {
    id: SchemaId,
    /// The id and the message indexes.
    prefix: Box<[u8]>,
    form: Arc<Form>,
    schema: Arc<Schema>,
}

impl Codec {
    /// Like [`Codec::decode`], but a schema without a version of its own gets the one that it has
    /// in the topic's subject.
    pub fn decode_in_topic(&self, topic: &str, bytes: &Bytes) -> Result<Data, Error> {
        let reader = match self
            .readers
            .find(topic, |reader| bytes.starts_with(&reader.prefix))
        {
            Some(known) => known,
            None => self.readers.put(topic, self.new_reader(topic, bytes)?),
        };
        let start = reader.prefix.len();
        let start = start + self.length_to_skip(&reader.form, reader.id, &bytes[start..])?;
        let value = reader.form.read(&Arc::new(bytes.clone()), start)?;
        Ok(Data {
            schema: Some(Arc::clone(&reader.schema)),
            value,
        })
    }

    #[cold]
    fn new_reader(&self, topic: &str, record: &[u8]) -> Result<TopicReader, Error> {
        let (id, rest) = split_prefix(record)?;
        let (path, payload) = self.split_indexes(rest)?;
        let mut form = self.parsed_for_reading(id, path)?;
        let mut version = None;
        if let Ok(subject) = self.subject(topic, form.name()) {
            if let Some((latest, number)) = self.latest_form(&subject, id, &form)? {
                (form, version) = (latest, Some(number));
            } else if form.schema().version().is_none() {
                // A topic that was copied or renamed has no subject.
                version = unless_refused(
                    self.registry
                        .version_of(&subject, &*definition(&*self.registry, id)?),
                )?;
                if version.is_none() {
                    tracing::info!(
                        subject,
                        "the schema {id} gets no version, because it is not found in the subject"
                    );
                }
            }
        }

        let schema = Schema::clone(form.schema())
            .with_version(form.schema().version().or(version))
            .into();
        Ok(TopicReader {
            id,
            prefix: record[..record.len() - payload.len()].into(),
            form,
            schema,
        })
    }

    /// The registry is asked again for each new id, so that a newer record loses no field.
    fn latest_form(
        &self,
        subject: &str,
        id: SchemaId,
        written: &Arc<Form>,
    ) -> Result<Option<(Arc<Form>, i32)>, Error> {
        if !self.mapping.reads_with_latest {
            return Ok(None);
        }
        let latest = match self.registry.latest(subject) {
            Err(Error::NotFound(_)) => {
                tracing::warn!(
                    subject,
                    "there is no latest version, so records are read with their own schema {id}"
                );
                return Ok(None);
            }
            latest => latest?,
        };

        if latest.definition == definition(&*self.registry, id)? {
            return Ok(Some((Arc::clone(written), latest.version)));
        }
        self.registry.check_reads_other_versions(latest.id)?;

        let message = written
            .name()
            .filter(|_| matches!(**written, Form::Protobuf(_)))
            .map(str::to_owned);
        let form = self.parsed(CacheKey {
            message,
            ..self.key_for_reading(SchemaId::Id(latest.id), Vec::new())
        })?;
        let form = match (&*form, &**written) {
            (Form::Avro(reader), Form::Avro(writer)) => Form::Resolved(
                reader.clone().into(),
                reader.resolver(Arc::clone(writer.tree()))?,
            )
            .into(),
            _ => form,
        };
        Ok(Some((form, latest.version)))
    }
}

impl Form {
    /// Returns the name by which serializers choose a subject.
    fn name(&self) -> Option<&str> {
        match self {
            Self::Avro(avro) => avro.tree().name(),
            Self::Protobuf(message) => Some(message.full_name()),
            Self::Resolved(..) | Self::Json(..) => self.schema().name(),
        }
    }
}
