//! The rows of a table at one moment, in a local copy.
use crate::{RowCodec, TableState, Versions, copy::RowSnapshot};
use std::{fmt, sync::Arc};

/// The rows of a table at one moment. The default is a table that does not exist yet.
#[derive(Clone, Default)]
pub struct Snapshot {
    pub(crate) rows: RowSnapshot,
    pub(crate) state: TableState,
    pub(crate) moment_offset: i64,
    pub(crate) versions: Option<Arc<Versions>>,
    pub(crate) source_warning: Option<String>,
}

impl Snapshot {
    /// Returns what the moment says about the table.
    pub fn state(&self) -> &TableState {
        &self.state
    }

    /// Returns the descriptions that the journal has for the table at this moment.
    pub fn versions(&self) -> Option<&Versions> {
        self.versions.as_deref()
    }

    /// Returns what its source has to say about the rows.
    pub fn warnings(&self) -> Vec<String> {
        self.state
            .warning
            .iter()
            .chain(&self.source_warning)
            .cloned()
            .collect()
    }

    /// Returns its rows as a codec reads them.
    pub fn rows(&self, codec: Arc<RowCodec>) -> RowSnapshot {
        let mut rows = self.rows.clone();
        rows.format = codec;
        rows
    }
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Snapshot").field(&self.state).finish()
    }
}
