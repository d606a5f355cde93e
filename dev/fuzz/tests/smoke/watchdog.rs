//! Ends the process when a target does not return, since its thread cannot be stopped.
use std::{
    io::{self, Write},
    process,
    sync::Mutex,
    thread,
    time::Duration,
};

/// Far more than any input may take on a busy machine. They are counted one by one, so a pause of
/// the machine is only one.
const MAX_SECONDS: u32 = 20;

struct Run {
    target: &'static str,
    input: Vec<u8>,
    seconds: u32,
}

static CURRENT: Mutex<Option<Run>> = Mutex::new(None);

pub(crate) fn start(seed: u64) {
    thread::spawn(move || {
        loop {
            thread::sleep(Duration::from_secs(1));
            let mut current = CURRENT.lock().unwrap();
            let Some(run) = current.as_mut() else {
                continue;
            };

            run.seconds += 1;
            if run.seconds > MAX_SECONDS {
                let report = crate::keep(
                    run.target,
                    &format!("took over {MAX_SECONDS} s"),
                    &run.input,
                );
                // What `eprintln` writes is captured until the test ends.
                let _ = writeln!(io::stderr(), "seed {seed}: {report}");
                process::exit(1);
            }
        }
    });
}

pub(crate) fn watch<T>(target: &'static str, input: &[u8], work: impl FnOnce() -> T) -> T {
    *CURRENT.lock().unwrap() = Some(Run {
        target,
        input: input.to_vec(),
        seconds: 0,
    });
    let result = work();
    *CURRENT.lock().unwrap() = None;
    result
}
