//! The scripts for completion, in real shells.
use crate::node::{Dev, binary, finish};
use std::{fs, path::Path, process::Command};

/// Runs `test` in a shell that finds the script at `$1/_mainstem`. Returns what it prints.
fn run_in(shell: &str, dev: &Dev, test: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    let mut script = binary();
    script.args(["completion", shell]);
    fs::write(folder.path().join("_mainstem"), finish(script, b"").ok()).unwrap();

    let program = Path::new(env!("CARGO_BIN_EXE_mainstem")).parent().unwrap();
    let mut command = Command::new(shell);
    command.args(["-c", test, shell]).arg(folder.path());
    command.env(
        "PATH",
        format!(
            "{}:{}",
            program.display(),
            std::env::var("PATH").unwrap_or_default()
        ),
    );
    command
        .env("MAINSTEM_BOOTSTRAP_SERVER", &dev.kafka)
        .env("XDG_CONFIG_HOME", "/nonexistent");

    let ran = finish(command, b"");
    assert_eq!((ran.code, ran.errors.as_str()), (Some(0), ""), "{ran:?}");
    String::from_utf8(ran.out).unwrap()
}

fn with_names() -> Dev {
    let dev = Dev::ephemeral();
    dev.run("topic create orders green").ok();
    for group in ["billing", "team a", "eu:shop"] {
        let mut reset = dev.command("group reset --topic orders --to-earliest --execute");
        reset.arg(group);
        finish(reset, b"").ok();
    }
    dev
}

#[test]
fn bash_completes_words_that_it_splits_or_quotes() {
    let dev = with_names();
    // The line, the part that bash replaces, and what it must put there.
    let cases = [
        ("mainstem topic describe ord", "ord", "orders"),
        (
            &format!("mainstem consume -b {} gree", dev.kafka),
            "gree",
            "green",
        ),
        ("mainstem consume --group=bil", "bil", "billing"),
        ("mainstem consume --group=", "", r"billing|eu:shop|team\ a"),
        ("mainstem group describe \"team ", "team ", "team a"),
        ("mainstem group describe 'te", "te", "team a"),
        (r"mainstem group describe team\ ", r"team\ ", r"team\ a"),
        ("mainstem group describe eu:s", "s", "shop"),
        ("mainstem topic cre", "cre", "create"),
        (
            "mainstem topic create t --config retention.m",
            "retention.m",
            "retention.ms=",
        ),
    ];

    let quoted = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));
    let asks = cases
        .iter()
        .map(|(line, replaced, _)| format!("ask {} {}\n", quoted(line), quoted(replaced)));
    let test = r#"
        source "$1/_mainstem"
        function=$(complete -p mainstem | sed -E 's/.*-F ([^ ]+).*/\1/')
        ask() {
            COMP_LINE=$1 COMP_POINT=${#1}
            "$function" mainstem "$2" ''
            (IFS='|'; printf '%s\n' "${COMPREPLY[*]}")
        }
    "#;

    let answers = run_in("bash", &dev, &format!("{test}{}", asks.collect::<String>()));
    let expected: Vec<&str> = cases.iter().map(|(_, _, expected)| *expected).collect();
    assert_eq!(answers.lines().collect::<Vec<_>>(), expected);
}

#[test]
#[ignore = "needs zsh; run by cargo test --test binary zsh -- --ignored"]
fn zsh_completes_when_the_key_is_pressed_for_the_first_time() {
    let dev = with_names();
    // Outside of its line editor, zsh has neither the functions nor the variables of a completion.
    let test = r#"
        fpath=("$1")
        autoload -U _mainstem
        compdef() { completer=$1 }
        _describe() { print -l -- ${(P)${@[-1]}} }
        typeset -A compstate
        words=(mainstem topic describe ord) CURRENT=4
        _mainstem
        $completer
    "#;
    let answers = run_in("zsh", &dev, test);
    assert_eq!(answers, "orders\norders\n");
}
