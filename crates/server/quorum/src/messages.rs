//! Pure: the messages between controllers, and how they are written.
//!
//! Each message names the cluster and the voter that it is for. So a controller that got the
//! address of another, or that lost its disk and is a new voter, never takes part under a wrong
//! name.
//!
//! Entries travel as the record batches of the log, without their offsets: the receiver knows those
//! from its own log.
use crate::{
    disk::invalid,
    entry,
    raft_types::{Entry, LogId, Metadata, Vote, VoterEndpoint, VoterKey, log_id},
};
use base::{NodeId, Offset};
use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest, VoteResponse};
use records::RecordBatch;
use std::io;
use uuid::Uuid;
use wire::{DecodeError, Reader, Sink};

const VERSION: i16 = 0;
/// Entries of one message, in bytes, beyond which the rest waits for the next. One entry may have
/// more.
const MAX_ENTRY_BYTES: usize = 4 << 20;

/// From whom a message comes is in its vote. This says whom it is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Recipient {
    pub(crate) cluster_id: String,
    pub(crate) voter: VoterKey,
}

#[derive(Clone, Debug)]
pub(crate) enum Message {
    Vote {
        request: VoteRequest<Metadata>,
        /// Whether the leader of the term before has asked the candidate to take over.
        is_transfer: bool,
    },
    PreVote(VoteRequest<Metadata>),
    Append(AppendEntriesRequest<Metadata>),
    Snapshot(SnapshotPart),
    TransferLeader(TransferLeaderRequest<Metadata>),
    Moved(MovedVoter),
    /// The receiver refuses it unless this is the id of its own run.
    Run(Uuid),
    /// Asks for the receiver's last entry.
    LastEntry,
}

impl Message {
    /// Returns the vote of a sender that leads or stands for election.
    pub(crate) fn vote(&self) -> Option<&Vote> {
        match self {
            Self::Vote { request, .. } | Self::PreVote(request) => Some(&request.vote),
            Self::Append(request) => Some(&request.vote),
            Self::Snapshot(part) => Some(&part.vote),
            Self::TransferLeader(_) | Self::Moved(_) | Self::Run(_) | Self::LastEntry => None,
        }
    }
}

/// A voter that listens elsewhere than the log says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MovedVoter {
    pub(crate) key: VoterKey,
    pub(crate) endpoints: Vec<VoterEndpoint>,
}

/// A piece of a checkpoint file. The last one is followed by nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotPart {
    pub(crate) vote: Vote,
    pub(crate) position: u64,
    pub(crate) bytes: Bytes,
    pub(crate) is_last: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Vote(VoteResponse<Metadata>),
    Append(AppendAnswer),
    /// The receiver's vote once it has the whole snapshot.
    Snapshot(Option<Vote>),
    TransferLeader {
        is_accepted: bool,
    },
    /// Whether the receiver leads, and all know the new address.
    Moved {
        is_accepted: bool,
    },
    SameRun,
}

/// What a follower made of entries. It names none of them, because the leader knows what it sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AppendAnswer {
    Success,
    /// The follower lacks the entry before the first one that was sent.
    Conflict,
    HigherVote(Vote),
}

const VOTE: i8 = 1;
const PRE_VOTE: i8 = 2;
const APPEND: i8 = 3;
const SNAPSHOT: i8 = 4;
const TRANSFER_LEADER: i8 = 5;
const MOVED: i8 = 6;
const RUN: i8 = 7;
const LAST_ENTRY: i8 = 8;

const SUCCESS: i8 = 0;
const CONFLICT: i8 = 2;
const HIGHER_VOTE: i8 = 3;

fn put_key(bytes: &mut Vec<u8>, key: VoterKey) {
    bytes.put_i32(key.id.0);
    bytes.put_uuid(key.directory);
}

fn read_key(reader: &mut Reader) -> Result<VoterKey, DecodeError> {
    Ok(VoterKey {
        id: NodeId(reader.read_i32()?),
        directory: reader.read_uuid()?,
    })
}

fn put_vote(bytes: &mut Vec<u8>, vote: &Vote) {
    bytes.put_i64(vote.leader_id.term.cast_signed());
    put_key(bytes, vote.leader_id.voted_for);
    bytes.put_bool(vote.committed);
}

fn read_vote(reader: &mut Reader) -> Result<Vote, DecodeError> {
    let term = reader.read_i64()?.cast_unsigned();
    let key = read_key(reader)?;
    Ok(if reader.read_bool()? {
        Vote::new_committed(term, key)
    } else {
        Vote::new(term, key)
    })
}

fn put_log_id(bytes: &mut Vec<u8>, id: Option<LogId>) {
    bytes.put_bool(id.is_some());
    if let Some(id) = id {
        bytes.put_i64(id.leader_id.term.cast_signed());
        bytes.put_i64(id.index.cast_signed());
    }
}

fn read_log_id(reader: &mut Reader) -> Result<Option<LogId>, DecodeError> {
    if !reader.read_bool()? {
        return Ok(None);
    }
    Ok(Some(log_id(
        reader.read_i64()?.cast_unsigned(),
        reader.read_i64()?.cast_unsigned(),
    )))
}

fn put_vote_request(bytes: &mut Vec<u8>, request: &VoteRequest<Metadata>, is_transfer: bool) {
    put_vote(bytes, &request.vote);
    put_log_id(bytes, request.last_log_id);
    bytes.put_bool(is_transfer);
}

/// Returns the request, and whether it belongs to a transfer of leadership.
fn read_vote_request(reader: &mut Reader) -> Result<(VoteRequest<Metadata>, bool), DecodeError> {
    let request = VoteRequest::new(read_vote(reader)?, read_log_id(reader)?);
    Ok((request, reader.read_bool()?))
}

/// Writes a message. Of many entries, only the first are written; the second part of the result is
/// the last of them then.
pub(crate) fn encode(
    to: &Recipient,
    message: &Message,
    now_ms: i64,
) -> io::Result<(Bytes, Option<LogId>)> {
    let mut bytes = Vec::new();
    bytes.put_i16(VERSION);
    bytes.put_string(&to.cluster_id, true).map_err(invalid)?;
    put_key(&mut bytes, to.voter);

    let mut last_sent = None;
    match message {
        Message::Vote {
            request,
            is_transfer,
        } => {
            bytes.put_i8(VOTE);
            put_vote_request(&mut bytes, request, *is_transfer);
        }
        Message::PreVote(request) => {
            bytes.put_i8(PRE_VOTE);
            put_vote_request(&mut bytes, request, false);
        }
        Message::Append(request) => {
            bytes.put_i8(APPEND);
            put_vote(&mut bytes, &request.vote);
            put_log_id(&mut bytes, request.prev_log_id);
            put_log_id(&mut bytes, request.leader_commit);
            last_sent = put_entries(&mut bytes, request, now_ms)?;
        }
        Message::Snapshot(part) => {
            bytes.put_i8(SNAPSHOT);
            put_vote(&mut bytes, &part.vote);
            bytes.put_i64(part.position.cast_signed());
            bytes.put_bool(part.is_last);
            bytes.put_byte_field(&part.bytes, true).map_err(invalid)?;
        }
        Message::TransferLeader(request) => {
            bytes.put_i8(TRANSFER_LEADER);
            put_vote(&mut bytes, request.from_leader());
            put_key(&mut bytes, *request.to_node_id());
            put_log_id(&mut bytes, request.last_log_id().copied());
        }
        Message::Run(id) => {
            bytes.put_i8(RUN);
            bytes.put_uuid(*id);
        }
        Message::LastEntry => bytes.put_i8(LAST_ENTRY),
        Message::Moved(voter) => {
            bytes.put_i8(MOVED);
            put_key(&mut bytes, voter.key);
            for VoterEndpoint {
                listener,
                host,
                port,
            } in &voter.endpoints
            {
                bytes.put_string(listener, true).map_err(invalid)?;
                bytes.put_string(host, true).map_err(invalid)?;
                bytes.put_i32(i32::from(*port));
            }
        }
    }
    Ok((Bytes::from(bytes), last_sent))
}

fn put_entries(
    bytes: &mut Vec<u8>,
    request: &AppendEntriesRequest<Metadata>,
    now_ms: i64,
) -> io::Result<Option<LogId>> {
    let leader = request.vote.leader_id.voted_for.id;
    let start = bytes.len();
    let mut last_sent = None;
    for (number, entry) in request.entries.iter().enumerate() {
        if bytes.len() - start > MAX_ENTRY_BYTES {
            last_sent = Some(request.entries[number - 1].log_id);
            break;
        }
        let batch = entry::encode(entry, Offset::ZERO, leader, now_ms)?;
        bytes.put_i64(entry.log_id.index.cast_signed());
        bytes.put_byte_field(&batch, true).map_err(invalid)?;
    }
    Ok(last_sent)
}

pub(crate) fn decode(bytes: Bytes) -> io::Result<(Recipient, Message)> {
    let mut reader = Reader::new(bytes);
    let reader = &mut reader;
    let version = reader.read_i16().map_err(invalid)?;
    if version != VERSION {
        return Err(invalid(format!(
            "a message between controllers has version {version}, expected {VERSION}"
        )));
    }

    let recipient = read_recipient(reader).map_err(invalid)?;
    let message = match reader.read_i8().map_err(invalid)? {
        VOTE => {
            let (request, is_transfer) = read_vote_request(reader).map_err(invalid)?;
            Message::Vote {
                request,
                is_transfer,
            }
        }
        PRE_VOTE => {
            let (request, _) = read_vote_request(reader).map_err(invalid)?;
            Message::PreVote(request)
        }
        APPEND => Message::Append(read_append(reader)?),
        SNAPSHOT => Message::Snapshot(read_snapshot_part(reader).map_err(invalid)?),
        TRANSFER_LEADER => Message::TransferLeader(read_transfer(reader).map_err(invalid)?),
        MOVED => Message::Moved(read_moved(reader)?),
        RUN => Message::Run(reader.read_uuid().map_err(invalid)?),
        LAST_ENTRY => Message::LastEntry,
        other => {
            return Err(invalid(format!(
                "there is no message {other} between controllers"
            )));
        }
    };
    reader.finish().map_err(invalid)?;
    Ok((recipient, message))
}

fn read_recipient(reader: &mut Reader) -> Result<Recipient, DecodeError> {
    Ok(Recipient {
        cluster_id: reader.read_string(true)?.to_string(),
        voter: read_key(reader)?,
    })
}

fn read_append(reader: &mut Reader) -> io::Result<AppendEntriesRequest<Metadata>> {
    let vote = read_vote(reader).map_err(invalid)?;
    let prev_log_id = read_log_id(reader).map_err(invalid)?;
    let leader_commit = read_log_id(reader).map_err(invalid)?;
    let mut entries: Vec<Entry> = Vec::new();
    while !reader.is_empty() {
        let index = reader.read_i64().map_err(invalid)?.cast_unsigned();
        let before = entries.last().map(|entry| entry.log_id).or(prev_log_id);
        let expected = before.map_or(0, |before| before.index.wrapping_add(1));
        if index != expected {
            return Err(invalid(format!(
                "entry {index} was sent where {expected} comes next"
            )));
        }
        let batch =
            RecordBatch::parse(reader.read_bytes(true).map_err(invalid)?).map_err(invalid)?;
        batch.verify_crc().map_err(invalid)?;
        entries.push(entry::decode(&batch, index)?);
    }

    Ok(AppendEntriesRequest {
        vote,
        prev_log_id,
        entries,
        leader_commit,
    })
}

fn read_snapshot_part(reader: &mut Reader) -> Result<SnapshotPart, DecodeError> {
    Ok(SnapshotPart {
        vote: read_vote(reader)?,
        position: reader.read_i64()?.cast_unsigned(),
        is_last: reader.read_bool()?,
        bytes: reader.read_bytes(true)?,
    })
}

fn read_transfer(reader: &mut Reader) -> Result<TransferLeaderRequest<Metadata>, DecodeError> {
    Ok(TransferLeaderRequest::new(
        read_vote(reader)?,
        read_key(reader)?,
        read_log_id(reader)?,
    ))
}

fn read_moved(reader: &mut Reader) -> io::Result<MovedVoter> {
    let key = read_key(reader).map_err(invalid)?;
    let mut endpoints = Vec::new();
    while !reader.is_empty() {
        let listener = reader.read_string(true).map_err(invalid)?.detached();
        let host = reader.read_string(true).map_err(invalid)?.detached();
        let port = u16::try_from(reader.read_i32().map_err(invalid)?).map_err(invalid)?;
        endpoints.push(VoterEndpoint {
            listener,
            host,
            port,
        });
    }
    Ok(MovedVoter { key, endpoints })
}

pub(crate) fn encode_answer(answer: &Answer) -> Bytes {
    let mut bytes = Vec::new();
    match answer {
        Answer::Vote(response) => {
            bytes.put_i8(VOTE);
            put_vote(&mut bytes, &response.vote);
            put_log_id(&mut bytes, response.last_log_id);
            bytes.put_bool(response.vote_granted);
        }
        Answer::Append(response) => {
            bytes.put_i8(APPEND);
            match response {
                AppendAnswer::Success => bytes.put_i8(SUCCESS),
                AppendAnswer::Conflict => bytes.put_i8(CONFLICT),
                AppendAnswer::HigherVote(vote) => {
                    bytes.put_i8(HIGHER_VOTE);
                    put_vote(&mut bytes, vote);
                }
            }
        }
        Answer::Snapshot(vote) => {
            bytes.put_i8(SNAPSHOT);
            bytes.put_bool(vote.is_some());
            if let Some(vote) = vote {
                put_vote(&mut bytes, vote);
            }
        }
        Answer::TransferLeader { is_accepted } => {
            bytes.put_i8(TRANSFER_LEADER);
            bytes.put_bool(*is_accepted);
        }
        Answer::Moved { is_accepted } => {
            bytes.put_i8(MOVED);
            bytes.put_bool(*is_accepted);
        }
        Answer::SameRun => bytes.put_i8(RUN),
    }
    Bytes::from(bytes)
}

pub(crate) fn decode_answer(bytes: Bytes) -> io::Result<Answer> {
    let mut reader = Reader::new(bytes);
    let answer = read_answer(&mut reader).map_err(invalid)?;
    reader.finish().map_err(invalid)?;
    answer.ok_or_else(|| invalid("a controller gave an answer that is not known"))
}

fn read_answer(reader: &mut Reader) -> Result<Option<Answer>, DecodeError> {
    let answer = match reader.read_i8()? {
        VOTE => {
            let vote = read_vote(reader)?;
            let last_log_id = read_log_id(reader)?;
            Answer::Vote(VoteResponse::new(vote, last_log_id, reader.read_bool()?))
        }
        APPEND => Answer::Append(match reader.read_i8()? {
            SUCCESS => AppendAnswer::Success,
            CONFLICT => AppendAnswer::Conflict,
            HIGHER_VOTE => AppendAnswer::HigherVote(read_vote(reader)?),
            _ => return Ok(None),
        }),
        SNAPSHOT => Answer::Snapshot(if reader.read_bool()? {
            Some(read_vote(reader)?)
        } else {
            None
        }),
        TRANSFER_LEADER => Answer::TransferLeader {
            is_accepted: reader.read_bool()?,
        },
        MOVED => Answer::Moved {
            is_accepted: reader.read_bool()?,
        },
        RUN => Answer::SameRun,
        _ => return Ok(None),
    };
    Ok(Some(answer))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft_types::{EntryPayload, MetadataBatch};
    use openraft::entry::RaftEntry as _;
    use uuid::Uuid;

    fn key(id: i32) -> VoterKey {
        VoterKey {
            id: NodeId(id),
            directory: Uuid::from_u128(100 + id as u128),
        }
    }

    fn recipient() -> Recipient {
        Recipient {
            cluster_id: "c".to_owned(),
            voter: key(2),
        }
    }

    fn record(size: usize) -> EntryPayload {
        let records = vec![Bytes::from(vec![7; size])];
        EntryPayload::Normal(MetadataBatch {
            timestamp_ms: 5,
            records,
            kraft_version: None,
        })
    }

    fn append(payloads: Vec<EntryPayload>) -> AppendEntriesRequest<Metadata> {
        let entries = payloads
            .into_iter()
            .zip(8..)
            .map(|(payload, index)| Entry::new(log_id(3, index), payload));
        AppendEntriesRequest {
            vote: Vote::new_committed(3, key(1)),
            prev_log_id: Some(log_id(2, 7)),
            entries: entries.collect(),
            leader_commit: Some(log_id(2, 6)),
        }
    }

    #[test]
    fn messages_are_read_as_they_were_written() {
        let vote = VoteRequest::new(Vote::new(4, key(1)), Some(log_id(3, 9)));
        let part = SnapshotPart {
            vote: Vote::new_committed(3, key(1)),
            position: 1 << 20,
            bytes: Bytes::from_static(b"abc"),
            is_last: true,
        };
        let endpoint = VoterEndpoint {
            listener: "CONTROLLER".into(),
            host: "host-3".into(),
            port: 65_535,
        };
        let transfer = TransferLeaderRequest::new(Vote::new_committed(3, key(1)), key(2), None);

        for message in [
            Message::Vote {
                request: vote.clone(),
                is_transfer: false,
            },
            Message::Vote {
                request: vote.clone(),
                is_transfer: true,
            },
            Message::PreVote(vote),
            Message::Append(append(vec![EntryPayload::Blank, record(10)])),
            Message::Append(append(Vec::new())),
            Message::Snapshot(part),
            Message::TransferLeader(transfer),
            Message::Moved(MovedVoter {
                key: key(3),
                endpoints: vec![endpoint.clone(), endpoint],
            }),
            Message::Run(Uuid::from_u128(7)),
            Message::LastEntry,
        ] {
            let (bytes, cut) = encode(&recipient(), &message, 0).unwrap();
            assert_eq!(cut, None);
            let (to, read) = decode(bytes.clone()).unwrap();
            assert_eq!(
                (to, format!("{read:?}")),
                (recipient(), format!("{message:?}"))
            );
            for length in 0..bytes.len() {
                // What is cut between two entries is a message with fewer of them.
                let _ = decode(bytes.slice(..length));
            }
        }
    }

    #[test]
    fn many_entries_are_sent_in_several_messages() {
        let message = Message::Append(append(vec![
            record(3 << 20),
            record(3 << 20),
            record(1),
            record(1),
        ]));
        let (bytes, cut) = encode(&recipient(), &message, 0).unwrap();
        assert_eq!(cut, Some(log_id(3, 9)));
        let (_, Message::Append(read)) = decode(bytes).unwrap() else {
            panic!("another message")
        };
        assert_eq!(read.entries.len(), 2);
    }

    /// Controllers of two releases share a quorum during a rolling upgrade.
    #[test]
    fn votes_and_answers_to_entries_keep_their_bytes() {
        let vote = Vote::new(4, key(1));
        let vote_bytes = [
            &4i64.to_be_bytes()[..],
            &1i32.to_be_bytes(),
            &101u128.to_be_bytes(),
            &[0],
        ]
        .concat();

        let transfer = Message::Vote {
            request: VoteRequest::new(vote, None),
            is_transfer: true,
        };
        let (bytes, _) = encode(&recipient(), &transfer, 0).unwrap();
        assert!(bytes.ends_with(&[&[1], &vote_bytes[..], &[0, 1]].concat()));

        let answer = |answer| encode_answer(&Answer::Append(answer));
        assert_eq!(answer(AppendAnswer::Success), [3, 0][..]);
        assert_eq!(answer(AppendAnswer::Conflict), [3, 2][..]);
        assert_eq!(
            answer(AppendAnswer::HigherVote(vote)),
            [&[3, 3], &vote_bytes[..]].concat()
        );
    }

    #[test]
    fn answers_are_read_as_they_were_written() {
        let vote = Vote::new_committed(3, key(1));
        for answer in [
            Answer::Vote(VoteResponse::new(vote, Some(log_id(1, 2)), true)),
            Answer::Append(AppendAnswer::Success),
            Answer::Append(AppendAnswer::Conflict),
            Answer::Append(AppendAnswer::HigherVote(vote)),
            Answer::Snapshot(None),
            Answer::Snapshot(Some(vote)),
            Answer::TransferLeader { is_accepted: true },
            Answer::Moved { is_accepted: true },
            Answer::SameRun,
        ] {
            assert_eq!(decode_answer(encode_answer(&answer)).unwrap(), answer);
        }
        assert!(decode_answer(Bytes::from_static(&[9])).is_err());
    }
}
