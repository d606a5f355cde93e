//! Runs topologies on a cluster. See [`Application`].
//!
//! ```text
//! Application, Handle ─ an instance with threads of its own
//!   ├─ stream threads   each a member of the group, with a consumer, a producer and its tasks
//!   │    ├─ opening     finds the offsets and restores the state of a task, beside the others
//!   │    └─ standbys    follow the changelogs of tasks that run elsewhere
//!   ├─ monitor          notices that topics have changed, or that the cluster is away
//!   ├─ marks            find out how far the writers of repartition topics are
//!   ├─ global tables
//!   └─ queries          read the state, and never wait for a task
//! ```
//!
//! What is decided without I/O is elsewhere: who gets which task (`assign`), which topics are needed (`topics`), what state
//! lacks (`restore`), and what a task does (`task`).

mod application;
mod changelogs;
mod config;
mod connections;
mod failures;
mod flow;
mod globals;
mod handle;
mod health;
mod instance;
mod layout;
mod lifecycle;
mod listeners;
mod local_tasks;
mod logs;
mod mark_lookup;
mod marks;
mod member;
mod membership;
mod metrics;
mod monitor;
mod opening;
mod outputs;
mod own_topics;
mod pace;
mod pool;
mod queries;
mod restoring;
mod serde_link;
mod settings;
mod shared;
mod signal;
mod standbys;
mod thread;

pub use application::Application;
pub use config::{Config, GroupProtocol, Guarantee};
pub use handle::Handle;
pub use health::{ApplicationFailure, Health, Status};
pub use listeners::RestoreEvent;
pub use pool::ThreadPool;
pub use queries::{
    KeyLocation, LocalStore, PageFuture, PageTransport, Queries, QueryError, QueryServer, QueryStore, Scan,
    StoreEntry, StoreType,
};
pub use settings::Settings;
pub use signal::shutdown_signal;
