//! How much memory this process may use: the machine's, or less where a control group says so.
use crate::{files::FileSystem, system};
use std::path::{Path, PathBuf};

/// Where nothing can be found out.
const ASSUMED: u64 = 4 << 30;

/// Returns how many bytes of memory this process may use.
pub fn memory(files: &dyn FileSystem) -> u64 {
    system::process::machine_memory()
        .unwrap_or_else(|| find(|path| String::from_utf8(files.read(path).ok()?).ok()))
}

/// Returns how many bytes this process may map, if `ulimit -d` or `ulimit -v` limits that on Linux.
pub fn mapping_limit(files: &dyn FileSystem) -> Option<u64> {
    find_mapping_limit(&String::from_utf8(files.read(Path::new("/proc/self/limits")).ok()?).ok()?)
}

fn find_mapping_limit(limits: &str) -> Option<u64> {
    let soft = |name: &str| {
        limits
            .split_once(name)?
            .1
            .split_whitespace()
            .next()?
            .parse::<u64>()
            .ok()
    };
    ["Max data size", "Max address space"]
        .into_iter()
        .filter_map(soft)
        .min()
}

fn find(read: impl Fn(&Path) -> Option<String>) -> u64 {
    let of_machine = read(Path::new("/proc/meminfo")).and_then(|text| {
        let line = text
            .lines()
            .find_map(|line| line.strip_prefix("MemTotal:"))?;
        line.trim()
            .strip_suffix("kB")?
            .trim()
            .parse::<u64>()
            .ok()?
            .checked_mul(1024)
    });

    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    let limits = groups.lines().filter_map(limits_of).flatten();

    // A group without a limit says `max`, or in the first version a number larger than any machine.
    let of_groups = limits
        .filter_map(|path| read(&path)?.trim().parse::<u64>().ok())
        .min();
    of_machine
        .into_iter()
        .chain(of_groups)
        .min()
        .unwrap_or(ASSUMED)
}

/// The files with the limits of a group and of those around it, from a line
/// `number:controllers:path`.
fn limits_of(line: &str) -> Option<Vec<PathBuf>> {
    let mut fields = line.splitn(3, ':').skip(1);
    let controllers = fields.next()?;
    let group = fields.next()?;
    let (root, file) = match controllers {
        "" => ("/sys/fs/cgroup", "memory.max"),
        _ if controllers.split(',').any(|name| name == "memory") => {
            ("/sys/fs/cgroup/memory", "memory.limit_in_bytes")
        }
        _ => return None,
    };

    let group = Path::new(group.trim_start_matches('/'));
    Some(
        group
            .ancestors()
            .map(|group| Path::new(root).join(group).join(file))
            .collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const MACHINE: (&str, &str) = (
        "/proc/meminfo",
        "MemTotal:        8000000 kB\nMemFree: 5 kB\n",
    );

    #[track_caller]
    fn check(files: &[(&str, &str)], expected: u64) {
        let found = find(|path| {
            let file = files.iter().find(|(name, _)| Path::new(name) == path);
            file.map(|(_, content)| (*content).to_owned())
        });
        assert_eq!(found, expected);
    }

    #[test]
    fn mappings_end_at_the_soft_limit() {
        assert_eq!(
            find_mapping_limit(
                "Max data size unlimited unlimited bytes\nMax address space 5 9 bytes"
            ),
            Some(5)
        );
    }

    #[test]
    fn the_tightest_limit_counts() {
        let machine = 8_000_000 * 1024;
        check(&[], ASSUMED);
        check(&[MACHINE], machine);
        let second = ("/proc/self/cgroup", "0::/a/b\n");
        check(
            &[MACHINE, second, ("/sys/fs/cgroup/a/b/memory.max", "max\n")],
            machine,
        );
        check(
            &[MACHINE, second, ("/sys/fs/cgroup/a/b/memory.max", "1000\n")],
            1000,
        );
        check(
            &[MACHINE, second, ("/sys/fs/cgroup/a/memory.max", "2000\n")],
            2000,
        );
        check(
            &[
                MACHINE,
                ("/proc/self/cgroup", "0::/\n"),
                ("/sys/fs/cgroup/memory.max", "3000\n"),
            ],
            3000,
        );

        let first = ("/proc/self/cgroup", "5:cpu,cpuacct:/x\n4:memory:/x\n");
        let unlimited = (
            "/sys/fs/cgroup/memory/memory.limit_in_bytes",
            "9223372036854771712\n",
        );
        check(&[MACHINE, first, unlimited], machine);
        check(
            &[
                MACHINE,
                first,
                unlimited,
                ("/sys/fs/cgroup/memory/x/memory.limit_in_bytes", "4000\n"),
            ],
            4000,
        );
    }
}
