//! The data that members of a classic group exchange in JoinGroup and SyncGroup.
//!
//! It begins with a version of two bytes. Newer versions only add fields at the end. A version that
//! is too new is read as the newest known one, without the additional fields.
use crate::TopicPartition;
use base::CollectOrdered;
use bytes::Bytes;
use protocol::{
    Message,
    consumer_protocol::{
        ConsumerProtocolAssignment, ConsumerProtocolSubscription, consumer_protocol_assignment,
        consumer_protocol_subscription,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use wire::{DecodeError, EncodeError, Reader, SegmentWriter, Sink};

/// The subscription of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    /// The topics that the member wants to read.
    pub topics: BTreeSet<Arc<str>>,
    /// Data of the assignor. See [`super::Assignor::user_data`].
    pub user_data: Option<Bytes>,
    /// The partitions that the member has while it joins. Empty with an eager protocol. Sent since
    /// version 1.
    pub owned: BTreeSet<TopicPartition>,
    /// The generation in which `owned` was assigned. -1 if there is none. Sent since version 2.
    pub generation: i32,
    /// The rack of the member (`client.rack`). Sent since version 3.
    pub rack: Option<String>,
}

/// The partitions of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assignment {
    /// The partitions that the member gets.
    pub partitions: BTreeSet<TopicPartition>,
    /// Data of the assignor. The ones of this crate send none.
    pub user_data: Option<Bytes>,
}

/// Why a subscription or an assignment cannot be read or written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The version of the message is not valid.
    #[error("the {what} of member `{member}` has the invalid version {version}")]
    Version {
        /// The type of the message.
        what: &'static str,
        /// The id of the member.
        member: String,
        /// The version in the message.
        version: i16,
    },
    /// The message cannot be decoded.
    #[error("the {what} of member `{member}` cannot be read; is it a consumer?")]
    Malformed {
        /// The type of the message.
        what: &'static str,
        /// The id of the member.
        member: String,
        /// The cause.
        #[source]
        source: DecodeError,
    },
    /// The message cannot be encoded.
    #[error("cannot write the {what}")]
    Encode {
        /// The type of the message.
        what: &'static str,
        /// The cause.
        #[source]
        source: EncodeError,
    },
}

impl Default for Subscription {
    fn default() -> Self {
        Self {
            topics: BTreeSet::new(),
            user_data: None,
            owned: BTreeSet::new(),
            generation: -1,
            rack: None,
        }
    }
}

const SUBSCRIPTION: &str = "subscription";
const ASSIGNMENT: &str = "assignment";

impl Subscription {
    /// Encodes it in the newest version. Members that know an older one ignore the additional
    /// fields.
    pub fn encode(&self) -> Result<Bytes, Error> {
        self.encode_as(*ConsumerProtocolSubscription::VERSIONS.end())
    }

    pub(super) fn encode_as(&self, version: i16) -> Result<Bytes, Error> {
        use consumer_protocol_subscription::TopicPartition as Owned;
        let owned = by_topic(&self.owned).into_iter();
        let message = ConsumerProtocolSubscription {
            topics: self
                .topics
                .iter()
                .map(|topic| topic.as_ref().into())
                .collect(),
            user_data: self.user_data.clone(),
            owned_partitions: owned
                .map(|(topic, partitions)| Owned {
                    topic: topic.into(),
                    partitions,
                })
                .collect(),
            generation_id: self.generation,
            rack_id: self.rack.as_deref().map(Into::into),
        };
        encode(&message, version).map_err(|source| Error::Encode {
            what: SUBSCRIPTION,
            source,
        })
    }

    /// Decodes the subscription of `member`.
    pub fn decode(member: &str, bytes: impl Into<Bytes>) -> Result<Self, Error> {
        let message: ConsumerProtocolSubscription = decode(SUBSCRIPTION, member, bytes.into())?;
        let owned = message.owned_partitions.iter();
        Ok(Self {
            topics: message
                .topics
                .iter()
                .map(|topic| topic.as_str().into())
                .collect_set(),
            user_data: message.user_data,
            owned: flat(owned.map(|owned| (owned.topic.as_str(), &owned.partitions[..]))),
            generation: message.generation_id.max(-1),
            rack: message
                .rack_id
                .filter(|rack| !rack.as_str().is_empty())
                .map(String::from),
        })
    }
}

impl Assignment {
    /// Encodes it for SyncGroup.
    pub fn encode(&self) -> Result<Bytes, Error> {
        self.encode_as(*ConsumerProtocolAssignment::VERSIONS.end())
    }

    pub(super) fn encode_as(&self, version: i16) -> Result<Bytes, Error> {
        use consumer_protocol_assignment::TopicPartition as Assigned;
        let assigned = by_topic(&self.partitions).into_iter();
        let message = ConsumerProtocolAssignment {
            assigned_partitions: assigned
                .map(|(topic, partitions)| Assigned {
                    topic: topic.into(),
                    partitions,
                })
                .collect(),
            user_data: self.user_data.clone(),
        };
        encode(&message, version).map_err(|source| Error::Encode {
            what: ASSIGNMENT,
            source,
        })
    }

    /// Decodes the assignment of `member`.
    pub fn decode(member: &str, bytes: impl Into<Bytes>) -> Result<Self, Error> {
        let message: ConsumerProtocolAssignment = decode(ASSIGNMENT, member, bytes.into())?;
        let assigned = message.assigned_partitions.iter();
        Ok(Self {
            partitions: flat(
                assigned.map(|assigned| (assigned.topic.as_str(), &assigned.partitions[..])),
            ),
            user_data: message.user_data,
        })
    }
}

fn encode<M: Message>(message: &M, version: i16) -> Result<Bytes, EncodeError> {
    let mut writer = SegmentWriter::new();
    writer.put_i16(version);
    message.encode(&mut writer, version)?;
    writer.into_bytes()
}

fn decode<M: Message>(what: &'static str, member: &str, bytes: Bytes) -> Result<M, Error> {
    let malformed = |source| Error::Malformed {
        what,
        member: member.to_owned(),
        source,
    };
    let mut reader = Reader::new(bytes);
    let version = reader.read_i16().map_err(malformed)?;
    if version < 0 {
        return Err(Error::Version {
            what,
            member: member.to_owned(),
            version,
        });
    }
    M::decode(&mut reader, version.min(*M::VERSIONS.end())).map_err(malformed)
}

/// Groups partitions by topic, both in order.
pub(super) fn by_topic(partitions: &BTreeSet<TopicPartition>) -> BTreeMap<&str, Vec<i32>> {
    let mut topics = BTreeMap::<&str, Vec<i32>>::new();
    for at in partitions {
        topics.entry(&at.topic).or_default().push(at.partition);
    }
    topics
}

pub(super) fn flat<'a>(
    topics: impl Iterator<Item = (&'a str, &'a [i32])>,
) -> BTreeSet<TopicPartition> {
    let mut all = BTreeSet::new();
    for (topic, partitions) in topics {
        let topic: Arc<str> = topic.into();
        all.extend(partitions.iter().map(|&partition| TopicPartition {
            topic: topic.clone(),
            partition,
        }));
    }
    all
}
