//! Decides which runs to merge, and merges them one segment at a time.
//!
//! Fewer runs make reads cheaper, but all that a merge writes also goes to the changelog. So runs are
//! merged by tiers: an entry is written again only when the data around it has grown severalfold.
//!
//! A merge keeps the newest value of each key. It keeps a deletion only if that hides a value in a run
//! before its inputs, which the oldest merged version knows (`hides_older`):
//!
//! ```text
//! key                    a                 b                 c
//! newer input            deleted, hides    deleted, hides    5, hides
//! older input            2, hides          3                 4
//! output                 deleted, hides                      5
//! a run before them      1
//! ```
use super::{
    DAMAGED,
    cursor::{MergedRuns, Position},
    run::{Chunks, Run, SEGMENT_BYTES, SegmentWriter},
    run_list::{Merge, RunList},
};
use crate::host::{Result, State};

/// A run is merged with all newer ones when these are so many times as large.
const GROWTH: usize = 4;
/// It also takes so many runs, or each large one would be rewritten for a small one before it.
const MIN_INPUTS: usize = 4;
/// A smaller run counts as this large, because a read pays for it all the same.
const MIN_RUN_BYTES: usize = SEGMENT_BYTES / 4;
/// All runs are merged when they are so many times as large as what is current in them.
const MAX_SPACE_AMPLIFICATION: usize = 2;

/// Does one step of the newest merge, which is the smallest. Returns whether there was any.
pub(super) fn advance(run_list: &mut RunList, space: &mut dyn State) -> Result<bool> {
    if let Some(first_input) = next_merge(run_list) {
        begin(run_list, first_input);
    }
    let Some(mut merge) = run_list.merges.pop() else {
        return Ok(false);
    };

    let inputs = merge.first_input..merge.first_input + merge.positions.len();
    let runs = run_list.runs.get(inputs.clone()).ok_or(DAMAGED)?;
    if write_segment(&mut merge, runs, space)? {
        let output = Some(merge.output).filter(Run::has_segments);
        run_list
            .obsolete
            .extend(run_list.runs.splice(inputs, output));
    } else {
        run_list.merges.push(merge);
    }
    Ok(true)
}

/// Begins to merge a run with all newer ones. None of them may be the input of another merge.
pub(super) fn begin(run_list: &mut RunList, first_input: usize) {
    assert!(
        first_input >= first_free_run(&run_list.merges),
        "a run is the input of at most one merge"
    );

    let positions = vec![Position::default(); run_list.runs.len() - first_input];
    let output = run_list.new_run();
    run_list.merges.push(Merge {
        first_input,
        positions,
        output,
    });
}

/// Returns the index of a run that should be merged with all newer ones.
fn next_merge(run_list: &RunList) -> Option<usize> {
    let RunList { runs, merges, .. } = run_list;
    let total: usize = runs.iter().map(|run| run.bytes).sum();
    let allowed = MAX_SPACE_AMPLIFICATION * run_list.live_run_bytes + SEGMENT_BYTES;
    if merges.is_empty() && total > allowed {
        return Some(0);
    }

    let size = |run: &Run| run.bytes.max(MIN_RUN_BYTES);
    let first_free = first_free_run(merges);
    (first_free..=runs.len().checked_sub(MIN_INPUTS)?).find(|&first| {
        let newer: usize = runs[first + 1..].iter().map(size).sum();
        newer >= GROWTH * size(&runs[first])
    })
}

/// Returns the index of the first run after the inputs of all merges.
fn first_free_run(merges: &[Merge]) -> usize {
    merges
        .last()
        .map_or(0, |it| it.first_input + it.positions.len())
}

/// Returns whether the inputs have ended.
fn write_segment(merge: &mut Merge, runs: &[Run], space: &mut dyn State) -> Result<bool> {
    let mut chunks = Chunks { space, cache: None };
    let mut inputs = MergedRuns::resume(runs, &merge.positions, &mut chunks)?;
    let mut writer = SegmentWriter::new(&mut merge.output);

    // Versions that cancel out count too, so that each step is short.
    let mut read_bytes = 0;
    while read_bytes < SEGMENT_BYTES
        && let Some(version) = inputs.current()
    {
        read_bytes += version.bytes();
        writer.push(version, chunks.space)?;
        inputs.advance(&mut chunks)?;
    }

    let next_key = inputs.current().map(|it| it.key);
    writer.finish(next_key, chunks.space)?;
    merge.positions = inputs.positions();
    Ok(next_key.is_none())
}
