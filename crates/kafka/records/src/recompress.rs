use crate::{
    BatchHeader, Codec, Compression, Error, HEADER_LEN, RecordBatch,
    builder::seal,
    compression::{Encoder, Inflater},
};

/// The same batch under another codec (a topic's `compression.type` other than `producer`).
///
/// Offsets, timestamps, producer and flags stay; compression, length and CRC change. The records
/// are not looked at, and no more than a piece of them is held inflated. They may inflate to
/// `limit` bytes.
pub fn recompress(batch: &RecordBatch, codec: Codec, limit: usize) -> Result<RecordBatch, Error> {
    // An empty batch has no body that a codec could have written.
    let codec = if batch.record_count == 0 {
        Codec::new(Compression::None)
    } else {
        codec
    };
    let mut encoder = encoder(codec, usize::MAX);
    let mut write = |piece: &[u8]| encoder.write(piece).expect("there is no limit");

    if batch.record_count > 0 {
        match Inflater::new(batch.compression()?, batch.body_slice(), limit)? {
            None => write(batch.body_slice()),
            Some(mut inflater) => loop {
                inflater.advance()?;
                if inflater.piece().is_empty() {
                    break;
                }
                write(inflater.piece());
            },
        }
    }

    sealed(
        batch.header(),
        codec,
        encoder.finish().expect("there is no limit"),
    )
}

/// One for a batch of at most `limit` bytes, for [`sealed`].
pub(crate) fn encoder(codec: Codec, limit: usize) -> Encoder {
    Encoder::new(codec, vec![0; HEADER_LEN], limit)
}

/// The batch of records that an [`encoder`] wrote.
pub(crate) fn sealed(
    header: &BatchHeader,
    codec: Codec,
    encoded: Vec<u8>,
) -> Result<RecordBatch, Error> {
    let attributes = header.attributes.with_compression(codec.compression());
    let sealed = seal(
        BatchHeader {
            attributes,
            ..*header
        },
        encoded,
    );
    RecordBatch::parse(sealed.ok_or(Error::TooLarge {
        limit: i32::MAX as usize,
    })?)
}
