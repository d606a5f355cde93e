//! Streams and tables as a program writes them down. These are handles: calling a method adds
//! operators to the builder that they came from, and processes nothing.

mod builder;
mod calls;
mod cogrouped;
mod event_time;
mod foreign_join;
mod grouped;
mod joined;
mod repartition;
mod table_lookup;

mod options;
mod records;
mod stream;
mod suppressed;
mod table;
mod windowed;

pub use builder::StreamsBuilder;
pub use cogrouped::{CogroupWindowing, CogroupedSessions, CogroupedStream, CogroupedWindows};
pub use grouped::{GroupedStream, GroupedTable};
pub use joined::StreamJoined;
pub use options::{Consumed, Grouped, Joined, Materialized, Produced, Repartitioned};
pub use records::RecordContext;
pub use stream::{Branches, KStream};
pub use suppressed::Suppressed;
pub use table::{GlobalTable, KTable};
pub use windowed::{SessionStream, WindowedStream, Windowing};
