//! Stream processing inside any Rust program, with the results of Kafka Streams.
//!
//! A program writes down a *topology*: which topics it reads, what it does with their records, and where the results go.
//! This one counts words. It runs here in the [`TestDriver`], which needs no cluster:
//!
//! ```
//! use mainstem_streams::{prelude::*, serde::{I64, Str}, TestDriver};
//!
//! let builder = StreamsBuilder::new();
//! builder
//!     .stream("lines", Consumed::with(Str, Str))
//!     .flat_map_values(|_, line| line.split_whitespace().map(str::to_lowercase).collect::<Vec<_>>())
//!     .group_by(|_, word| word.clone(), Grouped::with(Str, Str))
//!     .count(Materialized::named("counts"))
//!     .to_stream()
//!     .to("word-counts", Produced::with(Str, I64));
//! let topology = builder.build()?;
//!
//! let mut driver = TestDriver::new(&topology)?;
//! driver.input("lines", Str, Str).send("line 1", "To be or not to be", 0)?;
//! let counts = driver.output("word-counts", Str, I64).pairs()?;
//! let expected = [("to", 1), ("be", 1), ("or", 1), ("not", 1), ("to", 2), ("be", 2)];
//! assert_eq!(counts, expected.map(|(word, count)| (word.to_owned(), count)));
//! # Ok::<(), mainstem_streams::Error>(())
//! ```
//!
//! # The parts
//!
//! - [`StreamsBuilder`] makes streams ([`KStream`]: every record counts for itself) and tables ([`KTable`]: the last value of
//!   each key). Their methods are named as in Kafka Streams and mean the same.
//! - [`serde`] has the formats of keys and values. They may be chosen at run time, as [`DynSerde`](serde::DynSerde).
//! - [`Application`] runs a topology on a cluster, together with other instances. [`Config`] has its main settings, and
//!   [`Settings`] takes all of them as text, by the names of Kafka Streams. A [`Handle`] observes and controls it.
//! - [`ClientConfig`] has the settings of connections, such as TLS and SASL. [`client`] is the whole client library.
//! - [`Task`] runs a topology for one partition. It has no clock, socket or thread: who owns it brings records and
//!   takes results.
//! - [`backend`] keeps the state of tables and aggregates.
//!
//! # Bad records
//!
//! A record that cannot be read, and one whose function fails or panics, goes to the [`ErrorPolicy`]. It skips the record,
//! sends it to a dead letter queue, or stops the task.
//!
//! # Names
//!
//! State is found by the name of its store, so stores must have one. What lies before or behind them may change.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod aggregate_cache;
mod assign;
pub mod backend;
mod driver;
mod drops;
mod dsl;
mod error;
mod ids;
mod operators;
mod record;
mod restore;
mod run;
mod runtime;
pub mod serde;
mod store;
mod sync;
mod task;
mod time;
mod topics;
mod topology;
mod typed_stores;

pub use ::config::policy::{Notice, Refusal, Refusals};
pub use bytes::Bytes;
pub use client::{self, Config as ClientConfig, TopicPartition};
pub use driver::{TestDriver, TestInput, TestOutput};
pub use drops::DropReason;
pub use dsl::{
    Branches, CogroupWindowing, CogroupedSessions, CogroupedStream, CogroupedWindows, Consumed, GlobalTable,
    Grouped, GroupedStream, GroupedTable, Joined, KStream, KTable, Materialized, Produced, RecordContext,
    Repartitioned, SessionStream, StreamJoined, StreamsBuilder, Suppressed, WindowedStream, Windowing,
};
pub use error::{BoxError, Decision, Error, ErrorKind, ErrorPolicy, FailedRecord};
pub use ids::{Host, InvalidHost, TaskId};
pub use operators::calls::AsyncProcessor;
pub use operators::processor::{
    Entries, Processor, ProcessorContext, SessionStore, Setup, Store, WindowStore,
};
pub use operators::table_reader::TableReader;
pub use record::{
    Change, Datum, Header, Headers, InputRecord, OutputRecord, Partitioning, Record, StreamRecord,
};
pub use run::{Concurrency, TaskHost};
pub use runtime::{Application, Config, GroupProtocol, Guarantee, LocalStore, Settings, Status};
pub use runtime::{ApplicationFailure, Handle, Health, RestoreEvent, shutdown_signal};
pub use runtime::{KeyLocation, Queries, QueryError, QueryServer, QueryStore, Scan, StoreEntry, StoreType};
pub use runtime::{PageFuture, PageTransport, ThreadPool};
pub use store::{ChangeBudget, State};
pub use task::{Commit, GlobalTables, Part, Progress, Step, StepLimit, Task, TaskOptions};
pub use time::{
    punctuation::{Clock, Timer},
    windows::{
        Hopping, JoinWindows, SessionWindows, SlidingWindows, TimeWindows, Tumbling, Window, Windowed,
    },
};
pub use topology::{Changelog, RepartitionTopic, Subtopology, Topology};

/// What most topologies use.
pub mod prelude {
    pub use crate::{
        Consumed, Grouped, Joined, KStream, KTable, Materialized, Produced, Record, Repartitioned,
        StreamsBuilder,
    };
}
