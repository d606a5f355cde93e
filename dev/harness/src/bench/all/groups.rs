//! The benchmarks behind `docs/performance.md`, the most important first.

/// One command of `cargo xtask bench`, and one section of the table.
pub(super) struct Group {
    pub(super) name: &'static str,
    pub(super) title: &'static str,
    pub(super) command: &'static str,
    /// The options for a measurement.
    pub(super) size: &'static str,
    /// The options that only show that the command works.
    pub(super) smoke_size: &'static str,
    /// About how long a measurement takes on two cores.
    pub(super) seconds: u64,
}

pub(super) const GROUPS: &[Group] = &[
    Group {
        name: "sql",
        title: "SQL",
        command: "sql-queries --only pass,filter,count,stream-table",
        size: "--runs 3",
        smoke_size: "--runs 1 --events 10000",
        seconds: 300,
    },
    Group {
        name: "broker",
        title: "One broker",
        command: "broker --only requests,throughput,latency",
        size: "--runs 2 --seconds 1 --warm-up 45",
        smoke_size: "--runs 1 --mib 8 --seconds 0.1 --warm-up 0",
        seconds: 600,
    },
    Group {
        name: "cluster",
        title: "Three brokers",
        command: "broker --only cluster",
        size: "--runs 4 --seconds 1 --warm-up 120",
        smoke_size: "--runs 1 --mib 8 --seconds 0.1 --warm-up 0",
        seconds: 700,
    },
    Group {
        name: "jdbc",
        title: "JDBC",
        command: "jdbc",
        size: "--rows 1000000",
        smoke_size: "--rows 2000",
        seconds: 55,
    },
    Group {
        name: "trickle",
        title: "A trickle",
        command: "trickle",
        size: "--seconds 20",
        smoke_size: "--seconds 2",
        seconds: 35,
    },
    Group {
        name: "sql-more",
        title: "SQL, further queries",
        command: "sql-queries --only Top-N,dedup,OVER,MAX,function,interval,temporal",
        size: "--runs 2 --events 1000000",
        smoke_size: "--runs 1 --events 10000",
        seconds: 600,
    },
    Group {
        name: "adhoc",
        title: "Ad-hoc queries",
        command: "adhoc",
        size: "--seconds 2",
        smoke_size: "--seconds 1 --records 10000",
        seconds: 40,
    },
    Group {
        name: "tiering",
        title: "Tiered storage",
        command: "buckets --only kafka,s3,objects,latency,replica",
        size: "--runs 1 --mib 512",
        smoke_size: "--runs 1 --mib 32",
        seconds: 180,
    },
    Group {
        name: "iceberg",
        title: "Iceberg",
        command: "iceberg",
        size: "--batches 4",
        smoke_size: "--batches 1 --warm-up 1 --rows 2000",
        seconds: 90,
    },
    Group {
        name: "mongodb",
        title: "MongoDB",
        command: "mongodb",
        size: "--rows 50000 --runs 2",
        smoke_size: "--rows 200 --runs 1",
        seconds: 110,
    },
    Group {
        name: "partitions",
        title: "Many partitions",
        command: "broker --only partitions",
        size: "--seconds 1 --warm-up 45",
        smoke_size: "--runs 1 --mib 8 --seconds 0.1 --warm-up 0 --partitions 10",
        seconds: 150,
    },
    Group {
        name: "idle",
        title: "Idle queries",
        command: "sql-queries --only idle",
        size: "--idle-seconds 10",
        smoke_size: "--idle 3 --idle-seconds 1",
        seconds: 50,
    },
];
