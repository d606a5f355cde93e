//! The serde for the types that prost generates from a `.proto` file.
use super::{SchemaSerde, classify};
use crate::model::{
    record::Datum,
    serde::{Serde, SerdeError},
};
use bytes::Bytes;
use prost::Message;

/// A [`SchemaSerde`] for a message of prost, which needs none of `serde`'s traits.
#[derive(Clone, Debug)]
pub struct ProstSerde<T>(SchemaSerde<T>);

impl<T: Message> SchemaSerde<T> {
    /// Lets prost's generated code read and write the messages. It needs the feature `prost`.
    pub fn prost(self) -> ProstSerde<T> {
        ProstSerde(self)
    }
}

impl<T: Message + Default + Datum> Serde<T> for ProstSerde<T> {
    fn serialize(&self, topic: &str, value: &T) -> Result<Bytes, SerdeError> {
        self.0
            .writer(topic)?
            .frame_message(&value.encode_to_vec())
            .map_err(classify)
    }

    fn deserialize(&self, _topic: &str, bytes: &Bytes) -> Result<T, SerdeError> {
        let message = self.0.registry.retry(|| self.0.codec.bare_message(bytes));
        Ok(T::decode(message.map_err(classify)?)?)
    }

    fn has_schema_id(&self) -> bool {
        true
    }

    fn split_schema_id(&self, bytes: &Bytes) -> Result<Option<(Bytes, Bytes)>, SerdeError> {
        self.0.id_header(bytes)
    }
}
