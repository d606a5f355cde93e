//! The project's own chores: `cargo xtask help` lists them.
//!
//! Each command prints what it does as it goes, ends with one line that says how it went, and exits
//! with 0 only if everything passed. Everything it downloads or builds lands under `target/`.

mod docs;
mod lint_scripts;
mod manual;
mod markdown;
mod release;
mod tidy;
mod unify;
mod verify;
mod workspace;

// With this dependency, `cargo xtask` reuses the crates that the tests have compiled.
use ::unify as _;
use anyhow::{Result, bail};
use harness::{bench, chaos, dist, interop, steps};
use std::process::ExitCode;

const USAGE: &str = "\
cargo xtask COMMAND

  verify                 format, tidy, generated code, licences and lints: run it before every push
  check-features         lint the builds without default features
  check-rustdoc          build the documentation of all crates, with warnings denied
  check-systems          type-check the product for macOS and Windows
  codegen [--check]      write the Rust made from the schema files, or prove that it is fresh
  unify [--check]        write the list of features that all test builds share, or prove that it is complete
  tidy                   the rules of the workspace that no other tool knows
  docs                   write the generated pages under docs/
  manual                 build the manual as a site with search in target/manual/site, and check its links
  release VERSION        write a new version into the manifests, the chart, the manual and the changelog
  dist                   archives, wheels, Debian packages and the image in target/dist, for each target that links here
          --target host|TRIPLE      only for this machine, or for this target
          --binary PATH             of this binary, instead of a fully optimised build
  shared-tests           the tests that read $MAINSTEM_SHARED or ../shared; they are skipped without that folder
  interop [NAME...]      real clients against our binary; without a name, the suites of the gate. What has passed is not repeated
          --all                     also all other suites that take minutes
          --changed REVISION        the whole suites of the folders that have changed since this branch or commit
          --soak                    the runs of an hour
          --packages                the builds for other systems, and the crates as they are published
          --release                 with a release build
          --budget MINUTES          how long a random suite tries further seeds (2 with --all, 60 with --soak)
          --fresh                   trust no stored verdict
          --status                  only print the stored verdicts
          --record-costs            only write their times into interop/costs.txt
          --against-kafka           record again what Apache Kafka's tools and broker answer
          --against-postgres        with postgres-queries: record again what PostgreSQL answers to our queries
          --broker mainstem|kafka   which broker they talk to (default mainstem)
          --only TEXT               only the checks whose name contains TEXT
          --list                    the suites, and the set of each
          --provision               only download and build what the suites need
  bench all              all rows of dev/harness/benchmarks, in about an hour; continues an earlier run of the same binary
          --docs                    write them there, and the main ones into docs/performance.md
          --only GROUP,...          measure these groups again
          --minutes N               stop after this time, and stop a group that takes far too long; 0 only reports
          --smoke                   install the peers, and run each group at a tiny size
          --commit COMMIT           the commit that MAINSTEM_BINARY is a release build of
  bench broker           the broker's headline rows, ours beside Apache Kafka and a plain copy; about 30 minutes
          --runs N  --mib N  --seconds N  --partitions N  --broker mainstem|kafka|both
          --warm-up SECONDS         the limit for each row, while the JVM still compiles
          --only GROUP,...          requests, throughput, latency, partitions, cluster, production, tls-cluster
          --rows TEXT               of the rows that have rounds, only those with this in their name
  bench jdbc             the JDBC source and sink beside PostgreSQL's own COPY and INSERT
  bench buckets          tiered storage beside Apache Kafka and a plain download; backup and restore
          --runs N  --mib N  --only kafka,s3,requests,objects,latency,replica,backup
  bench iceberg          the Iceberg sink beside Apache's
          --rows N  --batches N  --warm-up BATCHES
  bench mirror           the mirror that keeps offsets beside MirrorMaker 2
  bench mongodb          the connectors for MongoDB beside the original jars
  bench adhoc            lookups beside PostgreSQL, scans and TPC-H beside DuckDB, and large queries
          --records N  --seconds N  --tpch-scale N  --only scans|tpch|large
  bench orders           sinks, views and lakes of nested orders, beside Flink and ClickHouse
          --records N  --runs N  --only TEXT,TEXT  --peers yes|no
  bench sales            reads and writes of a table, and a copy of a database, beside PostgreSQL
          --records N  --runs N  --only TEXT,TEXT  --peers yes|no  --seconds N
  bench views            materialized views: cost of a change, delay, large state, TPC-H beside Flink
  bench many-views       the cost of 50 to 1,000 views of one database, asleep and busy
  bench large-views      the backfill, reads and recovery of a large join, beside PostgreSQL
  bench large-tables     a scan of a large table and its room on disk, beside PostgreSQL
  bench subscribers      the cost of 1, 90 and 1,000 subscribers of a view
  bench event-delay      the delay of a filter and a lookup from topic to topic
  bench rust-clients     our client for Rust beside Confluent's
  bench sources          a database as a source: memory, room, delay, and cost beside a plain connector
  bench sql-queries      SQL queries beside Apache Flink and DuckDB, and idle queries
          --runs N  --events N  --commit-ms N  --idle N  --idle-seconds N  --only TEXT,TEXT  --peers yes|no
          --format json|avro|protobuf  --bids narrow|wide  --dialect ksql|postgres
  bench report           a table and a chart of the last run of each single benchmark
          --docs                    put them into dev/harness/benchmarks, and the main ones into docs/performance.md
  bench trickle          the tutorial's example at 100 orders a second: processor time, writes, delay and memory
          --seconds N  --batch N
  bench large            twelve brokers at rest, in a failover and in a rolling restart
          --brokers N  --partitions N  --groups N  --keep DIR
  bench soak             the whole platform for two hours: memory, files and disk must level off
          --minutes N
  chaos [ROW...|all]     nodes that really fail while clients write; without a row, the list of rows
          --episodes N  --minutes N  --seed N  --binary PATH
          --from PATH               the binary of an earlier release, for the row of the rolling upgrade
          --table                   add up the results of all runs

interop builds the debug binary, and bench and chaos a release. MAINSTEM_BINARY names a binary to use instead, and
MAINSTEM_TEST_PROGRAM a test program.
";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &[String]) -> Result<()> {
    let Some((command, rest)) = arguments.split_first() else {
        print!("{USAGE}");
        return Ok(());
    };

    std::env::set_current_dir(workspace::root())?;
    match command.as_str() {
        "verify" => verify::run(),
        "codegen" => codegen::run(check_flag(rest)?),
        "tidy" => tidy::run(),
        "unify" => unify::run(check_flag(rest)?),
        "release" => release::run(rest),
        "dist" => dist::run(rest),
        "check-features" => verify::features(),
        "check-rustdoc" => verify::documentation(),
        "check-systems" => harness::cross::check(),
        "shared-tests" => interop::shared_tests(),
        "docs" => docs::run(),
        "manual" => manual::run(),
        "interop" => interop::run(rest),
        "interop-suite" => interop::run_suite(rest),
        "bench" => bench::run(rest),
        "chaos" => chaos::run(rest),
        "chaos-round" => chaos::run_round(rest),
        "help" | "--help" | "-h" => {
            print!("{USAGE}");
            Ok(())
        }
        other => bail!("no command `{other}`; `cargo xtask help` lists them"),
    }
}

fn check_flag(rest: &[String]) -> Result<bool> {
    match rest {
        [] => Ok(false),
        [flag] if flag == "--check" => Ok(true),
        other => bail!("only `--check` may follow, not `{}`", other.join(" ")),
    }
}
