//! The commands of the README and of the tutorial print what these pages show, and need nothing but
//! this program.
use crate::node::{Dev, binary, finish};
use std::{
    fs,
    os::unix::fs::symlink,
    path::Path,
    process::Command,
    thread,
    time::{Duration, Instant},
};

/// How long a result may take to pass through connectors and queries on a busy machine.
const RESULT_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn read(path: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
}

/// Returns the commands of a page with their output, from the code blocks that begin with a prompt.
pub(crate) fn transcript(page: &str) -> Vec<(&str, &str)> {
    let blocks = page
        .split("```")
        .filter_map(|block| block.strip_prefix("text\n$ "));
    let commands = blocks.flat_map(|block| block.split("\n$ "));
    commands
        .map(|text| {
            text.split_once('\n')
                .map_or((text, ""), |(line, out)| (line, out.trim_end()))
        })
        .collect()
}

/// Whether a command changes nothing, so that a reader would repeat it until its result is there.
fn only_reads(command: &str) -> bool {
    [
        "mainstem sql -e",
        "mainstem sql --dialect ksql -e",
        "mainstem consume orders",
        "head ",
    ]
    .iter()
    .any(|start| command.starts_with(start))
}

#[track_caller]
fn check_page(path: &str, commands: usize) {
    let clone = tempfile::tempdir().unwrap();
    symlink(
        Path::new(env!("CARGO_MANIFEST_DIR")).join("examples"),
        clone.path().join("examples"),
    )
    .unwrap();

    let dev = Dev::ephemeral_in(clone.path());
    let programs = Path::new(env!("CARGO_BIN_EXE_mainstem")).parent().unwrap();
    let run = |command: &str| {
        let mut shell = Command::new("sh");
        shell
            .args(["-c", &format!("{command} 2>&1")])
            .current_dir(clone.path())
            .env(
                "PATH",
                format!(
                    "{}:{}",
                    programs.display(),
                    std::env::var("PATH").unwrap_or_default()
                ),
            )
            .env("MAINSTEM_BOOTSTRAP_SERVER", &dev.kafka)
            .env("MAINSTEM_CONNECT_URL", &dev.connect)
            .env("MAINSTEM_SQL_URL", &dev.sql)
            .env("XDG_CONFIG_HOME", "/nonexistent");

        let output = finish(shell, b"");
        (
            output.code,
            String::from_utf8_lossy(&output.out).trim_end().to_owned(),
        )
    };

    let page = read(path);
    let transcript = transcript(&page);
    assert_eq!(transcript.len(), commands, "{transcript:#?}");
    for (command, shown) in transcript {
        let expected = (Some(0), shown.to_owned());
        let deadline = Instant::now() + RESULT_TIMEOUT;
        let mut result = run(command);
        while result != expected && only_reads(command) && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(200));
            result = run(command);
        }
        assert_eq!(result, expected, "{command}");
    }
}

#[test]
fn the_first_five_minutes_are_real() {
    check_page("README.md", 8);
}

#[test]
fn only_an_edit_of_a_view_speaks_of_retention() {
    let dev = Dev::ephemeral();
    let sql = |statement: &str| {
        let mut command = binary();
        command.args(["sql", "--url", &dev.sql, "-e", statement]);
        String::from_utf8(finish(command, b"").out).unwrap()
    };
    let define = |column: &str| {
        sql(&format!(
            "CREATE OR REPLACE MATERIALIZED VIEW total AS SELECT sum(n) AS {column} FROM taps"
        ))
    };
    dev.run("topic create taps").ok();
    sql("CREATE SOURCE taps (n int) FROM KAFKA (topic = 'taps', format = 'json')");

    assert_eq!(define("a"), "Created the materialized view public.total.\n");
    assert_eq!(
        define("b"),
        "Replaced the materialized view public.total. The topic taps deletes old records, which \
         some edits of this view need. To keep them, set its retention.ms to -1.\n"
    );

    dev.run("config set topic taps retention.ms=-1").ok();
    assert_eq!(
        define("c"),
        "Replaced the materialized view public.total.\n"
    );
}

#[test]
fn the_chart_of_a_file_is_real() {
    check_page("docs/tasks/chart-a-file.md", 5);
}

#[test]
fn the_tutorial_is_real() {
    check_page("docs/tutorial.md", 15);
}

#[test]
fn the_tutorial_in_the_dialect_of_ksqldb_is_real() {
    check_page("docs/ksqldb/tutorial.md", 10);
}

#[test]
fn the_tutorials_quote_the_statements_that_they_run() {
    for (page, file) in [
        ("docs/tutorial.md", "examples/shop/revenue.sql"),
        ("docs/ksqldb/tutorial.md", "examples/shop/sales.sql"),
    ] {
        let tutorial = read(page);
        let quoted = tutorial
            .split("```")
            .find_map(|block| block.strip_prefix("sql\n"))
            .unwrap();
        assert!(read(file).contains(quoted), "{quoted}");
    }
}
