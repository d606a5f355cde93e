//! Clusters that `mainstem security init` has made, and the commands that administer them.
use crate::{
    node::{CommandOutput, binary, finish},
    readme::{read, transcript},
};
use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Child, Command, Stdio},
};
use tempfile::TempDir;
use testkit::{eventually, free_port};

/// A working directory with profiles of its own, and the nodes that run in it.
struct Site {
    folder: TempDir,
    nodes: Vec<Child>,
    environment: Vec<(&'static str, &'static str)>,
}

impl Drop for Site {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}

/// An address with three free ports in a row, which no other test of this process gets.
fn node_address() -> String {
    let port = eventually("three ports in a row are free", || {
        let ports = [(); 3].map(|()| free_port());
        (ports[1] == ports[0] + 1 && ports[2] == ports[0] + 2).then_some(ports[0])
    });
    format!("localhost:{port}")
}

impl Site {
    fn new() -> Self {
        Self {
            folder: tempfile::tempdir().unwrap(),
            nodes: Vec::new(),
            environment: Vec::new(),
        }
    }

    /// Starts a cluster, with the administrator as the default profile.
    fn with_nodes(count: usize) -> Self {
        let mut site = Self::new();
        let nodes: Vec<_> = (0..count)
            .map(|_| format!("--node {}", node_address()))
            .collect();
        site.run(&format!("security init secure {}", nodes.join(" ")))
            .ok();
        site.start(count);
        site.run("profile create admin --file secure/admin.properties --use")
            .ok();
        eventually("all nodes serve", || {
            let info = site.run("cluster info -o json");
            (info.code == Some(0) && info.json()["brokers"].as_array()?.len() == count)
                .then_some(())
        });
        site
    }

    fn start(&mut self, count: usize) {
        for id in 1..=count {
            let mut server = self.command(&format!(
                "server secure/node-{id}/server.properties --override \
                 mainstem.admin.listener=127.0.0.1:0 --override offsets.topic.num.partitions=1 \
                 --override transaction.state.log.num.partitions=1 --override \
                 group.initial.rebalance.delay.ms=0"
            ));
            let log = fs::File::create(self.folder.path().join(format!("node-{id}.log"))).unwrap();
            self.nodes
                .push(server.stdout(log).stderr(Stdio::null()).spawn().unwrap());
        }

        for id in 1..=count {
            let log = self.folder.path().join(format!("node-{id}.log"));
            eventually("the node runs", || {
                fs::read_to_string(&log)
                    .ok()
                    .filter(|log| log.contains("RUNNING"))
            });
        }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = binary();
        command.args(line.split(' ').map(|word| word.trim_matches('\'')));
        command
            .current_dir(self.folder.path())
            .env("XDG_CONFIG_HOME", self.folder.path());
        command.envs(self.environment.iter().copied());
        command
    }

    fn run(&self, line: &str) -> CommandOutput {
        finish(self.command(line), b"")
    }

    /// Creates a user without rights, and its profile.
    fn add_user(&self, name: &str) {
        self.run(&format!("user create {name} --file {name}.properties"))
            .ok();
        self.run(&format!("profile create {name} --file {name}.properties"))
            .ok();
    }

    /// A change reaches the other brokers a moment later.
    #[track_caller]
    fn wait_for_code(&self, line: &str, code: i32) -> CommandOutput {
        eventually(line, || {
            Some(self.run(line)).filter(|output| output.code == Some(code))
        })
    }
}

#[test]
fn the_page_about_a_secured_cluster_is_real() {
    let mut site = Site::new();
    let page = read("docs/security/README.md");
    let transcript = transcript(&page);
    assert_eq!(transcript.len(), 13, "{transcript:#?}");

    let address = node_address();
    for (command, shown) in transcript {
        let line = command.strip_prefix("mainstem ").unwrap();
        let is_init = command.contains("security init");
        let output = site.run(&if is_init {
            format!("{line} --node {address}")
        } else {
            line.to_owned()
        });
        let printed = format!("{}{}", String::from_utf8_lossy(&output.out), output.errors)
            .replace(&address, "localhost:9092");
        let code = if shown.starts_with("error:") || shown.contains("denied:") {
            4
        } else {
            0
        };
        assert_eq!(
            (output.code, printed.trim_end()),
            (Some(code), shown),
            "{command}"
        );
        if is_init {
            site.start(1);
        }
    }
}

#[test]
fn only_the_owner_can_read_the_secrets_and_none_is_replaced() {
    let site = Site::new();
    site.run("security init secure --node a --node b --node-dir /var/lib/mainstem")
        .ok();
    let path = |name: &str| site.folder.path().join("secure").join(name);
    for name in [
        "",
        "ca.key",
        "admin.properties",
        "node-2",
        "node-2/node.pem",
        "node-2/server.properties",
    ] {
        assert_eq!(
            fs::metadata(path(name)).unwrap().permissions().mode() & 0o77,
            0,
            "{name}"
        );
    }

    assert!(
        fs::read_to_string(path("node-2/server.properties"))
            .unwrap()
            .contains("=/var/lib/mainstem/node.pem")
    );
    site.run("security init secure").failed(6, &["not empty"]);
    site.run("security issue secure a --file secure/ca.key")
        .failed(2, &["belongs to the authority"]);
    site.run("security issue nowhere a --file a.pem")
        .failed(5, &["ca.key"]);
    site.run("security init other --node a --node a:9094")
        .failed(2, &["overlap"]);
    assert!(!Path::exists(&site.folder.path().join("other")));
}

/// A user without rights does what each message says, until the command works.
#[test]
fn a_denial_names_the_right_that_makes_the_command_work() {
    let site = Site::with_nodes(1);
    site.add_user("u");
    for line in [
        "topic create t",
        "produce t a b",
        "consume t --group g --max-messages 1",
        "topic describe t",
        "topic alter t --partitions 2",
        "config set topic t retention.ms=86400000",
        "config describe topic t",
        "config describe broker 1",
        "group describe g",
        "group reset g --topic t --to-earliest --execute",
        "group delete-offsets g --topic t",
        "quorum describe",
        "log-dirs describe",
        "user list",
        "user create other",
        "acl list",
        "acl allow other read --topic t",
        "quota set --user other producer_byte_rate=1000",
        "quota list",
        "topic delete t",
    ] {
        let mut granted = Vec::new();
        loop {
            let output = site.run(&format!("{line} --profile u"));
            if output.code == Some(0) {
                break;
            }
            assert_eq!(output.code, Some(4), "{line}: {}", output.errors);
            let advice = output
                .errors
                .split("`mainstem ")
                .nth(1)
                .and_then(|rest| rest.split('`').next());
            let advice = advice.unwrap_or_else(|| panic!("{line}: {}", output.errors));
            let advice = advice.replace("USER", "u").replace("NAME", "t");
            assert!(!granted.contains(&advice), "{line}: {}", output.errors);
            site.run(&advice).ok();
            granted.push(advice);
        }

        assert!(!granted.is_empty(), "`{line}` needs no right");
        site.run("acl delete u").ok();
    }

    assert!(
        site.run("doctor --profile u")
            .text()
            .contains("acl allow USER describe --cluster")
    );
    site.run("acl allow u describe,describe-configs --cluster --topic '*' --group '*'")
        .ok();
    assert!(
        !site
            .run("doctor --profile u")
            .text()
            .contains("your rights")
    );
}

#[test]
fn three_nodes_know_each_other_and_the_same_users() {
    let site = Site::with_nodes(3);
    site.run("topic create t --partitions 3").ok();
    site.add_user("u");
    site.run("acl allow u write --topic t*").ok();
    for partition in 0..3 {
        site.wait_for_code(&format!("produce t a -p {partition} --profile u"), 0);
    }
    site.run("user create u").failed(6, &["already exists"]);
    site.run("user create v --file u.properties")
        .failed(6, &["u.properties"]);
    assert_eq!(
        site.run("user list -o name").text(),
        "admin\nmainstem-connect\nmainstem-console\nmainstem-registry\nmainstem-sql\nu\n"
    );

    let id = site
        .run("token create --owner u --renewer admin --file job.properties -o name")
        .text();
    site.run("profile create job --file job.properties").ok();
    site.wait_for_code("produce t a --profile job", 0);
    site.wait_for_code(&format!("token renew --for 1h -- {}", id.trim()), 0);
    site.wait_for_code(&format!("token expire -- {}", id.trim()), 0);
    site.wait_for_code("topic list --profile job", 4);

    site.run("user alter u --file new.properties").ok();
    site.wait_for_code("topic list --profile u", 4);
    site.run("profile create new --file new.properties").ok();
    site.wait_for_code("topic list --profile new", 0);
    assert!(site.run("user delete u").errors.contains("still has 1 ACL"));
    site.wait_for_code("topic list --profile new", 4);

    site.run("quota set --user u --default-client producer_byte_rate=1000")
        .ok();
    site.wait_for_code(
        "quota unset --user u --default-client producer_byte_rate",
        0,
    );
    site.wait_for_code(
        "quota unset --user u --default-client producer_byte_rate",
        5,
    );

    // The port for brokers takes the certificate of a node, and nothing else.
    let settings =
        fs::read_to_string(site.folder.path().join("secure/node-1/server.properties")).unwrap();
    let brokers = settings
        .split("BROKERS://")
        .nth(1)
        .unwrap()
        .split(',')
        .next()
        .unwrap();
    let tls = format!(
        "topic list -b {brokers} --profile tls -X security.protocol=SSL -X \
         ssl.truststore.type=PEM -X ssl.truststore.location=secure/ca.pem"
    );
    site.run(&format!("profile create tls -b {brokers}")).ok();
    assert_ne!(site.run(&tls).code, Some(0));
    for (option, is_accepted) in [("", true), (" --http", false)] {
        site.run(&format!(
            "security issue secure localhost --file more.pem{option}"
        ))
        .ok();
        let output = site.run(&format!(
            "{tls} -X ssl.keystore.type=PEM -X ssl.keystore.location=more.pem"
        ));
        assert_eq!(output.code == Some(0), is_accepted, "{}", output.errors);
    }
}

#[test]
fn a_formatted_directory_has_its_first_user() {
    let mut site = Site::new();
    site.run(&format!("security init secure --node {}", node_address()))
        .ok();
    fs::remove_dir_all(site.folder.path().join("secure/node-1/data")).unwrap();
    site.run(
        "storage format -c secure/node-1/server.properties --add-scram \
         SCRAM-SHA-512=[name=admin,password=own]",
    )
    .ok();
    site.start(1);
    site.run("profile create old --file secure/admin.properties")
        .ok();
    site.run("user list --profile old").failed(4, &[]);
    let login = "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
         username=admin password=own;";
    let mut command = site.command("user list -o name --profile old");
    command.args(["-X", login]);
    assert_eq!(finish(command, b"").text(), "admin\n");
}

#[test]
fn a_jaas_file_is_found_in_the_heap_options_of_kafka() {
    const MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let mut site = Site::new();
    let address = node_address();
    let settings = format!(
        "listeners=SASL_PLAINTEXT://{address}\nlog.dirs=data\nsasl.enabled.mechanisms=PLAIN\n\
         security.inter.broker.protocol=SASL_PLAINTEXT\nsasl.mechanism.inter.broker.protocol=PLAIN\n"
    );
    let jaas = format!("KafkaServer {{ {MODULE} username=eve password=own user_eve=own; }};");
    fs::create_dir_all(site.folder.path().join("secure/node-1")).unwrap();
    fs::write(
        site.folder.path().join("secure/node-1/server.properties"),
        settings,
    )
    .unwrap();
    fs::write(site.folder.path().join("jaas.conf"), jaas).unwrap();
    site.environment.push((
        "KAFKA_HEAP_OPTS",
        "-Xmx1G -Djava.security.auth.login.config=jaas.conf",
    ));
    site.start(1);

    let login = "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.username=eve -X \
         sasl.password=own";
    site.run(&format!("topic list -b {address} {login}")).ok();
}

#[test]
fn not_even_the_administrator_changes_the_audit_topic_and_a_kill_is_a_gap() {
    let mut site = Site::with_nodes(1);
    site.run("topic create ledger").ok();
    let entries = |site: &Site, filters: &str| {
        eventually(filters, || {
            let output = Some(site.run(&format!("audit {filters} -o json")))
                .filter(|output| output.code == Some(0))?;
            output
                .json()
                .as_array()
                .filter(|entries| !entries.is_empty())
                .cloned()
        })
    };
    assert_eq!(
        entries(&site, "ledger --user admin --event change --fail-on-gap")[0]["action"],
        "CreateTopics"
    );
    for line in [
        "produce __mainstem-audit forged",
        "topic delete __mainstem-audit --yes",
        "topic alter __mainstem-audit --partitions 2",
        "config set topic __mainstem-audit retention.ms=1",
    ] {
        assert_eq!(site.run(line).code, Some(4), "{line}");
    }
    let offsets =
        r#"{"version":1,"partitions":[{"topic":"__mainstem-audit","partition":0,"offset":-1}]}"#;
    fs::write(site.folder.path().join("offsets.json"), offsets).unwrap();
    let client = fs::read_to_string(site.folder.path().join("secure/admin.properties")).unwrap();
    let bootstrap = client
        .lines()
        .find_map(|line| line.strip_prefix("bootstrap.servers="))
        .unwrap();
    site.run(&format!(
        "kafka-delete-records --bootstrap-server {bootstrap} --command-config \
         secure/admin.properties --offset-json-file offsets.json"
    ));
    assert_eq!(entries(&site, "DeleteRecords")[0]["event"], "denial");
    site.run("config set topic __mainstem-audit leader.replication.throttled.replicas=*")
        .ok();

    site.nodes[0].kill().unwrap();
    site.nodes[0].wait().unwrap();
    site.start(1);
    let errors = site.wait_for_code("audit --fail-on-gap", 1).errors;
    assert!(errors.contains("gap: node 1 went silent"), "{errors}");
    assert_eq!(entries(&site, "ledger")[0]["principal"], "User:admin");
}

#[test]
fn what_only_serves_advice_causes_no_denial() {
    let site = Site::with_nodes(1);
    site.run("topic create members -p 4 -c cleanup.policy=compact")
        .ok();
    site.run("produce members x -k member-0 -X partitioner=consistent")
        .ok();
    for (user, rights) in [
        ("writer", "write"),
        ("keeper", "write,describe-configs,delete"),
    ] {
        site.add_user(user);
        site.run(&format!("acl allow {user} {rights} --topic members"))
            .ok();
    }

    site.add_user("operator");
    site.run("acl allow operator describe --cluster --topic members")
        .ok();

    // A large record makes the command look for the topic's limit.
    let produce = format!("produce members {} -k member-0", "x".repeat(2000));
    for (user, line) in [
        ("writer", &*produce),
        ("writer", "topic list --wide"),
        ("keeper", &produce),
        ("keeper", "topic describe members --wide"),
        ("keeper", "topic empty members --dry-run"),
        ("operator", "cluster info"),
        ("operator", "top"),
    ] {
        site.run(&format!("{line} --profile {user}")).ok();
    }
    let checked = site.run("doctor --profile operator");
    assert!(String::from_utf8_lossy(&checked.out).contains("checked 1 broker"));

    // The trail is in order, so it is complete once it has this denial.
    assert_eq!(
        site.run("topic delete members --profile writer").code,
        Some(4)
    );
    let actions = eventually("the denial is in the trail", || {
        let output = site.run("audit --event denial -o json");
        let denials = Some(output).filter(|it| it.code == Some(0))?.json();
        let actions: Vec<_> = denials
            .as_array()?
            .iter()
            .map(|it| it["action"].clone())
            .collect();
        actions.contains(&"DeleteTopics".into()).then_some(actions)
    });
    assert_eq!(actions, ["DeleteTopics"]);

    // Brokers name no rights to this user, who still sees the marks of brokers.
    site.run("acl allow keeper describe-configs --cluster").ok();
    site.run("config set broker 1 mainstem.broker.maintenance=true")
        .ok();
    eventually("the mark is shown", || {
        let info = site.run("cluster info --profile keeper").text();
        info.contains("maintenance").then_some(())
    });
}

#[test]
fn a_member_has_the_role_of_the_group_until_either_is_gone() {
    let site = Site::with_nodes(1);
    site.add_user("u");
    site.run("acl grant Group:shop owner --prefix shop-").ok();
    let reserved = site.run("acl grant Group:shop owner --prefix conn");
    assert!(
        reserved.code == Some(2) && reserved.errors.contains("belong to the platform"),
        "{}",
        reserved.errors
    );
    site.run("topic create shop-a --profile u").failed(4, &[]);
    assert!(
        site.run("acl check u create --topic shop-a --member-of shop")
            .text()
            .contains("login names")
    );
    site.run("acl join shop u").ok();
    assert_eq!(site.run("acl members shop -o name").text(), "User:u\n");
    assert!(
        site.run("acl check u create --topic shop-a")
            .text()
            .contains("the cluster keeps")
    );

    for (line, code) in [
        ("topic create shop-a --profile u", 0),
        ("topic create hr-a --profile u", 4),
        ("acl join hr u --profile u", 4),
        ("produce shop-a tea --profile u", 0),
        ("acl revoke Group:shop owner --prefix shop-", 0),
        ("acl grant Group:shop reader --prefix shop-", 0),
        ("produce shop-a tea --profile u", 4),
        (
            "consume shop-a --group shop-g --max-messages 1 --profile u",
            0,
        ),
        ("acl leave shop u", 0),
        ("acl leave shop u", 5),
        ("topic describe shop-a --profile u", 4),
    ] {
        assert_eq!(site.run(line).code, Some(code), "{line}");
    }

    assert!(
        site.run("acl allow group:shop read --topic t")
            .errors
            .contains("matches nobody")
    );
}

#[test]
fn all_servers_start_with_the_commands_that_init_prints() {
    let mut site = Site::new();
    let port = eventually("nine ports in a row are free", || {
        let ports = [(); 9].map(|()| free_port());
        ports
            .windows(2)
            .all(|pair| pair[1] == pair[0] + 1)
            .then_some(ports[0])
    });

    let printed = site
        .run(&format!(
            "security init secure --node {} --servers localhost:{port}",
            node_address()
        ))
        .text();
    site.start(1);
    site.run("profile create admin --file secure/admin.properties --use")
        .ok();

    let mut client = web::Client::new();
    client.tls.roots = client::tls::Roots::Pem(client::tls::Pem::File(
        site.folder.path().join("secure/ca.pem"),
    ));
    for (line, path) in
        printed
            .lines()
            .skip(2)
            .zip(["/subjects", "/connectors", "/info", "/api/topics"])
    {
        let (url, command) = line
            .split_once(" at ")
            .unwrap()
            .1
            .split_once(": run `mainstem ")
            .unwrap();
        let server = site
            .command(command.trim_end_matches('`'))
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        site.nodes.push(server);

        let url = web::Url::parse(url).unwrap();
        let response = eventually(line, || {
            client
                .request(web::Method::GET, &url, path)
                .send_blocking()
                .ok()
        });
        assert_eq!(response.status, 401, "{line}");
    }

    for (offset, path) in [(1, "/readyz"), (8, "/chc/ready")] {
        let url = web::Url::parse(&format!("https://localhost:{}", port + offset)).unwrap();
        eventually(path, || {
            client
                .request(web::Method::GET, &url, path)
                .send_blocking()
                .ok()
                .filter(|it| it.status == 200)
        });
    }

    site.wait_for_code(
        &format!("connect list --url https://localhost:{}", port + 3),
        0,
    );
    site.run(&format!(
        "schema list --registry https://localhost:{}",
        port + 1
    ))
    .ok();
    site.run(&format!(
        "schema compare https://localhost:{0} https://localhost:{0}",
        port + 1
    ))
    .ok();
}

#[test]
fn only_a_listed_certificate_speaks_for_other_users() {
    let mut site = Site::new();
    site.run(&format!("security init secure --node {}", node_address()))
        .ok();
    let path = site.folder.path().join("secure/node-1/server.properties");
    let settings = fs::read_to_string(&path).unwrap();
    fs::write(
        path,
        format!(
            "{settings}listener.name.brokers.mainstem.certificate.proxy.principals=User:CN=mainstem-node\n\
             mainstem.oauthbearer.groups.claim.name=\n"
        ),
    )
    .unwrap();
    site.start(1);

    let address = |listener: &str| {
        settings
            .split(listener)
            .nth(1)
            .unwrap()
            .split([',', '\n'])
            .next()
            .unwrap()
    };

    let brokers = address("BROKERS://");
    let controller = address("CONTROLLER://");
    let tls =
        "-X ssl.truststore.location=secure/ca.pem -X ssl.keystore.location=secure/node-1/node.pem";
    let granted = site.run(&format!(
        "acl grant Group:b owner --prefix b- -b {brokers} {tls} -X security.protocol=SSL"
    ));
    assert!(
        granted.code == Some(0) && granted.errors.contains("has no members until"),
        "{}",
        granted.errors
    );

    // `User:a` in `Group:b`.
    let user = "-X security.protocol=SASL_SSL -X sasl.mechanism=PLAIN -X sasl.password=- -X \
         sasl.username=certificate:VXNlcjph.R3JvdXA6Yg";
    site.run(&format!("topic create b-1 -b {brokers} {tls} {user}"))
        .ok();
    site.run(&format!("topic create c-1 -b {brokers} {tls} {user}"))
        .failed(4, &[]);
    site.run(&format!("token create -b {brokers} {tls} {user}"))
        .ok();
    site.run(&format!(
        "acl deny Group:b all --topic c-1 -b {brokers} {tls} -X security.protocol=SSL"
    ))
    .ok();
    site.run(&format!("token create -b {brokers} {tls} {user}"))
        .failed(4, &[]);
    site.run(&format!("topic create b-2 -b {controller} {tls} {user}"))
        .failed(3, &["does not ask for SASL"]);
}
