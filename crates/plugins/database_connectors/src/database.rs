//! What all connectors for databases share: JDBC URLs, connections with TLS, and the names, columns
//! and values of tables.
//!
//! Nothing here knows the settings of a connector, or its offsets.

pub(crate) mod address;
pub(crate) mod cell;
pub(crate) mod column;
pub(crate) mod driver;
pub(crate) mod names;
pub(crate) mod parameters;
mod resources;
pub(crate) mod table;
pub(crate) mod zone;
