//! Reads the body of a load, which has one JSON value in each line.
//!
//! The first is a [`FileHeader`]. Each row is an array of its line in the file and its cells. The
//! last is `{"rows":COUNT}`, without which a broken upload could pass for a shorter file.
use crate::adhoc::control::Control;
use query::{Error, Result, SqlState};
use serde::Deserialize;
use sql_relations::relations::tables::file::FileHeader;
use std::fmt::Display;
use table::Spool;
use tokio::sync::mpsc::Receiver;
use web::BodyError;

/// Some lines of the body.
pub type Lines = Result<Vec<Vec<u8>>, BodyError>;

pub struct Upload {
    batches: Receiver<Lines>,
    batch: std::vec::IntoIter<Vec<u8>>,
}

#[derive(Deserialize)]
struct Trailer {
    rows: u64,
}

impl Upload {
    pub fn new(batches: Receiver<Lines>) -> Self {
        Self {
            batches,
            batch: Vec::new().into_iter(),
        }
    }

    pub(super) fn header(&mut self, control: &Control) -> Result<FileHeader> {
        let line = self.next_line(control)?.unwrap_or_default();
        let header: FileHeader = serde_json::from_slice(&line).map_err(|error| {
            malformed(format!("the first line must describe the file: {error}"))
        })?;
        header.validate()?;
        Ok(header)
    }

    pub(super) fn rows(mut self, control: &Control, mut rows: Spool) -> Result<Spool> {
        let last = loop {
            match self.next_line(control)? {
                Some(line) if line.starts_with(b"[") => rows.push(&[&line])?,
                other => break other.unwrap_or_default(),
            }
        };

        let count = rows.count();
        let is_complete = serde_json::from_slice::<Trailer>(&last).is_ok_and(|it| it.rows == count);
        if !is_complete || self.next_line(control)?.is_some() {
            return Err(malformed(format!(
                "the upload does not end with {{\"rows\":{count}}} after its rows"
            )));
        }
        Ok(rows)
    }

    fn next_line(&mut self, control: &Control) -> Result<Option<Vec<u8>>> {
        loop {
            if let Some(line) = self.batch.next() {
                return Ok(Some(line));
            }
            match control.wait(self.batches.recv())? {
                Some(lines) => self.batch = lines.map_err(malformed)?.into_iter(),
                None => return Ok(None),
            }
        }
    }
}

pub(super) fn malformed(message: impl Display) -> Error {
    Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message)
}
