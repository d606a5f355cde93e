//! Divides a large batch into *shares*, for the threads that the state has.
use crate::host::{Job, Result, State};

/// Fewer items are not worth the start of a thread.
const MIN_ITEMS: usize = if cfg!(test) { 1 } else { 1024 };

/// Returns into how many shares so many items should be divided.
pub(crate) fn count(items: usize, state: &dyn State) -> usize {
    match items / MIN_ITEMS {
        0 | 1 => 1,
        most => most.min(state.threads()),
    }
}

/// Works on all shares side by side. There must be no more than [`count`] has said.
pub(crate) fn for_each<S: Send>(
    shares: impl Iterator<Item = S>,
    state: &mut dyn State,
    work: &(impl Fn(S, &mut dyn State) -> Result<()> + Sync),
) -> Result<()> {
    let mut jobs = Vec::<Job<'_>>::new();
    for share in shares {
        jobs.push(Box::new(move |state| work(share, state)));
    }

    if jobs.len() > 1 {
        return state.run_jobs(jobs);
    }
    jobs.into_iter().try_for_each(|job| job(state))
}
