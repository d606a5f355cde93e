//! What both dialects of SQL compute alike, over plain numbers and text.
//!
//! Types, NULL, ranges and the words of errors differ, so they stay with each dialect. So do regular
//! expressions, which have Java's syntax in one and POSIX's in the other. JSON has one tokenizer
//! and one writer of strings, in `schema`, but two trees: ksqlDB's keeps a document as it was
//! written, while `jsonb` sorts its keys, drops duplicates and normalizes its numbers.
pub mod calendar;
pub mod like;
pub mod nearest;
pub mod random;
pub mod rejection;
pub mod service;
pub mod similar;
pub mod strings;
