//! Work that serves all who ask for it while it waits to begin.
use crate::Error;
use parking_lot::{Condvar, Mutex};

#[derive(Debug, Default)]
pub(crate) struct SharedWork {
    state: Mutex<State>,
    finished: Condvar,
}

#[derive(Debug, Default)]
struct State {
    is_running: bool,
    /// How often it began.
    begun: u64,
    /// Callers that wait for the present run to end.
    waiting: usize,
    last_result: Option<Result<(), Error>>,
}

impl SharedWork {
    /// Does `work`, or waits for somebody else who begins it after this call. Never two at a time.
    pub(crate) fn run(&self, work: impl FnOnce() -> Result<(), Error>) -> Result<(), Error> {
        let mut state = self.state.lock();
        let wanted = state.begun + 1;
        state.waiting += 1;
        while state.is_running {
            self.finished.wait(&mut state);
        }

        state.waiting -= 1;
        if state.begun >= wanted {
            return state.last_result.clone().expect("it has run");
        }

        (state.is_running, state.begun) = (true, wanted);
        drop(state);
        let result = work();
        let mut state = self.state.lock();
        (state.is_running, state.last_result) = (false, Some(result.clone()));
        self.finished.notify_all();
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        sync::{
            atomic::{AtomicUsize, Ordering::SeqCst},
            mpsc,
        },
        thread,
    };

    #[test]
    fn one_run_serves_all_who_came_before_it_began() {
        const WAITING: usize = 20;
        let shared = SharedWork::default();
        let runs = AtomicUsize::new(0);
        let (begin, begun) = mpsc::channel();
        let (finish, finished) = mpsc::channel::<()>();
        thread::scope(|scope| {
            let shared = &shared;
            scope.spawn(move || {
                let work = || {
                    begin.send(()).expect("somebody listens");
                    finished.recv().expect("somebody sends");
                    Ok(())
                };
                shared.run(work).expect("it works");
            });
            begun.recv().expect("it begins");

            for _ in 0..WAITING {
                let runs = &runs;
                scope.spawn(move || {
                    let work = || {
                        runs.fetch_add(1, SeqCst);
                        Ok(())
                    };
                    shared.run(work).expect("it works");
                });
            }

            while shared.state.lock().waiting < WAITING {
                thread::yield_now();
            }
            finish.send(()).expect("somebody listens");
        });
        assert_eq!((runs.load(SeqCst), shared.state.lock().begun), (1, 2));
    }

    #[test]
    fn a_failure_is_told_to_all_and_not_remembered() {
        let shared = SharedWork::default();
        assert!(matches!(
            shared.run(|| Err(Error::NoDirectory)),
            Err(Error::NoDirectory)
        ));
        assert!(shared.run(|| Ok(())).is_ok());
    }
}
