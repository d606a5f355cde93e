//! The cleaner's work on one batch: notes its keys, and removes the records that the
//! [rules](super::retained) do not keep.
use super::{
    key_map::{Fingerprint, KeyHasher, KeyMap},
    retained::{Kind, RetainedRecords, Retention, Rules, Verdict},
    transactions::Transactions,
};
use crate::{AbandonedOffsets, Log};
use base::Offset;
use records::{
    BatchHeader, Codec, Compression, KeyedRecord, RecordBatch, RecordVisitor, recompress,
    retain_records, visit_records,
};

/// How much a batch may inflate to was decided when it was appended. It is read piece by piece.
const NO_LIMIT: usize = usize::MAX;

/// Keys of a batch with more records are not gathered before they are looked up.
const GATHERED_RECORDS: i32 = 1 << 16;

/// Records of a batch that may be in memory together without their compression, in bytes.
const SMALL: usize = 1 << 20;

#[derive(Debug)]
pub(super) struct BatchFilter {
    hasher: KeyHasher,
    /// Memory for the keys of one batch.
    gathered: Vec<(Fingerprint, KeyedRecord)>,
    pub(super) records_without_key: u64,
}

/// What is left of a batch.
pub(super) enum Outcome {
    Unchanged,
    Emptied,
    Removed,
    Rewritten(RecordBatch),
}

impl BatchFilter {
    pub(super) fn new(hasher: KeyHasher) -> Self {
        Self {
            hasher,
            gathered: Vec::new(),
            records_without_key: 0,
        }
    }

    /// Returns the offset of the first record for whose key there is no room.
    ///
    /// A batch that turns out to be unreadable must not leave keys in the map: readers could not
    /// get the records for which older ones would go.
    pub(super) fn map_batch(
        &mut self,
        keys: &mut KeyMap,
        header: &BatchHeader,
        body: &[u8],
        first_dirty: Offset,
    ) -> Option<Offset> {
        let is_long = header.record_count > GATHERED_RECORDS;
        let gathered = match is_long {
            true => self.visit(header, body, |_, _| {}).map(|()| Vec::new()),
            false => self.gather(header, body),
        };
        let gathered = gathered.ok()?;
        keys.touch(&gathered);

        let mut full_at = None;
        let mut insert = |record: KeyedRecord, key| {
            let counts = record.has_key && record.offset >= first_dirty;
            if counts && full_at.is_none() && !keys.insert(key, record.offset) {
                full_at = Some(record.offset);
            }
        };
        gathered
            .iter()
            .for_each(|(key, record)| insert(*record, *key));
        if is_long {
            self.visit(header, body, insert).ok()?;
        }

        self.gathered = gathered;
        full_at
    }

    /// With `has_unread`, an earlier batch could not be read, so tombstones stay.
    pub(super) fn clean(
        &mut self,
        header: &BatchHeader,
        body: &[u8],
        kind: Kind,
        rules: &Rules<'_>,
        has_unread: bool,
    ) -> Result<Outcome, records::Error> {
        // New replicas learn of the loss from this batch.
        if AbandonedOffsets::of_batch(header).is_some() {
            return Ok(Outcome::Unchanged);
        }

        let mut staying = Bits::default();
        let stay = rules.for_batch(header, kind);
        let inflated = if stay == Retention::ByKey {
            inflate_small(header, body)
        } else {
            None
        };
        let (plain, records) = inflated
            .as_ref()
            .map_or((header, body), |batch| (batch.header(), batch.body_slice()));
        let kept = match stay {
            Retention::None => Ok(RetainedRecords::default()),
            Retention::All => {
                staying.all = true;
                Ok(RetainedRecords {
                    records: header.record_count,
                    has_tombstone: false,
                })
            }
            Retention::ByKey => {
                self.choose_records(plain, records, rules, has_unread, &mut staying)
            }
        };
        kept.and_then(|kept| match rules.verdict(header, kind, kept) {
            Verdict::Unchanged => Ok(Outcome::Unchanged),
            Verdict::Emptied => Ok(Outcome::Emptied),
            Verdict::Removed => Ok(Outcome::Removed),
            Verdict::Rewritten { delete_horizon } => {
                let keep = |index| staying.get(index);
                let mut batch = retain_records(plain, records, NO_LIMIT, delete_horizon, keep)?;
                if inflated.is_some() {
                    batch = recompress(&batch, Codec::new(header.compression()?), NO_LIMIT)?;
                }
                Ok(Outcome::Rewritten(batch))
            }
        })
    }

    fn choose_records(
        &mut self,
        header: &BatchHeader,
        body: &[u8],
        rules: &Rules<'_>,
        keeps_tombstones: bool,
        staying: &mut Bits,
    ) -> Result<RetainedRecords, records::Error> {
        let mut kept = RetainedRecords::default();
        let mut without_key = 0;
        let mut choose = |record: KeyedRecord, key| {
            let stays = rules.keeps(header, &record, key, keeps_tombstones);
            staying.push(stays);
            kept.records += i32::from(stays);
            kept.has_tombstone |= stays && !record.has_value;
            without_key += u64::from(!stays && !record.has_key);
        };

        if header.record_count > GATHERED_RECORDS {
            self.visit(header, body, choose)?;
        } else {
            let gathered = self.gather(header, body)?;
            rules.keys.touch(&gathered);
            gathered
                .iter()
                .for_each(|(key, record)| choose(*record, *key));
            self.gathered = gathered;
        }

        self.records_without_key += without_key;
        Ok(kept)
    }

    /// The keys of a batch that is not long.
    fn gather(
        &mut self,
        header: &BatchHeader,
        body: &[u8],
    ) -> Result<Vec<(Fingerprint, KeyedRecord)>, records::Error> {
        let mut gathered = std::mem::take(&mut self.gathered);
        gathered.clear();
        self.visit(header, body, |record, key| gathered.push((key, record)))?;
        Ok(gathered)
    }

    fn visit(
        &self,
        header: &BatchHeader,
        body: &[u8],
        each: impl FnMut(KeyedRecord, Fingerprint),
    ) -> Result<(), records::Error> {
        let mut fingerprints = Fingerprints {
            empty: self.hasher,
            current: self.hasher,
            each,
        };
        visit_records(header, body, NO_LIMIT, &mut fingerprints)
    }
}

/// The batch without its compression, if it has one and is small. So its records are inflated once
/// and not twice.
fn inflate_small(header: &BatchHeader, body: &[u8]) -> Option<RecordBatch> {
    if header.compression().ok()? == Compression::None || body.len() > SMALL {
        return None;
    }
    let bytes = [&header.to_bytes()[..], body].concat();
    let batch = RecordBatch::parse(bytes.into()).ok()?;
    recompress(&batch, Codec::new(Compression::None), SMALL).ok()
}

pub(super) fn kind_of(header: &BatchHeader, body: &[u8], transactions: &mut Transactions) -> Kind {
    if header.is_control() {
        let marker = Log::read_marker(header, body);
        return Kind::Control(transactions.note_control(header, marker.as_ref()));
    }
    if transactions.note_data(header) {
        Kind::Aborted
    } else {
        Kind::Data
    }
}

/// Makes a fingerprint of each key.
struct Fingerprints<F> {
    empty: KeyHasher,
    current: KeyHasher,
    each: F,
}

impl<F: FnMut(KeyedRecord, Fingerprint)> RecordVisitor for Fingerprints<F> {
    fn key_piece(&mut self, piece: &[u8]) {
        self.current.write(piece);
    }

    fn record(&mut self, record: KeyedRecord) {
        let key = std::mem::replace(&mut self.current, self.empty).finish();
        (self.each)(record, key);
    }
}

/// Which records of a batch stay, by index.
#[derive(Debug, Default)]
struct Bits {
    all: bool,
    length: usize,
    words: Vec<u64>,
}

impl Bits {
    fn push(&mut self, bit: bool) {
        if self.length.is_multiple_of(64) {
            self.words.push(0);
        }
        self.words[self.length / 64] |= u64::from(bit) << (self.length % 64);
        self.length += 1;
    }

    fn get(&self, index: i32) -> bool {
        let index = index as usize;
        self.all || self.words[index / 64] >> (index % 64) & 1 == 1
    }
}
