//! The list of a store's chunks, as JSON, and their keys in its space. This is a stored format.
use super::{DAMAGED, cursor::Position, run::Run};
use crate::host::{Result, State};
use serde::{Deserialize, Serialize};

/// The first byte of a chunk's key.
const RUN_LIST: u8 = 0;
const WAL: u8 = 1;
const SEGMENT: u8 = 2;

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RunList {
    /// The oldest comes first.
    pub runs: Vec<Run>,
    /// In the order of their inputs. Only the last one advances.
    pub merges: Vec<Merge>,
    /// The inputs of finished merges. One commit could not delete a large one.
    pub obsolete: Vec<Run>,
    #[serde(rename = "journalChunks")]
    pub wal_chunks: u32,
    /// The size of the current keys and values.
    pub live_bytes: usize,
    /// The same without the changes in the buffer.
    pub live_run_bytes: usize,
    /// When the last purge has begun, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub purged_ms: Option<i64>,
    last_run_id: u64,
}

/// Replaces some neighbouring runs by one.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Merge {
    /// The index of the oldest among all runs.
    pub first_input: usize,
    /// How far it has read each.
    pub positions: Vec<Position>,
    pub output: Run,
}

impl RunList {
    pub(super) fn load(space: &mut dyn State) -> Result<Self> {
        let Some(json) = space.get(&[RUN_LIST])? else {
            return Ok(Self::default());
        };
        let mut run_list: Self = serde_json::from_slice(&json).map_err(|_| DAMAGED)?;

        let outputs = run_list.merges.iter_mut().map(|merge| &mut merge.output);
        for run in outputs
            .chain(&mut run_list.runs)
            .chain(&mut run_list.obsolete)
        {
            run.load_segments(space)?;
        }
        Ok(run_list)
    }

    pub(super) fn save(&self, space: &mut dyn State) -> Result<()> {
        space.put(
            &[RUN_LIST],
            &serde_json::to_vec(self).expect("it has only numbers"),
        )
    }

    pub(super) fn new_run(&mut self) -> Run {
        self.last_run_id += 1;
        Run::new(self.last_run_id)
    }

    /// Returns whether there was one.
    pub(super) fn delete_obsolete_segment(&mut self, space: &mut dyn State) -> Result<bool> {
        let Some(run) = self.obsolete.last_mut() else {
            return Ok(false);
        };
        run.delete_last_segment(space)?;
        self.obsolete.retain(Run::has_segments);
        Ok(true)
    }
}

pub(super) fn wal_key(number: u32) -> Vec<u8> {
    [&[WAL][..], &number.to_be_bytes()].concat()
}

pub(super) fn segment_key(run: u64, segment: usize, part: usize) -> Vec<u8> {
    let mut key = vec![SEGMENT];
    key.extend_from_slice(&run.to_be_bytes());
    key.extend_from_slice(&(segment as u32).to_be_bytes());
    key.extend_from_slice(&(part as u16).to_be_bytes());
    key
}
