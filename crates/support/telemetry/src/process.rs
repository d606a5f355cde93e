//! Metrics of the process, as the kernel reports them, with the usual names of Prometheus' clients.
//! They exist only on Linux.

use crate::Encoder;
use host::process::{Usage, open_file_limit};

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
}
