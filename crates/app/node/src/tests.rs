mod security;

use crate::{Error, Listener, Node, Role, RoleFuture, broker, connect, sql};
use client::{Admin, Cluster};
use config::ServerConfig;
use std::{
    future::pending,
    io,
    net::{Ipv4Addr, SocketAddr, TcpStream},
    sync::mpsc,
};

fn any_port() -> SocketAddr {
    (Ipv4Addr::LOCALHOST, 0).into()
}

/// Reports its stop, and fails at once if it is broken.
#[derive(Debug)]
struct FakeRole {
    name: &'static str,
    is_broken: bool,
    stops: mpsc::Sender<&'static str>,
}

impl FakeRole {
    fn error(&self) -> Error {
        Error::Serve {
            role: self.name,
            source: io::ErrorKind::Other.into(),
        }
    }
}

impl Role for FakeRole {
    fn address(&self) -> SocketAddr {
        any_port()
    }

    fn ready(&mut self) -> RoleFuture<'_, Result<(), Error>> {
        Box::pin(async { Ok(()) })
    }

    fn failed(&mut self) -> RoleFuture<'_, Error> {
        Box::pin(async {
            if self.is_broken {
                self.error()
            } else {
                pending().await
            }
        })
    }

    fn stop(self: Box<Self>) -> RoleFuture<'static, Result<(), Error>> {
        self.stops.send(self.name).unwrap();
        Box::pin(async move { Err(self.error()) })
    }
}

#[tokio::test]
async fn a_failed_role_is_removed_and_the_others_stop_in_reverse_order() {
    let mut node = Node::default();
    let (stops, stopped) = mpsc::channel();
    for (name, is_broken) in [("first", false), ("broken", true), ("last", false)] {
        node.add(FakeRole {
            name,
            is_broken,
            stops: stops.clone(),
        });
    }
    assert_eq!(node.next_failure().await.to_string(), "cannot serve broken");
    assert_eq!(
        node.stop().await.unwrap_err().to_string(),
        "cannot serve first"
    );
    assert_eq!(stopped.try_iter().collect::<Vec<_>>(), ["last", "first"]);
}

/// Starts all roles, with SQL on demand. Returns the addresses of the broker, Connect and SQL.
async fn start_all(node: &mut Node, log_dir: &tempfile::TempDir) -> [SocketAddr; 3] {
    let config = ServerConfig::from_properties([
        ("listeners", "PLAINTEXT://127.0.0.1:0"),
        ("mainstem.admin.listener", "127.0.0.1:0"),
        ("log.dirs", log_dir.path().to_str().unwrap()),
    ]);
    let kafka = node.add(
        broker::start(broker::Settings::review(config.unwrap()).unwrap())
            .await
            .unwrap(),
    );
    let listener = |role| Listener::bind(role, any_port()).unwrap();
    let with_broker = |key: &str, value: String| {
        config::Properties::from([
            ("bootstrap.servers".to_owned(), kafka.to_string()),
            (key.to_owned(), value),
        ])
    };

    let offsets_file = log_dir.path().join("connect.offsets").display().to_string();
    let properties = with_broker("offset.storage.file.filename", offsets_file);
    let settings = connect::Settings::review(properties).unwrap();
    let connect = node.add(connect::start(&settings, listener(connect::NAME)).unwrap());

    let properties = with_broker("ksql.connect.url", format!("http://{connect}"));
    let settings = sql::Settings::review(properties).unwrap();
    let sql = node.add(sql::start(settings, listener(sql::NAME), sql::Mode::OnDemand).unwrap());
    node.ready().await.unwrap();
    [kafka, connect, sql]
}

#[tokio::test]
async fn sql_starts_with_its_first_client() {
    let mut node = Node::default();
    let log_dir = tempfile::tempdir().unwrap();
    let [kafka, _, sql] = start_all(&mut node, &log_dir).await;
    let cluster = Cluster::connect(client::Config::new(vec![
        kafka.to_string().parse().unwrap(),
    ]))
    .await
    .unwrap();
    let admin = Admin::new(&cluster);
    assert!(admin.list_topics().await.unwrap().is_empty());

    let url = web::Url::parse(&format!("http://{sql}")).unwrap();
    assert!(
        web::Client::new()
            .request(web::Method::GET, &url, "/info")
            .send()
            .await
            .unwrap()
            .status
            .is_success()
    );

    let topics = admin.list_topics().await.unwrap();
    assert!(
        topics
            .iter()
            .any(|topic| topic.name.ends_with("_command_topic")),
        "{topics:?}"
    );
    node.stop().await.unwrap();
}

#[tokio::test]
async fn a_stop_closes_the_ports_of_roles_that_no_client_used() {
    let mut node = Node::default();
    let log_dir = tempfile::tempdir().unwrap();
    let addresses = start_all(&mut node, &log_dir).await;
    node.stop().await.unwrap();
    for address in addresses {
        assert!(
            TcpStream::connect(address).is_err(),
            "{address} is still open"
        );
    }
}
