//! The lines of Rust in `docs/streams/operating.md`.

#![allow(dead_code, reason = "these need a cluster, so they are only compiled")]

use mainstem_streams::{Application, Config, Health, Settings, Topology, shutdown_signal};
use std::time::Duration;

type Outcome = Result<(), Box<dyn std::error::Error>>;

async fn with_a_handle(topology: &Topology, config: Config) -> Outcome {
    let application = Application::start(topology, config).await?;
    let handle = application.handle();
    let is_ready = move || handle.health() == Health::Running;
    serve(is_ready);
    application.run_until(shutdown_signal()).await?;
    Ok(())
}

fn serve(_: impl Fn() -> bool) {}

fn with_settings(config: Config) -> Outcome {
    let mut settings = Settings::new(config);
    settings.apply([
        ("num.standby.replicas", "1"),
        ("session.timeout.ms", "10000"),
    ])?;
    settings.stop_timeout(Duration::from_secs(8));
    settings.on_health_change(|old, new| eprintln!("{old} -> {new}"));
    settings.on_restore(|event| eprintln!("{event:?}"));
    Ok(())
}

#[test]
fn the_lines_of_the_page_are_compiled() {
    let lines = |text: &str| {
        text.lines()
            .flat_map(|line| [line.trim(), "\n"])
            .collect::<String>()
    };
    let page = include_str!("../../../../../docs/streams/operating.md");
    for block in page
        .split("```rust\n")
        .skip(1)
        .filter_map(|rest| rest.split("```").next())
    {
        assert!(
            lines(include_str!("guide.rs")).contains(&lines(block)),
            "not compiled:\n{block}"
        );
    }
}
