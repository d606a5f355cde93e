//! Reads the metadata of a table whose catalog knows only the name of that file.

use super::Version;
use crate::{
    spec::metadata::Metadata,
    storage::{Storage, unreadable},
};
use bytes::Bytes;
use connect_api::{Error, Result};
use std::sync::Arc;

const MAX_METADATA_SIZE: u64 = 64 << 20;

pub(super) fn load(storage: &Arc<Storage>, file: String) -> Result<Version> {
    if file.ends_with(".gz.metadata.json") {
        return Err(Error::new(format!(
            "{file} is compressed; set the table's write.metadata.compression-codec to none"
        )));
    }

    let bytes = read(storage, &file)?
        .ok_or_else(|| Error::retriable(format!("{file} has just been deleted")))?;
    let json = serde_json::from_slice(&bytes)
        .map_err(|error| Error::new(format!("{file} is damaged: {error}")))?;
    Ok(Version {
        metadata: Metadata::parse(json)?,
        file,
        storage: storage.clone(),
    })
}

pub(super) fn read(storage: &Storage, uri: &str) -> Result<Option<Bytes>> {
    let Some(input) = storage.open_if_found(uri)? else {
        return Ok(None);
    };
    if input.size > MAX_METADATA_SIZE {
        return Err(Error::new(format!(
            "{uri} has more than {MAX_METADATA_SIZE} bytes; expire some snapshots"
        )));
    }
    input
        .read(0..input.size)
        .map(Some)
        .map_err(|error| unreadable(&input, error.into()))
}
