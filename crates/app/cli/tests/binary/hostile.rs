//! Names and records that somebody chose to do harm, wherever a person's terminal or shell meets
//! them.
use crate::node::{CommandOutput, Dev, binary, finish};
use std::{fs, path::Path, process::Command};

/// Anybody who may commit an offset chooses the name of a group.
const GROUPS: [&str; 5] = [
    "payments;touch PWN",
    "billing$(touch PWN)",
    "team a",
    "clear\u{1b}]0;TITLE\u{7}\u{1b}[2J",
    "rtl\u{202e}x",
];

fn with_groups() -> Dev {
    let dev = Dev::ephemeral();
    dev.run("topic create t").ok();
    dev.run_with("produce t", b"a record\n").ok();
    for group in GROUPS {
        let mut command = dev.command("group reset --topic t --to-earliest --execute");
        command.arg(group);
        finish(command, b"").ok();
    }
    dev
}

#[test]
fn no_name_gives_orders_to_a_terminal() {
    let dev = with_groups();
    let says = |ran: CommandOutput| String::from_utf8_lossy(&ran.out).into_owned() + &ran.errors;
    let mut unknown = dev.command("group describe");
    unknown.arg("clear\u{1b}]0;TITLE\u{7}[2J");
    for shown in [
        says(dev.run("group list")),
        says(dev.run("doctor")),
        says(finish(unknown, b"")),
    ] {
        let hidden = |c: &char| (c.is_control() && *c != '\n') || *c == '\u{202e}';
        assert!(!shown.chars().any(|c| hidden(&c)), "{shown:?}");
        assert!(shown.contains(r"clear\u{1b}]0;TITLE"), "{shown}");
    }
}

#[test]
fn a_pipe_gets_names_that_other_commands_find() {
    let dev = with_groups();
    let names = dev.run("group list -o name").text();
    for group in GROUPS {
        assert!(
            names.lines().any(|name| name == group),
            "{group:?} is not in {names:?}"
        );
    }

    let mut delete = dev.command("group delete");
    delete.args(names.lines());
    finish(delete, b"").ok();
    assert_eq!(dev.run("group list -o name").text(), "");

    // A newline would make two names of one, and the second may be that of another group.
    let mut reset = dev.command("group reset --topic t --to-earliest --execute");
    reset.arg("a\nb");
    finish(reset, b"").ok();
    assert_eq!(dev.run("group list -o name").text(), "a\\nb\n");
}

#[test]
fn what_the_doctor_advises_can_be_copied() {
    let dev = with_groups();
    let found = dev.run("doctor -o json").json();
    let folder = tempfile::tempdir().unwrap();
    let mut copied = 0;
    for finding in found.as_array().unwrap() {
        let next_step = finding["next_step"].as_str().unwrap();
        let Some(command) = next_step
            .split('`')
            .nth(1)
            .filter(|_| next_step.contains("group delete"))
        else {
            continue;
        };

        let mut bash = Command::new("bash");
        bash.args([
            "-c",
            &format!("mainstem() {{ printf '%s' \"$3\"; }}; {command}"),
        ])
        .current_dir(&folder);

        let named = String::from_utf8(finish(bash, b"").ok()).unwrap();
        assert!(GROUPS.contains(&named.as_str()), "{command}: {named}");
        copied += 1;
    }

    assert_eq!(copied, GROUPS.len(), "{found}");
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
}

/// The script in bash itself. What it offers is put on the command line as it is, so it must mean
/// the name there.
#[test]
fn a_completed_name_runs_nothing() {
    let dev = with_groups();
    let folder = tempfile::tempdir().unwrap();
    let mut script = binary();
    script.args(["completion", "bash"]);

    let script = finish(script, b"").text();
    let test = r#"
        eval "$1"
        COMP_LINE="mainstem group describe $2"
        COMP_POINT=${#COMP_LINE}
        function=$(complete -p mainstem | sed -E 's/.*-F ([^ ]+).*/\1/')
        "$function" mainstem "$2" describe
        eval "printf '%s|' ${COMPREPLY[*]}"
    "#;

    let path = Path::new(env!("CARGO_BIN_EXE_mainstem")).parent().unwrap();
    let path = format!(
        "{}:{}",
        path.display(),
        std::env::var("PATH").unwrap_or_default()
    );

    for (typed, expected) in [
        ("pay", "payments;touch PWN|"),
        ("bil", "billing$(touch PWN)|"),
        (r"billing\$\(t", "billing$(touch PWN)|"),
        ("team", "team a|"),
        // What cannot be typed is not offered.
        ("clear", "|"),
        ("rtl", "|"),
    ] {
        let mut bash = Command::new("bash");
        bash.args(["-c", test, "bash", &script, typed])
            .current_dir(&folder);
        bash.env("MAINSTEM_BOOTSTRAP_SERVER", &dev.kafka)
            .env("PATH", &path);
        bash.env("XDG_CONFIG_HOME", "/nonexistent");
        let completed = finish(bash, b"").text();
        assert_eq!(completed, expected, "{typed}");
    }
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
}

#[test]
fn a_header_stays_in_its_row() {
    let dev = Dev::ephemeral();
    dev.run("topic create t").ok();
    let mut produce = dev.command("produce t value");
    produce.args(["-H", "a\u{1b}[31m\nb=c"]);
    finish(produce, b"").ok();
    let table = dev.run("consume t -e -o table").text();
    assert_eq!(table.lines().count(), 2, "{table}");
    assert!(table.contains(r"a\u{1b}[31m\nb=c"), "{table}");
}
