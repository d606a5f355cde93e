//! Reads what is written down about a log that opens, beside its segments: the manifest, the leader
//! epochs and the log start offset.
use super::{
    OpenLog,
    listing::{Listing, remove},
};
use crate::{
    Error, checkpoint,
    damaged_places::report,
    epochs::LeaderEpochs,
    manifest::{EndEvidence, Manifest},
    names,
    segment::Files,
};
use base::Offset;

/// The state of a log at its last checkpoint, as far as its files agree on it.
pub(super) struct LastCheckpoint {
    /// `None` if there is none that is current.
    pub(super) manifest: Option<Manifest>,
    pub(super) ends: EndEvidence,
    /// `None` if they must be taken from the batches.
    pub(super) epochs: Option<LeaderEpochs>,
    /// The log start offset, if it holds whatever the first segment is.
    pub(super) start: Option<Offset>,
}

impl LastCheckpoint {
    pub(super) fn read(files: &Files, open: &OpenLog, listing: &Listing) -> Result<Self, Error> {
        let (manifest, ends) = read_manifest(files, open, listing)?;
        let first_segment = listing.segments.first().map(|first| first.base);

        // What Kafka would take for the start.
        let claimed = open.log_start_offset.max(first_segment).unwrap_or_default();
        let (epochs, start) = match &manifest {
            Some(manifest) => (
                Some(manifest.epochs.clone()),
                Some(start_by(manifest, claimed, files, open, listing)?),
            ),
            None => {
                let epochs = read_epochs(files, open, listing)?;
                let first_epoch = epochs.as_ref().and_then(LeaderEpochs::first_start);
                let start = match first_segment {
                    // An orderly stop lets the epochs begin where the log does.
                    Some(_) => first_epoch.filter(|first| open.clean && *first < claimed),
                    None => first_epoch.max(Some(claimed)),
                };
                (epochs, start)
            }
        };

        if let Some((start, wrong)) = start
            .zip(open.log_start_offset)
            .filter(|(start, other)| start < other)
        {
            report_log_start(
                files,
                open,
                &format!("starts at {start}, and not at {wrong}"),
            );
        }

        match &manifest {
            Some(manifest) if open.clean => files.missing.add_all(&manifest.missing),
            _ => {
                if listing.length_of(names::MISSING_OFFSETS).is_some() {
                    files.read_missing()?;
                }
                manifest
                    .iter()
                    .for_each(|manifest| files.missing.add_all(&manifest.missing));
            }
        }

        Ok(Self {
            manifest,
            ends,
            epochs,
            start,
        })
    }
}

/// Removes a manifest that is not current, so that it cannot seem to be later.
fn read_manifest(
    files: &Files,
    open: &OpenLog,
    listing: &Listing,
) -> Result<(Option<Manifest>, EndEvidence), Error> {
    let last_segment = listing.segments.last().map(|last| last.base);
    let mut ends = EndEvidence {
        clean: open.clean,
        recovery_point: open.recovery_point,
        high_watermark: open.high_watermark,
        last_name: listing
            .snapshots
            .last()
            .copied()
            .map(Offset)
            .max(last_segment)
            .unwrap_or_default(),
        manifest: None,
    };

    if listing.length_of(names::MANIFEST).is_none() {
        return Ok((None, ends));
    }
    let path = files.named(names::MANIFEST);
    let manifest = Manifest::decode(&files.directory.read_if_exists(&path)?.unwrap_or_default());
    ends.manifest = manifest.as_ref().map(|manifest| manifest.end);
    if ends.is_manifest_current() {
        return Ok((manifest, ends));
    }

    if manifest.is_none() && open.clean {
        report(
            &path,
            0,
            "the manifest does not match its checksum and is made anew",
        );
    }

    remove(&files.directory, &path)?;
    Ok((None, ends))
}

/// Returns the log start offset of the manifest, unless the leader epochs confirm that another
/// program has moved it to `claimed`.
fn start_by(
    manifest: &Manifest,
    claimed: Offset,
    files: &Files,
    open: &OpenLog,
    listing: &Listing,
) -> Result<Offset, Error> {
    let is_as_written =
        listing.length_of(names::LEADER_EPOCHS) == Some(manifest.epochs.encode().len() as u64);
    if claimed <= manifest.start && (is_as_written || !open.clean) {
        return Ok(manifest.start);
    }
    let first_epoch = read_epochs(files, open, listing)?
        .map(|epochs| epochs.first_start().unwrap_or(manifest.end));
    Ok(if first_epoch >= Some(claimed) {
        claimed.max(manifest.start)
    } else {
        manifest.start
    })
}

/// Returns `None` if the file does not have the epochs.
fn read_epochs(
    files: &Files,
    open: &OpenLog,
    listing: &Listing,
) -> Result<Option<LeaderEpochs>, Error> {
    let path = files.named(names::LEADER_EPOCHS);
    let content = files.directory.read_if_exists(&path)?.unwrap_or_default();
    if content.is_empty() {
        let has_records = listing
            .segments
            .iter()
            .any(|segment| segment.log.length > 0);
        // A crash before the first checkpoint leaves the file like this in the ordinary way.
        if has_records && open.clean {
            report(&path, 0, "the leader epochs are missing and are made anew");
        }
        let is_damaged = has_records
            && open
                .last_stop(open.recovery_point)
                .was_flushed(Offset::ZERO);
        return Ok((!is_damaged).then(LeaderEpochs::default));
    }

    let epochs = LeaderEpochs::decode(&String::from_utf8_lossy(&content));
    if let Err(checkpoint::Damage { position, why }) = &epochs {
        report(
            &path,
            *position as u64,
            &format!("{why}; the leader epochs are made anew"),
        );
    }
    Ok(epochs.ok())
}

/// Reports the log's line in the checkpoint of the log start offsets.
pub(super) fn report_log_start(files: &Files, open: &OpenLog, what: &str) {
    let path = files.directory.path.join(names::LOG_START_OFFSETS);
    let partition = &open.partition;
    let text = files.directory.fs.read(&path).unwrap_or_default();
    let line = format!("{} {} ", partition.topic, partition.partition);
    let position = String::from_utf8_lossy(&text).find(&line).unwrap_or(0);
    report(&path, position as u64, &format!("{partition} {what}"));
}
