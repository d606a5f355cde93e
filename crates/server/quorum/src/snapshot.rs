//! Snapshots of the image in Kafka's checkpoint files (KIP-630): `<end offset>-<epoch>.checkpoint`
//! beside the log.
//!
//! A control batch with header and voters, batches of metadata records, a control batch with the
//! footer. The header carries, as a tagged field that Kafka passes over, what Raft must know
//! besides: the index of the last entry and the place of the membership. A file without its footer
//! is not a snapshot.
use crate::{
    checkpoints::SnapshotId,
    disk::invalid,
    entry,
    log_store::{Anchor, now_ms},
    raft_types::{LogId, Membership, SnapshotMeta, StoredMembership, Voter, VoterKey, log_id},
};
use base::{ColdSort, CollectOrdered, LeaderEpoch, Offset, TopicId};
use bytes::Bytes;
use metadata::{MetadataImage, Record, UncleanElection};
use protocol::{Message as _, control_records::VotersRecord};
use records::{
    BatchBuilder, Batches, Compression, ControlType, DEFAULT_INFLATED_LIMIT, NewRecord, RecordBatch,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};
use wire::{DecodeError, Reader, Sink};

/// Ours among the tagged fields of the header. Kafka counts its own from 0.
const RAFT_TAG: u32 = 10_000;
/// The voter of a log that has no record of voters.
const STATIC_VOTER_TAG: u32 = 10_001;
/// The unclean elections of the image.
const ELECTIONS_TAG: u32 = 10_002;
/// The newest so many of them are stored. They take about 3 MB, and Kafka reads batches of up to 8.
const MAX_ELECTIONS: usize = 100_000;
const BATCH_BYTES: usize = 1 << 20;
/// The level of `kraft.version` at which a quorum's voters are in records, as they are here. The
/// leader of Apache Kafka then brings the endpoints up to date by itself when it opens the folder.
pub(crate) const KRAFT_VERSION: i16 = 1;

#[derive(Clone, Debug)]
pub(crate) struct Snapshot {
    pub(crate) image: MetadataImage,
    pub(crate) meta: SnapshotMeta,
}

impl Snapshot {
    pub(crate) fn anchor(&self) -> Option<Anchor> {
        let last_log_id = self.meta.last_log_id?;
        Some(Anchor {
            last_log_id,
            end_offset: self.image.next_offset(),
        })
    }
}

pub(crate) fn encode(snapshot: &Snapshot) -> io::Result<Bytes> {
    let now_ms = now_ms();
    let mut raft = Vec::new();
    put_raft(&mut raft, snapshot)?;
    let mut fields = vec![(RAFT_TAG, Bytes::from(raft))];
    let membership = snapshot.meta.last_membership.membership();

    // Kafka takes no record of voters at level 0 of `kraft.version`.
    let is_static =
        snapshot.meta.last_membership.log_id().is_none() && membership.voter_ids().next().is_some();
    if is_static {
        let record = entry::voters_record(&membership.voter_ids().collect_set(), membership);
        fields.push((
            STATIC_VOTER_TAG,
            record.to_bytes(entry::VOTERS_VERSION).map_err(invalid)?,
        ));
    }

    fields.extend(elections_field(&snapshot.image));
    let header = header_value(now_ms, &fields)?;
    let voters = (!is_static).then_some(membership);
    encode_file(
        snapshot.image.epoch(),
        now_ms,
        &header,
        voters,
        &snapshot.image.to_records(),
    )
}

/// As Kafka writes it at the beginning of a log: without what Raft here must know.
pub(crate) fn encode_kafkas(
    last_contained_timestamp_ms: i64,
    voters: Option<&Membership>,
    records: &[Record],
) -> io::Result<Bytes> {
    let header = header_value(last_contained_timestamp_ms, &[])?;
    encode_file(LeaderEpoch(0), now_ms(), &header, voters, records)
}

fn encode_file(
    epoch: LeaderEpoch,
    now_ms: i64,
    header_value: &[u8],
    voters: Option<&Membership>,
    records: &[Record],
) -> io::Result<Bytes> {
    let mut file = Batcher::new(epoch);
    let mut header = file.next().control();
    append_control(
        &mut header,
        now_ms,
        ControlType::SnapshotHeader,
        header_value,
    )?;

    if let Some(voters) = voters {
        append_control(
            &mut header,
            now_ms,
            ControlType::KraftVersion,
            &entry::kraft_version_value(KRAFT_VERSION),
        )?;
        entry::append_voters(&mut header, voters, now_ms)?;
    }

    file.push(header);
    let mut batch = file.next();
    for record in records {
        let value = metadata::record::encode(record).map_err(invalid)?;
        let record = NewRecord {
            timestamp: now_ms,
            value: Some(&value),
            ..NewRecord::default()
        };
        batch.append(&record).map_err(invalid)?;
        if batch.uncompressed_size() >= BATCH_BYTES {
            file.push(batch);
            batch = file.next();
        }
    }

    if !batch.is_empty() {
        file.push(batch);
    }
    let mut footer = file.next().control();
    append_control(&mut footer, now_ms, ControlType::SnapshotFooter, &[0, 0, 0])?;
    file.push(footer);
    Ok(Bytes::from(file.contents))
}

/// Offsets in a snapshot only count its own records.
struct Batcher {
    contents: Vec<u8>,
    next_offset: Offset,
    epoch: LeaderEpoch,
}

impl Batcher {
    fn new(epoch: LeaderEpoch) -> Self {
        Self {
            contents: Vec::new(),
            next_offset: Offset::ZERO,
            epoch,
        }
    }

    fn next(&self) -> BatchBuilder {
        BatchBuilder::new(Compression::None)
            .base_offset(self.next_offset)
            .partition_leader_epoch(self.epoch)
    }

    fn push(&mut self, batch: BatchBuilder) {
        self.next_offset = self.next_offset.plus(i64::from(batch.record_count()));
        self.contents.extend_from_slice(&batch.build());
    }
}

fn append_control(
    batch: &mut BatchBuilder,
    now_ms: i64,
    control: ControlType,
    value: &[u8],
) -> io::Result<()> {
    let key = control.to_key();
    let record = NewRecord {
        timestamp: now_ms,
        key: Some(&key),
        value: Some(value),
        ..NewRecord::default()
    };
    batch.append(&record).map_err(invalid)
}

/// Kafka's SnapshotHeaderRecord, version 0.
fn header_value(
    last_contained_timestamp_ms: i64,
    tagged_fields: &[(u32, Bytes)],
) -> io::Result<Vec<u8>> {
    let mut header = Vec::new();
    header.put_i16(0);
    header.put_i64(last_contained_timestamp_ms);
    header.put_varint(u32::try_from(tagged_fields.len()).map_err(invalid)?);
    for (tag, value) in tagged_fields {
        header.put_varint(*tag);
        header.put_varint(u32::try_from(value.len()).map_err(invalid)?);
        header.put_slice(value);
    }
    Ok(header)
}

fn elections_field(image: &MetadataImage) -> Option<(u32, Bytes)> {
    let mut elections: Vec<_> = image.all_unclean_elections().collect();
    elections.cold_sort_by_key(|(.., election)| election.timestamp_ms);
    let mut value = Vec::new();
    for (topic, index, election) in elections.iter().rev().take(MAX_ELECTIONS) {
        value.put_slice(topic.0.as_bytes());
        value.put_i32(*index);
        value.put_i32(election.leader_epoch.0);
        value.put_i64(election.timestamp_ms);
        value.push(election.is_same_leader.into());
    }
    (!value.is_empty()).then(|| (ELECTIONS_TAG, value.into()))
}

fn read_election(reader: &mut Reader) -> Result<(TopicId, i32, UncleanElection), DecodeError> {
    let topic = TopicId(reader.read_uuid()?);
    let index = reader.read_i32()?;
    let leader_epoch = LeaderEpoch(reader.read_i32()?);
    let timestamp_ms = reader.read_i64()?;
    Ok((
        topic,
        index,
        UncleanElection {
            leader_epoch,
            timestamp_ms,
            is_same_leader: reader.read_bool()?,
        },
    ))
}

fn put_raft(value: &mut Vec<u8>, snapshot: &Snapshot) -> io::Result<()> {
    value.put_i64(snapshot.image.next_offset().0);
    value.put_i32(snapshot.image.epoch().0);
    put_log_id(value, snapshot.meta.last_log_id)?;
    put_log_id(value, *snapshot.meta.last_membership.log_id())
}

fn put_log_id(value: &mut Vec<u8>, id: Option<LogId>) -> io::Result<()> {
    let (term, index) = match id {
        Some(id) => (
            id.leader_id.term.try_into().map_err(invalid)?,
            id.index.try_into().map_err(invalid)?,
        ),
        None => (-1, -1),
    };
    value.put_i64(term);
    value.put_i64(index);
    Ok(())
}

fn read_log_id(reader: &mut Reader) -> Result<Option<LogId>, DecodeError> {
    let term = reader.read_i64()?;
    let index = reader.read_i64()?;
    Ok(u64::try_from(term)
        .ok()
        .zip(u64::try_from(index).ok())
        .map(|(term, index)| log_id(term, index)))
}

pub(crate) fn decode(contents: Bytes) -> io::Result<Snapshot> {
    let mut reading = read_whole(contents)?;
    let raft = reading
        .raft
        .ok_or_else(|| invalid("the snapshot has no header of ours"))?;
    reading.voters.extend(
        raft.static_voter
            .map(|record| entry::take_voters(record, &mut reading.nodes)),
    );

    let membership = Membership::new(reading.voters, reading.nodes)
        .map_err(|error| invalid(error.to_string()))?;
    let last_membership = StoredMembership::new(raft.membership, membership);
    let image = image_of(reading.records, reading.elections, raft.id)?;
    Ok(Snapshot {
        image,
        meta: SnapshotMeta {
            last_log_id: raft.last_log_id,
            last_membership,
        },
    })
}

/// A checkpoint of a broker that is no voter: as Kafka writes it, without what Raft here must know.
pub(crate) fn encode_observed(snapshot: &Snapshot) -> io::Result<Bytes> {
    let now_ms = now_ms();
    let voters = Some(snapshot.meta.last_membership.membership());
    let voters = voters.filter(|voters| voters.voter_ids().next().is_some());
    encode_file(
        snapshot.image.epoch(),
        now_ms,
        &header_value(now_ms, elections_field(&snapshot.image).as_slice())?,
        voters,
        &snapshot.image.to_records(),
    )
}

/// A whole checkpoint, whoever wrote it. Its name says where it ends.
pub(crate) fn decode_observed(contents: Bytes, id: SnapshotId) -> io::Result<Snapshot> {
    let reading = read_whole(contents)?;
    let voters = match reading.voters.is_empty() {
        true => Membership::default(),
        false => Membership::new(reading.voters, reading.nodes)
            .map_err(|error| invalid(error.to_string()))?,
    };
    let image = image_of(reading.records, reading.elections, id)?;
    let meta = SnapshotMeta {
        last_log_id: None,
        last_membership: StoredMembership::new(None, voters),
    };
    Ok(Snapshot { image, meta })
}

fn image_of(
    records: Vec<Record>,
    elections: Elections,
    id: SnapshotId,
) -> io::Result<MetadataImage> {
    let image = MetadataImage::from_snapshot(records.into_iter().map(Ok), id.end_offset, id.epoch);
    let mut image = image.map_err(|error: metadata::Error| invalid(error))?;
    for (topic, index, election) in elections {
        image.add_unclean_election(topic, index, election);
    }
    Ok(image)
}

/// The metadata records of a whole file, whoever wrote it.
pub(crate) fn records(contents: Bytes) -> io::Result<Vec<Record>> {
    read_whole(contents).map(|reading| reading.records)
}

pub(crate) fn read_whole(contents: Bytes) -> io::Result<ReadProgress> {
    let mut reading = ReadProgress::default();
    let mut batches = Batches::new(contents);
    for batch in &mut batches {
        let batch = batch.map_err(invalid)?;
        batch.verify_crc().map_err(invalid)?;
        reading.read(&batch)?;
    }
    if batches.partial_tail() > 0 || !reading.footer {
        return Err(invalid("the snapshot is cut off"));
    }
    Ok(reading)
}

type Elections = Vec<(TopicId, i32, UncleanElection)>;

/// What the header says in our tagged field.
struct RaftState {
    id: SnapshotId,
    last_log_id: Option<LogId>,
    membership: Option<LogId>,
    static_voter: Option<VotersRecord>,
}

#[derive(Default)]
pub(crate) struct ReadProgress {
    raft: Option<RaftState>,
    voters: Vec<BTreeSet<VoterKey>>,
    nodes: BTreeMap<VoterKey, Voter>,
    records: Vec<Record>,
    elections: Elections,
    footer: bool,
}

impl ReadProgress {
    /// Whether it has no header of ours.
    pub(crate) fn is_of_another(&self) -> bool {
        self.raft.is_none()
    }

    fn read(&mut self, batch: &RecordBatch) -> io::Result<()> {
        let records = batch.records(DEFAULT_INFLATED_LIMIT).map_err(invalid)?;
        for record in &records {
            let record = record.map_err(invalid)?;
            let value = records.share(record.value.unwrap_or_default());
            if batch.header().is_control() {
                let control =
                    ControlType::from_key(record.key.unwrap_or_default()).map_err(invalid)?;
                self.control(control, value).map_err(invalid)?;
            } else {
                self.records
                    .push(metadata::record::decode(value).map_err(invalid)?);
            }
        }
        Ok(())
    }

    fn control(&mut self, control: ControlType, value: Bytes) -> Result<(), DecodeError> {
        match control {
            ControlType::SnapshotHeader => self.raft = read_header(value, &mut self.elections)?,
            ControlType::KraftVoters => {
                let voters = entry::read_voters(&value, &mut self.nodes)?;
                self.voters.push(voters);
            }
            ControlType::SnapshotFooter => self.footer = true,
            _ => {}
        }
        Ok(())
    }
}

fn read_header(value: Bytes, elections: &mut Elections) -> Result<Option<RaftState>, DecodeError> {
    let mut reader = Reader::new(value);
    reader.read_i16()?;
    reader.read_i64()?;
    let mut raft = None;
    let mut static_voter = None;
    reader.read_tagged_fields(|tag, reader| {
        if tag == STATIC_VOTER_TAG {
            static_voter = Some(VotersRecord::decode(reader, entry::VOTERS_VERSION)?);
            return Ok(true);
        }

        if tag == ELECTIONS_TAG {
            while reader.remaining() > 0 {
                elections.push(read_election(reader)?);
            }
            return Ok(true);
        }

        if tag != RAFT_TAG {
            return Ok(false);
        }
        let id = SnapshotId {
            end_offset: Offset(reader.read_i64()?),
            epoch: LeaderEpoch(reader.read_i32()?),
        };
        raft = Some((id, read_log_id(reader)?, read_log_id(reader)?));
        Ok(true)
    })?;
    Ok(raft.map(|(id, last_log_id, membership)| RaftState {
        id,
        last_log_id,
        membership,
        static_voter,
    }))
}
