//! Pure: extents as they travel in the records of a fetch response. They are never stored.
use base::Offset;
use bytes::{BufMut, Bytes};
use replication::relay::Extent;
use wire::{DecodeError, Reader};

/// No batch begins like this, because its base offset would be negative.
const PREFIX: &[u8] = b"\xffextents";

pub(crate) fn encode(extents: &[Extent]) -> Bytes {
    let mut encoded = PREFIX.to_vec();
    for extent in extents {
        encoded.put_i64(extent.offsets.start.0);
        encoded.put_i64(extent.offsets.end.0);
        encoded.put_u32(extent.bytes.start as u32);
        encoded.put_u32(extent.bytes.end as u32);
        encoded.put_u32(extent.checksum);
        encoded.put_u16(extent.object.len() as u16);
        encoded.put_slice(extent.object.as_bytes());
    }
    encoded.into()
}

pub(super) fn has_extents(records: &[u8]) -> bool {
    records.starts_with(PREFIX)
}

pub(super) fn decode(encoded: Bytes) -> Result<Vec<Extent>, DecodeError> {
    let mut reader = Reader::new(encoded);
    reader.skip(PREFIX.len())?;

    let mut extents = Vec::new();
    while !reader.is_empty() {
        extents.push(Extent {
            offsets: Offset(reader.read_i64()?)..Offset(reader.read_i64()?),
            bytes: reader.read_u32()? as usize..reader.read_u32()? as usize,
            checksum: reader.read_u32()?,
            object: reader.read_string(false)?.as_str().into(),
        });
    }
    Ok(extents)
}
