//! Runs topologies on a cluster. See [`Application`].
//!
//! ```text
//! Application, Handle ─ an instance with threads of its own
//!   ├─ stream threads   each a member of the group, with a consumer, a producer and its tasks
//!   │    ├─ opening     finds the offsets and restores the state of a task, beside the others
//!   │    └─ standbys    follow the changelogs of tasks that run elsewhere
//!   ├─ monitor          notices that topics have changed, or that the cluster is away
//!   ├─ barriers         find out how far the writers of repartition topics are
//!   ├─ watermarks       find out which time the writers of windowed inputs have passed
//!   ├─ global tables
//!   └─ queries          read the state, and never wait for a task
//! ```

mod application;
mod handle;
mod queries;
mod signal;
mod supervisor;
mod thread;

pub use application::Application;
pub use handle::Handle;
pub use queries::{
    KeyLocation, LocalStore, PageFuture, PageTransport, Queries, QueryError, QueryServer,
    QueryStore, Scan, StoreEntry, StoreType,
};
pub use signal::shutdown_signal;
