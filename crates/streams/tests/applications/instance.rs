//! Instances of applications in processes of their own, which can be killed.
//!
//! The process is this test program again, told by its environment to be an instance. It stops in
//! order when its standard input ends, which also happens when the test dies.

use crate::{Place, SHORT_SESSION, flows::FLOWS, start};
use mainstem_streams::{Config, Guarantee, State, backend::Disk};
use std::{
    env,
    io::Read as _,
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};

const SETTINGS: &str = "MAINSTEM_TEST_INSTANCE";

/// A process that is killed when this is dropped.
pub(crate) struct Instance(Child);

impl Instance {
    /// Starts an instance of a flow, with its state in a folder.
    pub(crate) fn start(place: &Place, flow: &str, guarantee: Guarantee, folder: &Path) -> Self {
        let exactly_once = guarantee == Guarantee::ExactlyOnce;
        let mut program = Command::new(env::current_exe().unwrap());
        // Without a capture, everybody sees why an instance has failed.
        program.args([
            "--exact",
            "instance::runs_until_its_input_ends",
            "--ignored",
            "--nocapture",
        ]);
        program
            .env(SETTINGS, format!("{} {}", place.address, place.name(flow)))
            .env("MAINSTEM_TEST_FLOW", flow)
            .env("MAINSTEM_TEST_EXACTLY_ONCE", exactly_once.to_string())
            .env("MAINSTEM_TEST_FOLDER", folder);
        Self::spawn(program)
    }

    /// Starts a program that stops when its input ends.
    pub(crate) fn spawn(mut program: Command) -> Self {
        let child = program.stdin(Stdio::piped()).stdout(Stdio::null()).spawn();
        Self(child.expect("the program can be started"))
    }

    /// Lets the instance leave in order.
    pub(crate) fn stop(mut self) {
        drop(self.0.stdin.take());
        let status = self.0.wait().unwrap();
        assert!(status.success(), "{status}");
    }
}

impl Drop for Instance {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "other tests start it: cargo test -p mainstem-streams --test applications"]
async fn runs_until_its_input_ends() {
    let Ok(settings) = env::var(SETTINGS) else {
        return;
    };
    let (address, application) = settings.split_once(' ').unwrap();
    let flow = env::var("MAINSTEM_TEST_FLOW").unwrap();
    let flow = FLOWS.iter().find(|known| known.name == flow).unwrap();
    let exactly_once = env::var("MAINSTEM_TEST_EXACTLY_ONCE").unwrap() == "true";
    let folder = env::var("MAINSTEM_TEST_FOLDER").unwrap();
    let config = Config {
        guarantee: if exactly_once {
            Guarantee::ExactlyOnce
        } else {
            Guarantee::AtLeastOnce
        },
        commit_interval: Some(Duration::from_millis(100)),
        session_timeout: SHORT_SESSION,
        state: State::new(Disk::open(folder, 16 << 20).unwrap()),
        ..Config::new(application, address).unwrap()
    };

    let topics = ["left", "right", "out"].map(|topic| format!("{application}-{topic}"));
    let topology = (flow.topology)(topics.each_ref().map(String::as_str));
    let application = start(&topology, config, &[]).await;
    let end = tokio::task::spawn_blocking(|| std::io::stdin().read_to_end(&mut Vec::new()));
    application.run_until(end).await.unwrap();
}
