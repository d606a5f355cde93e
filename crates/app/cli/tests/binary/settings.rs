//! All commands that start a role treat refused settings, and those without effect, alike.
use crate::node::{CommandOutput, binary, finish};
use std::net::TcpListener;

/// Runs a command whose port is in use. So it ends with exit code 1 if it gets as far as opening
/// the port.
fn start_on_a_busy_port(command: &str, settings: &[&str]) -> CommandOutput {
    let busy = TcpListener::bind("127.0.0.1:0").unwrap();
    let log_dir = tempfile::tempdir().unwrap();
    let address = busy.local_addr().unwrap();
    let own = match command {
        "server" | "server --check" => vec![
            format!("listeners=PLAINTEXT://{address}"),
            format!("log.dirs={}", log_dir.path().display()),
            "mainstem.admin.listener=".to_owned(),
        ],
        _ => vec![
            format!("listeners=http://{address},http://127.0.0.1:0"),
            format!("bootstrap.servers={address}"),
        ],
    };

    let mut process = binary();
    process
        .args(command.split(' '))
        .env("MAINSTEM_LOG", "error");
    for setting in own
        .iter()
        .map(String::as_str)
        .chain(settings.iter().copied())
    {
        process.args(["--override", setting]);
    }
    finish(process, b"")
}

#[test]
fn a_refused_setting_is_a_usage_error_before_a_port_opens() {
    for (command, setting) in [
        ("server", "authorizer.class.name=org.example.Authorizer"),
        (
            "connect run",
            "rest.extension.classes=org.example.BasicAuth",
        ),
        ("connect run", "producer.ssl.truststore.locaton=trust.pem"),
        ("sql server", "authentication.method=BASIC"),
        ("sql server", "security.protocl=SSL"),
        ("sql server", "ssl.cipher.suites=TLS_AES_256_GCM_SHA384"),
    ] {
        let (key, _) = setting.split_once('=').unwrap();
        start_on_a_busy_port(command, &[setting]).failed(2, &[key]);
    }
}

#[test]
fn a_check_judges_the_settings_and_opens_no_port() {
    assert_eq!(start_on_a_busy_port("server --check", &[]).code, Some(0));
    start_on_a_busy_port("server --check", &["log.retention.hours=7d"])
        .failed(2, &["log.retention.hours"]);
}

#[test]
fn one_error_names_all_refused_settings() {
    let settings = ["authentication.method=BASIC", "security.protocl=SSL"];
    start_on_a_busy_port("sql server", &settings)
        .failed(2, &["authentication.method", "security.protocl"]);
}

#[test]
fn a_setting_without_effect_is_one_warning_at_any_log_level() {
    for (command, settings, key) in [
        ("server", &["num.io.threads=9"][..], "num.io.threads"),
        ("connect run", &["plugin.path=plugins"], "plugin.path"),
        ("connect run", &[], "listeners"),
        ("sql server", &["clinet.id=me"], "clinet.id"),
        (
            "sql server",
            &["socket.nagle.disable=true"],
            "socket.nagle.disable",
        ),
        ("sql server", &[], "listeners"),
    ] {
        let output = start_on_a_busy_port(command, settings);
        let warnings = output
            .errors
            .lines()
            .filter(|line| line.starts_with("warning: ") && line.contains(key));
        assert_eq!(
            (output.code, warnings.count()),
            (Some(1), 1),
            "{command}: {}",
            output.errors
        );
        assert!(
            output.errors.contains("in use"),
            "{command}: {}",
            output.errors
        );
    }
}
