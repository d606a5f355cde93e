//! Learns the state of producers from a snapshot and the batches after it.
use super::{Log, Writer, read::Segment};
use crate::{
    Error, names::suffix, open_files::FileKind, producer_snapshot, producers::Producers,
    segment::HeaderScan, txn_index,
};
use base::Offset;
use std::{collections::BTreeSet, ops::Range};

impl Log {
    /// Learns about producers from the latest snapshot not beyond `max_snapshot` and the batches
    /// after it.
    ///
    /// With `reindex_from`, the transaction indexes have no entries for markers from there on and
    /// get them again.
    pub(super) fn reload_producers(
        &self,
        writer: &mut Writer,
        max_snapshot: Offset,
        reindex_from: Option<Offset>,
    ) -> Result<(), Error> {
        let start = self.log_start_offset();
        let (mut producers, from) = self.latest_snapshot(&writer.snapshots, max_snapshot)?;
        let unusable: Vec<_> = writer
            .snapshots
            .extract_if(..=max_snapshot.0, |offset| *offset > from.0)
            .collect();
        unusable
            .into_iter()
            .for_each(|offset| self.remove_snapshot(Offset(offset)));

        // Markers between a snapshot and the log start end transactions that are open in it.
        let from = if from == Offset::ZERO { start } else { from };
        let segments = if from < self.log_end_offset() {
            self.view.read().segments()
        } else {
            Vec::new()
        };

        for segment in segments {
            if matches!(&segment, Segment::Closed(closed) if closed.end <= from) {
                continue;
            }
            let segment = self.at_offset(segment, from);
            self.files.must_be_there(self.replay(
                &segment,
                from..Offset::MAX,
                reindex_from,
                &mut producers,
            ))?;
        }

        producers.stable_below(self.high_watermark().max(start));
        self.note_first_unstable(&producers);
        *self.producers.lock() = producers;
        Ok(())
    }

    /// Returns the latest snapshot up to `max` that can be read and that the segments continue,
    /// with its offset. Without one, that is zero.
    pub(super) fn latest_snapshot(
        &self,
        snapshots: &BTreeSet<i64>,
        max: Offset,
    ) -> Result<(Producers, Offset), Error> {
        let first = self.first_segment();
        for offset in snapshots
            .range(..=max.0)
            .rev()
            .copied()
            .map(Offset)
            .take_while(|offset| *offset >= first)
        {
            match producer_snapshot::decode(&self.files.read_or_empty(offset, suffix::SNAPSHOT)?) {
                Ok(producers) => return Ok((producers, offset)),
                Err(error) => {
                    let path = self.files.path(offset, suffix::SNAPSHOT);
                    tracing::warn!(path = %path.display(), %error, "the producer snapshot is broken and is not used");
                }
            }
        }
        Ok((Producers::default(), Offset::ZERO))
    }

    pub(super) fn replay(
        &self,
        segment: &Segment,
        offsets: Range<Offset>,
        reindex_from: Option<Offset>,
        producers: &mut Producers,
    ) -> Result<(), Error> {
        let base = segment.base();
        let position = self.position_before(segment, offsets.start)?;
        let file = self.files.open_to_read(base, FileKind::Log)?;
        let mut headers =
            HeaderScan::new(&*file, position, segment.size()).up_to(self.end_of(segment));
        while let Some((position, header)) = headers.next_sound(&self.files, base)? {
            if !offsets.contains(&header.last_offset()) || !header.has_producer_id() {
                continue;
            }

            // A damaged marker ends nothing. One that cannot be read just now must not count as
            // damaged.
            let body = match header
                .is_control()
                .then(|| self.read_body(base, position, &header))
            {
                None | Some(Err(Error::Corrupt { .. })) => bytes::Bytes::new(),
                Some(body) => body?,
            };

            let marker = super::append::read_marker(&header, || body).unwrap_or_default();
            let (completed, _) = producers.apply(&header, marker.as_ref());
            if let Some(completed) = completed.filter(|completed| !completed.committed)
                && reindex_from.is_some_and(|from| header.base_offset >= from)
            {
                let entry = txn_index::encode(&producers.aborted(&completed));
                self.add_aborted(segment, &entry)?;
            }
        }
        Ok(())
    }

    fn add_aborted(&self, segment: &Segment, entry: &[u8]) -> Result<(), Error> {
        let at = self.view.read().txn_index(segment.base()).length();
        self.write_txn_index(segment.base(), at, entry)?;
        self.view
            .write()
            .change_txn_index(segment.base(), |digest| digest.extend(entry));
        Ok(())
    }
}
