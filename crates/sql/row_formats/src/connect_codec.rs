//! The codec between registered schemas and the types of Kafka Connect.
use schema::{
    Codec, Mapping, Options, SchemaSource,
    json_schema::Decimals,
    registry::{Format, Registry},
};
use std::sync::Arc;

/// The topics of stored views have what it writes, so its options must not change.
pub(crate) fn connect_codec(registry: &Arc<dyn Registry>, format: Format, is_key: bool) -> Codec {
    let options = Options {
        writing: SchemaSource::Register,
        decimals: Decimals::Numeric,
        ..Options::default()
    };
    let mut mapping = Mapping::default();
    mapping.bytes_without_length = true;

    Codec::new(Arc::clone(registry), format, is_key, options)
        .with_unwrapped_primitives(format == Format::Protobuf)
        .with_mapping(mapping)
        .with_annotations()
}
