//! Lets async code use the caches of a registry's client without the risk of blocking.
use crate::Error;
use std::cell::Cell;

thread_local! {
    static MAY_REQUEST: Cell<bool> = const { Cell::new(true) };
}

/// Makes a call in which [`Client`](super::Client) sends no request. What it has not cached gives a
/// [retriable](Error::is_retriable) error at once, so the caller can go to a thread that may block.
pub fn without_requests<T>(call: impl FnOnce() -> T) -> T {
    struct Restore(bool);

    impl Drop for Restore {
        fn drop(&mut self) {
            MAY_REQUEST.set(self.0);
        }
    }

    let _restore = Restore(MAY_REQUEST.replace(false));
    call()
}

pub(super) fn check_may_request(path: &str) -> Result<(), Error> {
    if MAY_REQUEST.get() {
        return Ok(());
    }
    Err(Error::Unreachable {
        url: path.to_owned(),
        reason: "has not been asked yet".to_owned(),
    })
}
