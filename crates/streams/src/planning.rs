//! Pure: decides which topics and tasks an application has, where the tasks run, and what their
//! state lacks.

pub(crate) mod alignment;
pub(crate) mod assign;
pub(crate) mod dataflow;
pub(crate) mod flows;
pub(crate) mod layout;
pub(crate) mod restore;
pub(crate) mod topics;
pub(crate) mod watermarks;
