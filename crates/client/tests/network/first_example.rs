//! The example on the crate's front page, as a program.
use std::process::Command;
use testkit::TestBroker;

const BOOTSTRAP: &str = "BOOTSTRAP";

mod program {
    include!("../../examples/first.rs");

    /// Runs in a process of its own, which the next test starts: it prints, and takes the address
    /// from its environment.
    #[test]
    #[ignore = "the_first_example_reads_what_it_wrote starts it"]
    fn runs() {
        if std::env::var_os(super::BOOTSTRAP).is_some() {
            main().unwrap();
        }
    }
}

#[test]
fn the_first_example_reads_what_it_wrote() {
    let broker = TestBroker::start();
    let mut program = Command::new(std::env::current_exe().unwrap());
    program.args([
        "--exact",
        "first_example::program::runs",
        "--ignored",
        "--nocapture",
    ]);
    program.env(BOOTSTRAP, broker.address().to_string());

    let said = program.output().unwrap();
    let text = String::from_utf8_lossy(&said.stdout).into_owned();
    assert!(
        said.status.success(),
        "{text}{}",
        String::from_utf8_lossy(&said.stderr)
    );

    for line in ["written to partition 0", "read 42 apples at offset 0"] {
        // The harness writes before the first line.
        assert!(
            text.lines().any(|said| said.ends_with(line)),
            "{line:?} is not in {text:?}"
        );
    }
}
