//! All tests of batches and codecs in one program, because linking many costs more than running
//! them.
#![allow(clippy::unwrap_used, reason = "helpers of tests are tests")]

mod codecs;
mod golden;
mod properties;
mod reference_batch;
