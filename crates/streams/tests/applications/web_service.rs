//! The example `web_service` with two instances in processes of their own, one of which is killed.

#[allow(
    dead_code,
    unreachable_pub,
    reason = "the example's own `main` is not used here"
)]
#[path = "../../examples/web_service.rs"]
mod example;

use crate::{LIMIT, Place, wait_for};
use clap::Parser as _;
use serde_json::Value;
use std::{
    env,
    io::Read as _,
    process::{self, Child, Command, Stdio},
    time::{Duration, Instant},
};

const ARGUMENTS: &str = "MAINSTEM_TEST_WEB_SERVICE";
const ACCOUNTS: usize = 12;

struct Service {
    process: Child,
    url: web::Url,
    _folder: tempfile::TempDir,
}

impl Service {
    fn start(place: &Place) -> Self {
        let address = format!("127.0.0.1:{}", testkit::free_port());
        let folder = tempfile::tempdir().unwrap();
        let arguments = format!(
            "web_service\n--bootstrap-server={}\n--listen={address}\n--session-timeout=3000\n--state={}",
            place.address,
            folder.path().display()
        );
        let process = Command::new(env::current_exe().unwrap())
            .args([
                "--exact",
                "web_service::an_instance",
                "--ignored",
                "--nocapture",
            ])
            .envs([
                (ARGUMENTS, arguments.as_str()),
                ("QUERY_SECRET", "of this test"),
                ("MAINSTEM_LOG", "warn"),
            ])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn();
        Self {
            process: process.unwrap(),
            url: web::Url::parse(&format!("http://{address}")).unwrap(),
            _folder: folder,
        }
    }

    /// Repeats a request until its response is a success with the wanted body.
    async fn get_until(&self, path: &str, is_wanted: impl Fn(&str) -> bool) -> String {
        let began = Instant::now();
        loop {
            let response = web::Client::new()
                .request(web::Method::GET, &self.url, path)
                .send()
                .await;
            match response.map(|response| (response.status, response.text())) {
                Ok((web::StatusCode::OK, body)) if is_wanted(&body) => return body,
                other => assert!(began.elapsed() < LIMIT, "{path}: {other:?}"),
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    async fn pay_all(&self, cents: i64) {
        for account in 0..ACCOUNTS {
            let path = format!("/accounts/a{account:02}/payments");
            let request = web::Client::new().request(web::Method::POST, &self.url, &path);
            assert_eq!(
                request.json(cents.to_string()).send().await.unwrap().status,
                web::StatusCode::ACCEPTED
            );
        }
    }

    /// Waits until all accounts have this balance, or more as payments count at least once.
    /// `from_standbys` judges how many came from a standby.
    async fn expect(&self, query: &str, cents: i64, from_standbys: impl Fn(usize) -> bool) {
        let is_wanted = |body: &str| {
            let accounts: Vec<Value> = serde_json::from_str(body).unwrap();
            let right = accounts.iter().enumerate().filter(|(number, account)| {
                account["account"] == format!("a{number:02}")
                    && account["cents"].as_i64() >= Some(cents)
            });
            right.count() == ACCOUNTS
                && from_standbys(
                    accounts
                        .iter()
                        .filter(|account| account["lag"] == 0)
                        .count(),
                )
        };
        self.get_until(&format!("/accounts?prefix=a{query}"), is_wanted)
            .await;
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_service_goes_on_when_one_of_two_instances_is_killed() {
    let place = Place::new().await;
    place.create("payments", 4).await;
    let mut one = Service::start(&place);
    let two = Service::start(&place);
    for service in [&one, &two] {
        service
            .get_until("/health", |health| health == "RUNNING")
            .await;
        service.pay_all(100).await;
    }
    for service in [&one, &two] {
        service.expect("", 200, |standbys| standbys == 0).await;
        service
            .expect("&max_lag=0", 200, |standbys| {
                (1..ACCOUNTS).contains(&standbys)
            })
            .await;
        service
            .get_until("/accounts/a07", |body| {
                body.starts_with(r#"{"account":"a07","cents":"#)
            })
            .await;
        service
            .get_until("/metrics", |metrics| {
                metrics.contains(r#"state="RUNNING"} 1"#)
            })
            .await;
    }

    drop(two);
    one.expect("&max_lag=100", 200, |_| true).await;
    one.pay_all(5000).await;
    one.expect("", 5200, |standbys| standbys == 0).await;
    one.get_until("/health", |health| health == "RUNNING").await;

    let pid = rustix::process::Pid::from_child(&one.process);
    rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
    let status = wait_for("the end after SIGTERM", || one.process.try_wait().unwrap()).await;
    assert!(status.success(), "{status}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "other tests start it: cargo test -p mainstem-streams --test applications"]
async fn an_instance() {
    let Ok(arguments) = env::var(ARGUMENTS) else {
        return;
    };
    // It must not outlive a test that dies.
    std::thread::spawn(|| {
        let _ = std::io::stdin().read_to_end(&mut Vec::new());
        process::exit(1)
    });
    example::run(example::Options::parse_from(arguments.lines()))
        .await
        .unwrap();
}
