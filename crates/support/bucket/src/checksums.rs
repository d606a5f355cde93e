//! Sends checksums to the buckets that demand them.
//!
//! S3 refuses a write without a checksum if the bucket has Object Lock, and some other servers
//! refuse a write that has one. So a refused write is repeated with a checksum. If that helps, all
//! later writes have one.
use crate::{Bucket, ErrorKind, Pending, Result};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// A second client of a bucket, which sends a checksum with each write.
#[derive(Debug)]
pub struct ChecksumFallback {
    bucket: Bucket,
    is_needed: AtomicBool,
}

impl ChecksumFallback {
    /// Takes the client that sends checksums.
    pub fn new(bucket: Bucket) -> Self {
        Self {
            bucket,
            is_needed: AtomicBool::new(false),
        }
    }

    /// Runs `request` with the `plain` client, with this one, or with both in turn.
    pub async fn write<'a, T>(
        &'a self,
        plain: &'a Bucket,
        request: impl Fn(&'a Bucket) -> Pending<'a, Result<T>>,
    ) -> Result<T> {
        let with_checksum = request(&self.bucket);
        if self.is_needed.load(Relaxed) {
            return with_checksum.await;
        }

        let refusal = match request(plain).await {
            Err(error) if error.kind == ErrorKind::Refused => error,
            outcome => return outcome,
        };
        match with_checksum.await {
            Err(error) if error.kind == ErrorKind::Refused => Err(refusal),
            outcome => outcome.inspect(|_| self.is_needed.store(true, Relaxed)),
        }
    }
}
