//! Other people's clients with TLS and each SASL mechanism that they have, against one secured
//! `server.properties`.
//!
//! ACLs let only `alice` do anything, so a client that can write and read has the right principal.
//!
//! The login programs in `interop/security` take the folder of the certificates, and then logins as
//! `ADDRESS,PROTOCOL,MECHANISM,USER,SECRET,TOPIC,PAUSE_MS`. The mechanism can also be empty,
//! `CERTIFICATE`, or `TOKEN` for a delegation token. For each login they write a record, pause,
//! write another, read both, and print a line: `ok`, `refused: ...` or `failed: ...`.

pub(crate) mod credentials;
pub(super) mod logins;
pub(super) mod rollout;

use super::{
    broker::{self, Broker, Kind},
    kcat::Kcat,
    process,
    provision::Tools,
    session::{CLIENT_TIMEOUT, Session},
};
use crate::{steps, workspace};
use anyhow::{Context, Result, ensure};
use credentials::{ALICE, Credentials};
use std::{collections::BTreeMap, fs, process::Command};

const PACKAGE: &str = "org.apache.kafka.common.security";
const PASSWORD: &str = "alice-secret";
/// How long a session of the listener `RENEWED` lasts.
const SESSION_MS: u32 = 2000;

const LISTENERS: [(&str, &str); 5] = [
    ("MUTUAL", "SSL"),
    ("OLD", "SSL"),
    ("SECURE", "SASL_SSL"),
    ("CLEAR", "SASL_PLAINTEXT"),
    ("RENEWED", "SASL_SSL"),
];

/// What a client tries, and whether it must be refused.
struct Login {
    name: &'static str,
    listener: &'static str,
    mechanism: &'static str,
    is_wrong: bool,
}

const fn login(name: &'static str, listener: &'static str, mechanism: &'static str) -> Login {
    Login {
        name,
        listener,
        mechanism,
        is_wrong: false,
    }
}

const LOGINS: &[Login] = &[
    login("a client certificate", "MUTUAL", "CERTIFICATE"),
    login(
        "TLS 1.2, a JKS store and a host name in the CN",
        "OLD",
        "CERTIFICATE",
    ),
    login("PLAIN", "SECURE", "PLAIN"),
    login("SCRAM-SHA-256 without TLS", "CLEAR", "SCRAM-SHA-256"),
    login("SCRAM-SHA-512", "SECURE", "SCRAM-SHA-512"),
    login("OAUTHBEARER", "SECURE", "OAUTHBEARER"),
    login("a delegation token", "SECURE", "TOKEN"),
    login("a session that is renewed", "RENEWED", "SCRAM-SHA-512"),
    Login {
        is_wrong: true,
        ..login("a wrong password is refused", "SECURE", "SCRAM-SHA-512")
    },
    Login {
        is_wrong: true,
        ..login("a forged token is refused", "SECURE", "OAUTHBEARER")
    },
];

/// The quick suite: Java, and the oldest librdkafka that must work.
pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let secured = Secured::start(session)?;
    let java = session.java(&source("Login.java"));
    secured.check(session, "Java", java, |login| login.mechanism != "TOKEN");

    // This version has no re-authentication, and kcat cannot be given a token.
    let is_for_kcat = |login: &&Login| {
        !["TOKEN", "OAUTHBEARER"].contains(&login.mechanism) && login.listener != "RENEWED"
    };
    for login in LOGINS.iter().filter(is_for_kcat) {
        let name = format!("kcat: {}", login.name);
        if session.kind == Kind::Kafka && login.mechanism.starts_with("SCRAM") {
            session.skip(
                &name,
                "Apache Kafka refuses the SCRAM nonce of librdkafka before 2.6.1",
            );
        } else {
            session.check(&name, || secured.kcat(login));
        }
    }

    if session.kind == Kind::Mainstem {
        let mut python = process::command("python3");
        python
            .arg(source("chains.py"))
            .arg(broker::binary())
            .arg(broker::free_ports::<1>()?[0].to_string());
        session.check("OpenSSL: handshakes with good and bad chains", || {
            process::capture(&mut python, b"", 3 * CLIENT_TIMEOUT)?
                .ok()
                .map(drop)
        });
    }
    Ok(())
}

/// The other clients, and delegation tokens.
pub(super) fn run_others(session: &mut Session<'_>) -> Result<()> {
    let mut secured = Secured::start(session)?;
    secured.create_delegation_token(session)?;
    let java = session.java(&source("Login.java"));
    secured.check(session, "Java", java, |login| login.mechanism == "TOKEN");

    let clients = session.tools.security_clients();
    // Go does not look for a host name in the CN.
    let go = process::command(clients.join("login"));
    secured.check(session, "franz-go", go, |login| login.listener != "OLD");

    let python = |library: &str| {
        let mut python = process::command("python3");
        python
            .arg(source("login.py"))
            .arg(library)
            .env("PYTHONPATH", &clients);
        python
    };
    secured.check(
        session,
        "confluent-kafka",
        python("confluent-kafka"),
        |login| login.mechanism != "TOKEN",
    );

    // It repeats an authentication that failed until its timeout, and reports only that.
    secured.check(session, "kafka-python", python("kafka-python"), |login| {
        login.mechanism != "TOKEN" && !login.is_wrong
    });

    let mut node = process::command("node");
    node.arg(source("login.js"))
        .env("NODE_PATH", clients.join("node_modules"));
    secured.check(session, "KafkaJS", node, |login| login.mechanism != "TOKEN");
    Ok(())
}

fn source(file: &str) -> String {
    workspace::root()
        .join("interop/security")
        .join(file)
        .display()
        .to_string()
}

/// The lines of a properties file without escapes.
pub(crate) fn pairs(text: &str) -> Vec<(&str, &str)> {
    text.lines()
        .filter_map(|line| line.trim().split_once('='))
        .collect()
}

/// Gives a user a SCRAM credential. Kafka alters one credential of a user at a time.
pub(super) fn add_user(
    tools: &Tools,
    address: &str,
    mechanism: &str,
    user: &str,
    password: &str,
) -> Result<()> {
    let mut command = broker::java(
        &tools.kafka_libraries(),
        "org.apache.kafka.tools.ConfigCommand",
    );
    command.args([
        "--bootstrap-server",
        address,
        "--alter",
        "--entity-type",
        "users",
    ]);
    command.args([
        "--entity-name",
        user,
        "--add-config",
        &format!("{mechanism}=[password={password}]"),
    ]);
    process::capture(&mut command, b"", CLIENT_TIMEOUT)?
        .ok()
        .context("adding a SCRAM user")
        .map(drop)
}

struct Secured {
    /// Stops when this goes.
    _broker: Broker,
    credentials: Credentials,
    /// Address and protocol of each listener.
    listeners: BTreeMap<&'static str, (String, &'static str)>,
    /// The id and the HMAC.
    delegation_token: (String, String),
}

impl Secured {
    fn start(session: &Session<'_>) -> Result<Self> {
        let credentials = Credentials::new(&session.folder("credentials"))?;
        credentials.add_others()?;
        let ports: [u16; LISTENERS.len()] = broker::free_ports()?;
        let listeners = LISTENERS.into_iter().zip(ports);
        let listeners = listeners
            .map(|((name, protocol), port)| (name, (format!("localhost:{port}"), protocol)))
            .collect();
        let settings = settings(&credentials, &listeners);
        let broker = session.broker(&pairs(&settings))?;
        for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"] {
            add_user(session.tools, &broker.address, mechanism, "alice", PASSWORD)?;
        }

        Ok(Self {
            _broker: broker,
            credentials,
            listeners,
            delegation_token: Default::default(),
        })
    }

    fn create_delegation_token(&mut self, session: &Session<'_>) -> Result<()> {
        let file = self.credentials.path("alice.properties");
        let module = format!(
            "{PACKAGE}.plain.PlainLoginModule required username=\"alice\" password=\"{PASSWORD}\";"
        );
        fs::write(
            &file,
            format!(
                "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={module}"
            ),
        )?;

        let address = &self.listeners["CLEAR"].0;
        let arguments = [
            "--bootstrap-server",
            address,
            "--command-config",
            &file,
            "--create",
            "--max-life-time-period",
            "-1",
        ];

        let said = session
            .run_java(
                "org.apache.kafka.tools.DelegationTokenCommand",
                &arguments,
                "",
            )?
            .ok()?;

        let mut row = said
            .lines()
            .rfind(|line| line.contains("User:alice"))
            .with_context(|| said.clone())?
            .split_whitespace();
        self.delegation_token = row
            .next()
            .map(str::to_owned)
            .zip(row.next().map(str::to_owned))
            .context("no token")?;
        Ok(())
    }

    /// Runs a program of `interop/security` once with all logins that its client `has`. Each login
    /// is a check.
    fn check(
        &self,
        session: &mut Session<'_>,
        client: &str,
        mut program: Command,
        has: fn(&Login) -> bool,
    ) {
        let name = |login: &Login| format!("{client}: {}", login.name);
        let logins: Vec<_> = LOGINS
            .iter()
            .filter(|login| has(login) && session.selected(&name(login)))
            .collect();
        if logins.is_empty() {
            return;
        }

        let arguments = logins
            .iter()
            .zip(0..)
            .map(|(login, at)| self.argument(login, &format!("{client}-{at}")));
        let outcome = arguments.collect::<Result<Vec<_>>>().and_then(|arguments| {
            process::capture(
                program.arg(self.credentials.path("")).args(arguments),
                b"",
                3 * CLIENT_TIMEOUT,
            )
        });

        let outcome = match outcome {
            Ok(outcome) => outcome,
            Err(error) => return session.fail(client, &error),
        };
        let mut lines = outcome.stdout.lines();
        for login in logins {
            let line = lines.next().unwrap_or_default();
            let expected = if login.is_wrong { "refused" } else { "ok" };
            session.check(&name(login), || {
                ensure!(
                    line.starts_with(expected),
                    "{line}\n{}",
                    steps::tail(&outcome.stderr, 10)
                );
                Ok(())
            });
        }
    }

    fn argument(&self, login: &Login, topic: &str) -> Result<String> {
        let (user, secret) = match (login.mechanism, login.is_wrong) {
            ("TOKEN", _) => self.delegation_token.clone(),
            ("OAUTHBEARER", false) => ("alice".to_owned(), self.credentials.token("ca")?),
            ("OAUTHBEARER", true) => ("forger".to_owned(), self.credentials.token("broker")?),
            (_, is_wrong) => (
                "alice".to_owned(),
                if is_wrong { "wrong" } else { PASSWORD }.to_owned(),
            ),
        };

        let (address, protocol) = &self.listeners[login.listener];
        let pause_ms = if login.listener == "RENEWED" {
            SESSION_MS + 100
        } else {
            0
        };
        Ok(format!(
            "{address},{protocol},{},{user},{secret},{topic},{pause_ms}",
            login.mechanism
        ))
    }

    fn kcat(&self, login: &Login) -> Result<()> {
        let (address, protocol) = &self.listeners[login.listener];
        let [issuer, certificate, key] =
            ["ca.pem", "alice.pem", "alice.key"].map(|file| self.credentials.path(file));
        let own = match (
            login.mechanism,
            if login.is_wrong { "wrong" } else { PASSWORD },
        ) {
            ("CERTIFICATE", _) => {
                format!("ssl.certificate.location={certificate}\nssl.key.location={key}")
            }
            (mechanism, password) => {
                format!("sasl.mechanism={mechanism}\nsasl.username=alice\nsasl.password={password}")
            }
        };

        let file = self.credentials.path("kcat.conf");
        fs::write(
            &file,
            format!("security.protocol={protocol}\nssl.ca.location={issuer}\n{own}\n"),
        )?;

        let (kcat, topic) = (
            Kcat { address },
            format!("kcat-{}-{}", login.listener, login.mechanism),
        );
        if login.is_wrong {
            let said = kcat.run(&["-F", &file, "-L", "-m", "2"], "")?.refused()?;
            ensure!(said.contains("invalid credentials"), "{said}");
            return Ok(());
        }

        let arguments = ["-F", &file, "-t", &topic, "-X", "fetch.wait.max.ms=20"];
        let value = "x".repeat(100_000) + "\n";
        kcat.produce(&arguments, &value)?;
        ensure!(
            kcat.consume(&arguments, "%s\n")? == value,
            "the value has changed"
        );
        Ok(())
    }
}

/// The same for our broker and for Apache Kafka.
fn settings(credentials: &Credentials, listeners: &BTreeMap<&str, (String, &str)>) -> String {
    let list = |entry: fn(&str, &str, &str) -> String| {
        listeners
            .iter()
            .map(|(name, (address, protocol))| entry(name, address, protocol))
            .collect::<Vec<_>>()
            .join(",")
    };

    let mut text = format!(
        "{}listeners={}
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,{}
         num.partitions=1
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
         super.users=User:ANONYMOUS;User:alice;User:{}
         ssl.client.auth=required
         listener.name.mutual.ssl.principal.mapping.rules=RULE:^.*,CN=(.*?),O=Shop.*$/$1/L,DEFAULT
         listener.name.old.ssl.enabled.protocols=TLSv1.2
         listener.name.old.ssl.keystore.type=JKS
         listener.name.old.ssl.keystore.location={}
         sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER
         sasl.oauthbearer.jwks.endpoint.url=file:{}
         sasl.oauthbearer.expected.issuer=issuer
         sasl.oauthbearer.expected.audience=kafka
         delegation.token.secret.key=key
         listener.name.renewed.scram-sha-512.connections.max.reauth.ms={SESSION_MS}\n",
        credentials.stores(),
        list(|name, address, _| format!("{name}://{address}")),
        list(|name, _, protocol| format!("{name}:{protocol}")),
        ALICE.replace('\\', r"\\"),
        credentials.path("old-broker.jks"),
        credentials.path("keys.json"),
    );

    for listener in ["secure", "clear", "renewed"].map(|name| format!("listener.name.{name}")) {
        text += &format!(
            "{listener}.plain.sasl.jaas.config={PACKAGE}.plain.PlainLoginModule required user_alice=\"{PASSWORD}\";
             {listener}.scram-sha-256.sasl.jaas.config={PACKAGE}.scram.ScramLoginModule required;
             {listener}.scram-sha-512.sasl.jaas.config={PACKAGE}.scram.ScramLoginModule required;
             {listener}.oauthbearer.sasl.jaas.config={PACKAGE}.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"x\";
             {listener}.oauthbearer.sasl.server.callback.handler.class={PACKAGE}.oauthbearer.OAuthBearerValidatorCallbackHandler\n"
        );
    }
    text
}
