//! Kafka's numbers as types, so that two of them cannot be swapped unseen.
//!
//! Nothing here decides anything: a newtype has its value, an order, a text form, and only the
//! arithmetic that means something. `Offset - Offset` is a count; `Offset + Offset` does not
//! compile.
//!
//! [`CollectOrdered`] and [`ColdSort`] stand in for the functions of the standard library that cost
//! the most build time. [`hex`] and [`varint`] are the small encodings that many crates need, and
//! [`text`] is the one place where users' bytes become text.
#![warn(missing_docs)]

mod byte_count;
mod collect;
pub mod hex;
mod identifiers;
mod offset;
mod sort;
pub mod text;
mod topic_id;
pub mod varint;

pub use byte_count::ByteCount;
pub use collect::CollectOrdered;
pub use identifiers::{
    BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, ProducerEpoch, ProducerId,
};
pub use offset::Offset;
pub use sort::ColdSort;
pub use topic_id::{InvalidTopicId, TopicId};
