//! Log start offsets that somebody was told of: they outlive a kill and a loss of power.
//!
//! They lie in one file for each directory. Requests that come while it is written share the next
//! write.
use crate::{Error, Log, LogManager};
use std::sync::{Arc, mpsc};

impl LogManager {
    /// Makes the log start offsets of `logs` durable, as they are now. Blocks for the disk.
    pub fn persist_log_starts(&self, logs: &[Arc<Log>]) -> Result<(), Error> {
        // After a loss of power, a start beyond the end would not be believed.
        let (done, flushed) = mpsc::channel();
        for log in logs
            .iter()
            .filter(|log| log.flushed_offset() < log.log_start_offset())
        {
            let done = done.clone();
            // Nobody listens after the first failure.
            log.request_flush(
                log.log_start_offset(),
                Box::new(move |result| drop(done.send(result))),
            );
        }

        drop(done);
        self.help_flushers();
        flushed.iter().collect::<Result<(), Error>>()?;
        self.checkpoint_log_start_offsets()
    }
}
