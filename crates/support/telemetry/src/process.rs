//! Metrics of the process, as the kernel reports them, with the usual names of Prometheus' clients.
//! They exist only on Linux. Those of the pool of memory exist everywhere.

use crate::{Encoder, Kind};
use host::{
    memory::{Part, Pool},
    process::{Usage, open_file_limit},
};

/// Writes the metrics of the process. Numbers that cannot be read are left out.
pub fn collect_process(encoder: &mut Encoder) {
    let usage = Usage::read();
    if let Some(seconds) = usage.cpu_seconds {
        encoder.counter(
            "process_cpu_seconds_total",
            "Time on a processor, in seconds.",
            seconds,
        );
    }

    if let Some(seconds) = usage.start_seconds {
        encoder.gauge(
            "process_start_time_seconds",
            "When the process started, in seconds since 1970.",
            seconds,
        );
    }

    for (name, help, value) in [
        ("process_threads", "Threads.", usage.threads),
        (
            "process_resident_memory_bytes",
            "Memory in use.",
            usage.resident_bytes,
        ),
        (
            "process_virtual_memory_bytes",
            "Address space in use.",
            usage.virtual_bytes,
        ),
        (
            "process_open_fds",
            "Open files and sockets.",
            usage.open_files,
        ),
        (
            "process_max_fds",
            "Files and sockets that may be open.",
            open_file_limit(),
        ),
        (
            "kafka_server_kafkaserver_linux_disk_read_bytes",
            "Bytes read from disks.",
            usage.read_bytes,
        ),
        (
            "kafka_server_kafkaserver_linux_disk_write_bytes",
            "Bytes written to disks.",
            usage.written_bytes,
        ),
    ] {
        if let Some(value) = value {
            encoder.gauge(name, help, value);
        }
    }

    collect_pool(encoder, Pool::process());
}

fn collect_pool(encoder: &mut Encoder, pool: &Pool) {
    let help = "Memory that the process may use.";
    encoder.gauge(
        "mainstem_memory_limit_bytes",
        help,
        pool.budget().limit() as u64,
    );

    let mut by_part = |name, help, value: &dyn Fn(Part) -> usize| {
        let mut family = encoder.family(name, Kind::Gauge, help);
        for part in Part::ALL {
            family.sample(&[("part", part.name())], value(part) as u64);
        }
    };
    by_part(
        "mainstem_memory_budget_bytes",
        "What a part gets of that, unless a setting says otherwise.",
        &|part| pool.budget().of(part),
    );
    by_part(
        "mainstem_memory_held_bytes",
        "Memory that a part uses or has reserved.",
        &|part| pool.usage(part).held_bytes,
    );
    by_part(
        "mainstem_memory_waiting",
        "Statements, requests or steps that wait for the memory of a part.",
        &|part| pool.usage(part).waiting,
    );
}
