//! Stream processing inside any Rust program, with the results of Kafka Streams.
//!
//! A program writes down a *topology*: which topics it reads, what it does with their records, and
//! where the results go. This one counts words. It runs here in the [`TestDriver`], which needs no
//! cluster:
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
//! - [`StreamsBuilder`] makes streams ([`KStream`]: every record counts for itself) and tables
//!   ([`KTable`]: the last value of each key). Their methods are named as in Kafka Streams and mean
//!   the same.
//! - [`serde`] has the formats of keys and values. They may be chosen at run time, as
//!   [`DynSerde`](serde::DynSerde).
//! - [`Application`] runs a topology on a cluster, together with other instances. [`Config`] has
//!   its main settings, and [`Settings`] takes all of them as text, by the names of Kafka Streams.
//!   A [`Handle`] observes and controls it.
//! - [`ClientConfig`] has the settings of connections, such as TLS and SASL. [`client`] is the
//!   whole client library.
//! - [`Task`] runs a topology for one partition. It has no clock, socket or thread: who owns it
//!   brings records and takes results.
//! - [`backend`] keeps the state of tables and aggregates.
//!
//! # Bad records
//!
//! A record that cannot be read, and one whose function fails or panics, goes to the
//! [`ErrorPolicy`]. It skips the record, sends it to a dead letter queue, or stops the task.
//!
//! # Names
//!
//! State is found by the name of its store, so stores must have one. What lies before or behind
//! them may change.
//!
//! # Inside the crate
//!
//! | layer | what it has |
//! |---|---|
//! | `model` | records, errors, serdes, windows, task ids |
//! | `state` | backends, and state stores with their caches and changelog records |
//! | `processing` | the topology, the task, and the engine that takes records through operators |
//! | `operators` | sources, sinks, aggregates, joins, suppression, processors |
//! | `api` | the DSL and the test driver |
//! | `planning` | decisions without I/O: internal topics, task assignment, restores, watermarks, time alignment |
//! | `instance` | settings, health, metrics, and the state that threads share |
//! | `cluster` | group membership, the producer, restores, standbys, global tables, the topic monitor |
//! | `runtime` | stream threads, start and stop, interactive queries |
//!
//! A layer uses only those above it in this table, and its modules form no cycle.
//! `cargo xtask tidy` checks both.
//!
//! These invariants hold across the layers:
//!
//! - Results are those of Kafka Streams, except where the compatibility page names a fault of it.
//! - A window closes, and state expires, only when all known writers have passed its end.
//!   `planning::watermarks` says how.
//! - Each dropped record is counted, and logged at a bounded rate.
//! - State reaches its backend after its changelog and the offsets are committed. The data and
//!   positions of all tasks of a commit are one atomic write.
//! - Caches are flushed only before a commit, and a full one causes an early commit. Joins of
//!   tables rely on that.
//! - A checkpoint is stored with the id of its topic. State that came from another topic is
//!   rebuilt.
//! - A stream thread writes only while its session is alive.

#![warn(missing_docs)]

mod api;
mod cluster;
mod instance;
mod model;
mod operators;
mod planning;
mod processing;
mod runtime;
mod state;

pub use ::config::policy::{Notice, Refusal, Refusals};
pub use api::{
    driver::{TestDriver, TestInput, TestOutput},
    dsl::{
        Branches, CogroupWindowing, CogroupedSessions, CogroupedStream, CogroupedWindows, Consumed,
        GlobalTable, Grouped, GroupedStream, GroupedTable, Joined, KStream, KTable, Materialized,
        Produced, RecordContext, Repartitioned, SessionStream, StreamJoined, StreamsBuilder,
        Suppressed, WindowedStream, Windowing,
    },
};
pub use bytes::Bytes;
pub use client::{self, Config as ClientConfig, TopicPartition};
pub use cluster::{
    group_progress::{GroupProgress, InputProgress},
    watermark_tracker::{WatermarkTracker, changelog_watermarks},
};
pub use instance::{
    config::{Config, GroupProtocol, Guarantee},
    health::{ApplicationFailure, Health, Status},
    listeners::RestoreEvent,
    pool::ThreadPool,
    settings::Settings,
    writers::Writers,
};
pub use model::{
    cut::{Cut, CutTime},
    drops::DropReason,
    error::{BoxError, Decision, Error, ErrorKind, ErrorPolicy, FailedRecord, FailedResult},
    ids::{Host, InvalidHost, TaskId},
    record::{
        Change, Datum, Header, Headers, InputRecord, OutputRecord, Partitioning, Record,
        StreamRecord,
    },
    serde,
    watermark::{SourceTiming, TaskWatermark, Watermark},
    windows::{
        Hopping, JoinWindows, SessionWindows, SlidingWindows, TimeWindows, Tumbling, Window,
        Windowed,
    },
};
pub use operators::{
    calls::AsyncProcessor,
    event_time::{EventTimeOperator, MakeOperator, OperatorContext, OperatorError},
    multisets::{MultisetId, Multisets},
    packed::PackedSerde,
    processor::{Entries, Processor, ProcessorContext, SessionStore, Setup, Store, WindowStore},
    source_steps::{Shortcut, SourceSteps},
    table_reader::TableReader,
};
pub use processing::{
    engine::{Concurrency, TaskHost},
    punctuation::{Clock, Timer},
    task::{Commit, GlobalTables, Part, Progress, Step, StepLimit, Task, TaskOptions},
    topology::{Changelog, RepartitionTopic, Subtopology, Topology},
    worker::{MakeWorker, Worker, WorkerContext, WorkerInput, WorkerStep},
};
pub use runtime::{
    Application, Handle, KeyLocation, LocalStore, PageFuture, PageTransport, Queries, QueryError,
    QueryServer, QueryStore, Scan, StoreEntry, StoreType, shutdown_signal,
};
pub use state::{
    backend,
    store::{ChangeBudget, State},
};

/// What most topologies use.
pub mod prelude {
    pub use crate::{
        Consumed, Grouped, Joined, KStream, KTable, Materialized, Produced, Record, Repartitioned,
        StreamsBuilder,
    };
}
