//! Pure: the objects of PostgreSQL's dialect, as commands store them.
//!
//! `objects` has the schemas and relations, the sinks and database sources, the functions and the
//! deployments. Earlier releases have written these types as JSON, so a new field needs a default.

pub(crate) mod budgets;
pub(crate) mod captured;
pub(crate) mod connectors;
pub(crate) mod definition;
pub(crate) mod deployments;
pub(crate) mod drift;
pub(crate) mod errors;
pub(crate) mod functions;
pub(crate) mod history;
pub(crate) mod indexes;
pub(crate) mod objects;
pub(crate) mod pauses;
pub(crate) mod relation;
pub(crate) mod sink;
pub(crate) mod source;
pub(crate) mod stored_table;
pub(crate) mod watermark;
