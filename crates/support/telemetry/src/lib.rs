//! Log lines and metrics of a server.
//!
//! The code that serves requests counts in [`Counter`]s and [`Histogram`]s. Each thread has its
//! own, so counting takes no lock. For a scrape, their owner adds them up and writes them to an
//! [`Encoder`], together with other numbers that it knows, such as those of topics and groups.
//! Metrics are not registered, so there is no second list to maintain.
//!
//! The format is Prometheus' text format, version 0.0.4. An [`Encoder`] cannot write a family
//! twice, or a sample without a family. The caller chooses the names: those of Kafka, as the usual
//! rules of the JMX exporter write them (`kafka_server_brokertopicmetrics_bytesin_total`), and
//! those of kafka_exporter.
//!
//! This crate has no HTTP server and no traces, and does not push metrics. OpenMetrics is another
//! format, which is not supported. Source: Prometheus' "Exposition formats".
#![warn(missing_docs)]

pub mod audit;
mod counter;
mod encoder;
mod histogram;
mod loggers;
mod logging;
mod process;
mod recent;
#[cfg(test)]
mod tests;

pub use counter::Counter;
pub use encoder::{CONTENT_TYPE, Encoder, Family, Kind, Labels, Number};
pub use histogram::{Histogram, Snapshot};
pub use loggers::{LogLevel, LoggerError, ROOT_LOGGER, alter_log_levels, log_levels};
pub use logging::{LogOptions, LoggingError, start_logging};
pub use process::collect_process;
pub use recent::Recent;
