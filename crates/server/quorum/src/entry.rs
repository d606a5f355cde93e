//! A Raft entry as a record batch, and back.
//!
//! Metadata is a batch of records with the value alone. A leader's first, blank entry is the
//! control record of a leader change. A membership is a batch of voters records, one for each set
//! of voters: two while a change is under way. Controllers that only listen, until they have caught
//! up, are in a tagged field that Kafka passes over.
use crate::{
    disk::invalid,
    raft_types::{
        Entry, EntryPayload, Membership, MetadataBatch, Voter, VoterEndpoint, VoterKey, log_id,
    },
};
use base::{CollectOrdered, LeaderEpoch, NodeId, Offset};
use bytes::Bytes;
use openraft::entry::RaftEntry as _;
use protocol::{
    Message as _,
    control_records::{
        VotersRecord,
        voters_record::{self, Endpoint, KRaftVersionFeature},
    },
};
use records::{
    BatchBuilder, Compression, ControlType, NewRecord, RecordBatch, Records,
    control::{Placement, leader_change},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};
use wire::{DecodeError, Reader, Sink as _};

/// The version of Kafka's VotersRecord.
pub(crate) const VOTERS_VERSION: i16 = 0;
/// Ours among the tagged fields of that record. Kafka counts its own from 0.
const LEARNERS_TAG: u32 = 10_000;

/// How many offsets the entry takes.
pub(crate) fn record_count(entry: &Entry) -> i64 {
    match &entry.payload {
        EntryPayload::Blank => 1,
        EntryPayload::Normal(batch) => {
            batch.records.len() as i64 + i64::from(batch.kraft_version.is_some())
        }
        EntryPayload::Membership(membership) => membership.get_joint_config().len() as i64,
    }
}

/// How many records the entry keeps in memory.
pub(crate) fn value_count(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(batch) => batch.records.len(),
        _ => 0,
    }
}

/// The value of a control record for the level of `kraft.version`: Kafka's KRaftVersionRecord,
/// version 0.
pub(crate) fn kraft_version_value(level: i16) -> [u8; 5] {
    let [high, low] = level.to_be_bytes();
    [0, 0, high, low, 0]
}

/// The entry at its place in the log. `leader` is who wrote it, `now_ms` is for entries that carry
/// no time.
pub(crate) fn encode(
    entry: &Entry,
    base_offset: Offset,
    leader: NodeId,
    now_ms: i64,
) -> io::Result<Bytes> {
    let term = entry.log_id.leader_id.term;
    let epoch = LeaderEpoch(i32::try_from(term).map_err(invalid)?);
    match &entry.payload {
        EntryPayload::Blank => {
            let placement = Placement {
                base_offset,
                partition_leader_epoch: epoch,
                timestamp: now_ms,
            };
            Ok(leader_change(placement, leader, &[leader], &[leader]))
        }
        EntryPayload::Normal(MetadataBatch {
            kraft_version: Some(level),
            timestamp_ms,
            ..
        }) => {
            let mut builder = builder(base_offset, epoch).control();
            let key = ControlType::KraftVersion.to_key();
            let value = kraft_version_value(*level);
            let record = NewRecord {
                timestamp: *timestamp_ms,
                key: Some(&key),
                value: Some(&value),
                ..NewRecord::default()
            };
            builder.append(&record).map_err(invalid)?;
            Ok(builder.build())
        }
        EntryPayload::Normal(batch) => {
            let mut builder = builder(base_offset, epoch);
            for value in &batch.records {
                let record = NewRecord {
                    timestamp: batch.timestamp_ms,
                    value: Some(value),
                    ..NewRecord::default()
                };
                builder.append(&record).map_err(invalid)?;
            }
            Ok(builder.build())
        }
        EntryPayload::Membership(membership) => {
            let mut builder = builder(base_offset, epoch).control();
            append_voters(&mut builder, membership, now_ms)?;
            Ok(builder.build())
        }
    }
}

fn builder(base_offset: Offset, epoch: LeaderEpoch) -> BatchBuilder {
    BatchBuilder::new(Compression::None)
        .base_offset(base_offset)
        .partition_leader_epoch(epoch)
}

/// One control record for each set of voters.
pub(crate) fn append_voters(
    builder: &mut BatchBuilder,
    membership: &Membership,
    now_ms: i64,
) -> io::Result<()> {
    let learners: BTreeSet<VoterKey> = membership.non_write_voter_ids().collect_set();
    for voters in membership.get_joint_config() {
        let mut value = voters_record(voters, membership)
            .to_bytes(VOTERS_VERSION)
            .map_err(invalid)?
            .to_vec();
        if !learners.is_empty() {
            // The record ends with the number of its tagged fields, which is 0.
            value.pop();
            value.put_varint(1);
            value.put_varint(LEARNERS_TAG);
            let learners = voters_record(&learners, membership)
                .to_bytes(VOTERS_VERSION)
                .map_err(invalid)?;
            value.put_varint(u32::try_from(learners.len()).map_err(invalid)?);
            value.put_slice(&learners);
        }

        let key = ControlType::KraftVoters.to_key();
        let record = NewRecord {
            timestamp: now_ms,
            key: Some(&key),
            value: Some(&value),
            ..NewRecord::default()
        };
        builder.append(&record).map_err(invalid)?;
    }
    Ok(())
}

/// The entry that a batch of the log holds. `index` is known from its place.
pub(crate) fn decode(batch: &RecordBatch, index: u64) -> io::Result<Entry> {
    let header = batch.header();
    let term = u64::try_from(header.partition_leader_epoch.0).map_err(invalid)?;
    let records = batch
        .records(records::DEFAULT_INFLATED_LIMIT)
        .map_err(invalid)?;
    let payload = if header.is_control() {
        control_payload(&records)?
    } else {
        metadata_payload(&records)?
    };
    Ok(Entry::new(log_id(term, index), payload))
}

fn metadata_payload(records: &Records) -> io::Result<EntryPayload> {
    let mut batch = MetadataBatch::default();
    for record in records {
        let record = record.map_err(invalid)?;
        batch.timestamp_ms = record.timestamp;
        let value = record
            .value
            .ok_or_else(|| invalid("a metadata record has no value"))?;
        batch.records.push(records.share(value));
    }
    Ok(EntryPayload::Normal(batch))
}

fn control_payload(records: &Records) -> io::Result<EntryPayload> {
    let mut configs = Vec::new();
    let mut nodes = BTreeMap::new();
    for record in records {
        let record = record.map_err(invalid)?;
        let control_type =
            ControlType::from_key(record.key.unwrap_or_default()).map_err(invalid)?;
        match control_type {
            ControlType::LeaderChange => return Ok(EntryPayload::Blank),
            ControlType::KraftVersion => {
                let mut value = Reader::new(records.share(record.value.unwrap_or_default()));
                value.read_i16().map_err(invalid)?;
                let kraft_version = Some(value.read_i16().map_err(invalid)?);
                let timestamp_ms = record.timestamp;
                return Ok(EntryPayload::Normal(MetadataBatch {
                    timestamp_ms,
                    kraft_version,
                    records: Vec::new(),
                }));
            }
            ControlType::KraftVoters => {
                let value = records.share(record.value.unwrap_or_default());
                configs.push(read_voters(&value, &mut nodes).map_err(invalid)?);
            }
            other => {
                return Err(invalid(format!(
                    "control record {other:?} does not belong in a metadata log"
                )));
            }
        }
    }

    Membership::new(configs, nodes)
        .map(EntryPayload::Membership)
        .map_err(|error| invalid(error.to_string()))
}

/// Kafka's record of one set of voters: who they are and where they listen.
pub(crate) fn voters_record(voters: &BTreeSet<VoterKey>, membership: &Membership) -> VotersRecord {
    let voter = |key: &VoterKey| {
        let endpoints = membership
            .get_node(key)
            .map_or_else(Vec::new, |voter| voter.endpoints.clone());
        let endpoints = endpoints.into_iter();
        let endpoints = endpoints.map(
            |VoterEndpoint {
                 listener,
                 host,
                 port,
             }| Endpoint {
                name: listener,
                host,
                port,
            },
        );
        voters_record::Voter {
            voter_id: key.id.0,
            voter_directory_id: key.directory,
            endpoints: endpoints.collect(),
            // Voter sets may change from level 1 on.
            kraft_version_feature: KRaftVersionFeature {
                min_supported_version: 0,
                max_supported_version: 1,
            },
        }
    };
    VotersRecord {
        version: VOTERS_VERSION,
        voters: voters.iter().map(voter).collect(),
    }
}

/// Returns the voters of a record. `nodes` gets them and those that only listen.
pub(crate) fn read_voters(
    value: &Bytes,
    nodes: &mut BTreeMap<VoterKey, Voter>,
) -> Result<BTreeSet<VoterKey>, DecodeError> {
    let record = VotersRecord::decode(&mut Reader::new(value.clone()), VOTERS_VERSION)?;
    // What is longer than the fields that Kafka knows has tagged fields in place of the 0 at the
    // end.
    let known = record.encoded_len(VOTERS_VERSION).unwrap_or(usize::MAX);
    if value.len() > known {
        let mut tagged = Reader::new(value.slice(known - 1..));
        tagged.read_tagged_fields(|tag, reader| {
            if tag != LEARNERS_TAG {
                return Ok(false);
            }
            let learners = VotersRecord::decode(reader, VOTERS_VERSION)?;
            take_voters(learners, nodes);
            Ok(true)
        })?;
    }
    Ok(take_voters(record, nodes))
}

pub(crate) fn take_voters(
    record: VotersRecord,
    nodes: &mut BTreeMap<VoterKey, Voter>,
) -> BTreeSet<VoterKey> {
    let mut keys = BTreeSet::new();
    for voter in record.voters {
        let key = VoterKey {
            id: NodeId(voter.voter_id),
            directory: voter.voter_directory_id,
        };
        let endpoints = voter.endpoints.into_iter();
        let endpoints = endpoints.map(|Endpoint { name, host, port }| VoterEndpoint {
            listener: name,
            host,
            port,
        });
        nodes.insert(
            key,
            Voter {
                endpoints: endpoints.collect(),
            },
        );
        keys.insert(key);
    }
    keys
}
