//! What both dialects of SQL compute alike, over plain numbers and text.
//!
//! Types, NULL, ranges and the words of errors differ, so they stay with each dialect. So do regular
//! expressions, which have Java's syntax in one and POSIX's in the other.
pub mod calendar;
pub mod like;
pub mod strings;
