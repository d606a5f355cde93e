//! Lets async code make a call that blocks.
use tokio::runtime::{Handle, RuntimeFlavor};

/// Makes a call that may block, as on the disk or the schema registry, without holding up the other
/// tasks of the runtime.
pub fn blocking<R>(call: impl FnOnce() -> R) -> R {
    match Handle::try_current() {
        Ok(runtime) if runtime.runtime_flavor() == RuntimeFlavor::MultiThread => {
            tokio::task::block_in_place(call)
        }
        _ => call(),
    }
}
