//! What this process uses, from Linux's `/proc`.
use std::fs;

/// The unit of the times in `/proc`, on all supported architectures.
const TICKS_PER_SECOND: f64 = 100.0;

/// The resources of this process. Only Linux reports them.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Usage {
    /// The time of all threads on a processor.
    pub cpu_seconds: Option<f64>,
    /// When the process started, since 1970.
    pub start_seconds: Option<f64>,
    /// The number of threads.
    pub threads: Option<u64>,
    /// The memory in use.
    pub resident_bytes: Option<u64>,
    /// The address space in use.
    pub virtual_bytes: Option<u64>,
    /// The number of open files and sockets.
    pub open_files: Option<u64>,
    /// What was read from disks.
    pub read_bytes: Option<u64>,
    /// What was written to disks.
    pub written_bytes: Option<u64>,
}

impl Usage {
    /// Asks the system.
    pub fn read() -> Self {
        let paths = [
            "/proc/self/stat",
            "/proc/self/status",
            "/proc/self/io",
            "/proc/stat",
        ];
        let [stat, status, io, machine] =
            paths.map(|path| fs::read_to_string(path).unwrap_or_default());
        let field = |number| field_after_name(&stat, number);
        let seconds = |ticks: u64| ticks as f64 / TICKS_PER_SECOND;
        let boot = number_after(&machine, "\nbtime");
        Self {
            cpu_seconds: field(14)
                .zip(field(15))
                .map(|(user, system)| seconds(user + system)),
            start_seconds: boot
                .zip(field(22))
                .map(|(boot, started)| boot as f64 + seconds(started)),
            threads: field(20),
            resident_bytes: number_after(&status, "VmRSS:").map(|kib| kib * 1024),
            virtual_bytes: number_after(&status, "VmSize:").map(|kib| kib * 1024),
            open_files: fs::read_dir("/proc/self/fd")
                .ok()
                .map(|open| open.count() as u64),
            read_bytes: number_after(&io, "read_bytes:"),
            written_bytes: number_after(&io, "\nwrite_bytes:"),
        }
    }
}

/// Returns the size of the heap and the stacks, which the kernel cannot drop when memory is short.
pub fn anonymous_bytes() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    number_after(&status, "RssAnon:").map(|kib| kib * 1024)
}

/// Returns the field with this number, as `man proc` counts. The second field is the name, which
/// can contain blanks.
fn field_after_name(stat: &str, number: usize) -> Option<u64> {
    let (_, rest) = stat.rsplit_once(')')?;
    rest.split_whitespace().nth(number - 3)?.parse().ok()
}

fn number_after(text: &str, field: &str) -> Option<u64> {
    text.split_once(field)?
        .1
        .split_whitespace()
        .next()?
        .parse()
        .ok()
}
