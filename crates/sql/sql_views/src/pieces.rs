//! Stores a value of any size in the task's store, where each entry must fit into a record.
//!
//! A join can make a row that is larger than any record. The first piece of a value is under its
//! own key, and a piece of exactly [`PIECE_BYTES`] can have a successor. This is a stored format.
use super::encoding::Area;
use bytes::Bytes;
use streams::{Error, WorkerContext};

/// It fits Kafka's default limit for a record.
pub(crate) const PIECE_BYTES: usize = 768 << 10;

pub(crate) fn get(key: &[u8], task: &WorkerContext<'_>) -> Result<Option<Bytes>, Error> {
    let mut pieces = stored(key, task)?;
    Ok(match pieces.len() {
        0 | 1 => pieces.pop(),
        _ => Some(pieces.concat().into()),
    })
}

/// An empty value deletes the key.
pub(crate) fn put(key: &[u8], value: &[u8], task: &mut WorkerContext<'_>) -> Result<(), Error> {
    let mut pieces = value.chunks(PIECE_BYTES);
    for number in 0..pieces.len().max(stored(key, task)?.len()) {
        task.put(
            &key_of(key, number),
            pieces.next().map(Bytes::copy_from_slice),
        )?;
    }
    Ok(())
}

fn stored(key: &[u8], task: &WorkerContext<'_>) -> Result<Vec<Bytes>, Error> {
    let mut pieces = Vec::<Bytes>::new();
    while pieces.last().is_none_or(|last| last.len() == PIECE_BYTES)
        && let Some(piece) = task.get(&key_of(key, pieces.len()))?
    {
        pieces.push(piece);
    }
    Ok(pieces)
}

fn key_of(key: &[u8], number: usize) -> Vec<u8> {
    match number {
        0 => key.to_vec(),
        _ => Area::Pieces.key(number, key),
    }
}
