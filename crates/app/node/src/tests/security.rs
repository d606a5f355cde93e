//! The HTTP ports with TLS and a login, on a cluster with SASL and ACLs.
//!
//! With `MAINSTEM_TEST_BOOTSTRAP`, the cluster is the one at that address, such as Apache Kafka. It
//! must have the settings of [`BROKER`], and no data.
mod audit;
mod connect;
mod groups;
mod registry;
mod sql;
mod teams;

use crate::{Node, broker};
use base64::{
    Engine,
    engine::general_purpose::{STANDARD as BASE64, URL_SAFE_NO_PAD},
};
use client::{
    Admin, Cluster,
    admin::{
        AclBinding, AclFilter, AclOperation, AclPermission, AclResourceType, CLUSTER_NAME,
        NewToken, PatternType, ResourcePattern, SaltedPassword, ScramChange, ScramMechanism,
    },
    tls::{Pem, Roots},
};
use config::{Properties, ServerConfig};
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use std::{fs, net::SocketAddr, sync::Arc, time::Duration};
use testkit::until;
use web::{Credentials, Need, Route, Url};

const BROKER: &str = r#"
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256
sasl.mechanism.inter.broker.protocol=PLAIN
security.inter.broker.protocol=SASL_PLAINTEXT
listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
  username="admin" password="secret" user_admin="secret" user_nobody="secret" user_reader="secret" \
  user_north="secret" user_south="secret" user_viewer="secret";
listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin;User:ANONYMOUS
delegation.token.secret.key=key
group.initial.rebalance.delay.ms=0
offsets.topic.num.partitions=1
offsets.topic.replication.factor=1
transaction.state.log.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
"#;

/// What our own broker has beside that, with the keys in a file.
const OAUTHBEARER: &str = "
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,OAUTHBEARER
sasl.oauthbearer.expected.issuer=issuer
sasl.oauthbearer.expected.audience=kafka
mainstem.oauthbearer.groups.claim.name=groups
";

/// The key of the identity provider is number 1.
fn key(number: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[number; 32]).unwrap()
}

/// Returns the header with a JWT.
fn jwt(subject: &str, signer: u8, lifetime_seconds: i64) -> String {
    let expiry = testkit::now_ms() / 1000 + lifetime_seconds;
    let claims = json!({"iss": "issuer", "aud": "kafka", "sub": subject, "exp": expiry});
    signed_jwt(claims, signer)
}

fn signed_jwt(claims: Value, signer: u8) -> String {
    let signed = [json!({"alg": "EdDSA", "kid": "1"}), claims]
        .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    format!(
        "Bearer {signed}.{}",
        URL_SAFE_NO_PAD.encode(key(signer).sign(signed.as_bytes()))
    )
}

/// A cluster whose users have the password `secret`. `admin` is a super user, and `nobody` has no
/// rights.
struct Fixture {
    node: Node,
    folder: tempfile::TempDir,
    bootstrap: String,
    admin: Admin,
    /// Only our own broker has one.
    admin_port: Option<SocketAddr>,
    http: web::Client,
}

impl Fixture {
    async fn start() -> Self {
        let mut node = Node::default();
        let folder = tempfile::tempdir().unwrap();
        let mut http = web::Client::new();
        let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        fs::write(
            folder.path().join("key.pem"),
            own.cert.pem() + &own.signing_key.serialize_pem(),
        )
        .unwrap();
        fs::write(folder.path().join("ca.pem"), own.cert.pem()).unwrap();

        let public = json!({"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": URL_SAFE_NO_PAD.encode(key(1).public_key())});
        fs::write(
            folder.path().join("keys.json"),
            json!({ "keys": [public] }).to_string(),
        )
        .unwrap();

        let log = Arc::new(fs::File::create(folder.path().join("log")).unwrap());
        tracing_subscriber::fmt().with_writer(log).init();
        (http.tls.roots, http.timeout) = (
            Roots::Pem(Pem::Text(own.cert.pem())),
            Some(Duration::from_secs(120)),
        );

        let (bootstrap, admin_port) = match std::env::var("MAINSTEM_TEST_BOOTSTRAP") {
            Ok(address) => (address, None),
            Err(_) => {
                let path = folder.path().display();
                let own = format!(
                    "listeners=SASL_PLAINTEXT://127.0.0.1:0\nlog.dirs={path}/data\nmainstem.admin.listener=127.0.0.1:0\n\
                     mainstem.http.authentication=cluster\nmainstem.http.ssl.keystore.location={path}/key.pem\n\
                     mainstem.audit.topic.enable=true\nmainstem.audit.topic.writers=User:admin\n\
                     sasl.oauthbearer.jwks.endpoint.url=file://{path}/keys.json\n{BROKER}{OAUTHBEARER}"
                );
                let config =
                    ServerConfig::from_properties(config::parse_properties(&own).unwrap()).unwrap();
                let broker = broker::start(broker::Settings::review(config).unwrap())
                    .await
                    .unwrap();
                let admin_port = broker.admin_address();
                (node.add(broker).to_string(), admin_port)
            }
        };

        let admin = admin_of(&bootstrap, "admin").await;
        Self {
            node,
            folder,
            bootstrap,
            admin,
            admin_port,
            http,
        }
    }

    /// Returns the settings of a server with `https` on a free port. `{folder}` in `more` stands
    /// for the folder.
    fn settings(&self, more: &str) -> Properties {
        let bootstrap = &self.bootstrap;
        let port = testkit::free_port();
        let more = more.replace("{folder}", self.folder.path().to_str().unwrap());
        let text = format!(
            "{}\nlisteners=https://127.0.0.1:{port}\n{more}",
            client_settings(bootstrap, "admin")
        );
        config::parse_properties(&text).unwrap()
    }

    /// Returns the lines of the audit log that have this text.
    fn audit_lines(&self, text: &str) -> Vec<String> {
        let log = fs::read_to_string(self.folder.path().join("log")).unwrap();
        log.lines()
            .filter(|line| line.contains("mainstem_audit") && line.contains(text))
            .map(str::to_owned)
            .collect()
    }

    /// Allows operations on all resources with a prefix, and waits until the broker knows it.
    async fn allow(
        &self,
        user: &str,
        operations: &[AclOperation],
        resource_type: AclResourceType,
        prefix: &str,
    ) {
        let pattern_type = if prefix == CLUSTER_NAME {
            PatternType::Literal
        } else {
            PatternType::Prefixed
        };
        let binding = |&operation| AclBinding {
            pattern: ResourcePattern {
                resource_type,
                name: prefix.to_owned(),
                pattern_type,
            },
            principal: format!("User:{user}"),
            host: "*".to_owned(),
            operation,
            permission: AclPermission::Allow,
        };

        let bindings: Vec<_> = operations.iter().map(binding).collect();
        assert!(
            self.admin
                .create_acls(&bindings)
                .await
                .0
                .iter()
                .all(|(_, result)| result.is_ok())
        );
        until("the ACLs are there", async || {
            let known = self.admin.describe_acls(&AclFilter::any()).await.unwrap();
            bindings.iter().all(|binding| known.contains(binding))
        })
        .await;
    }

    /// `caller` is a user, `USER:PASSWORD`, a whole header, or empty for a stranger. `call` is a
    /// method and a path.
    fn request(&self, server: SocketAddr, caller: &str, call: &str, body: &Value) -> web::Request {
        let (method, path) = call.split_once(' ').unwrap();
        let url = Url::parse(&format!("https://{server}")).unwrap();
        let request = self.http.request(method.parse().unwrap(), &url, path);
        let request = if body.is_null() {
            request
        } else {
            request.json(body.to_string())
        };
        let (user, password) = caller.split_once(':').unwrap_or((caller, "secret"));
        let basic = Credentials::Password {
            user: user.to_owned(),
            password: password.to_owned(),
        };
        match caller {
            "" => request,
            header if header.contains(' ') => request.header("Authorization", header),
            _ => request.header("Authorization", &basic.to_header()),
        }
    }

    async fn send(
        &self,
        server: SocketAddr,
        caller: &str,
        call: &str,
        body: &Value,
    ) -> (u16, String) {
        let response = self
            .request(server, caller, call, body)
            .send()
            .await
            .unwrap();
        (response.status.as_u16(), response.text())
    }

    async fn status(&self, server: SocketAddr, caller: &str, call: &str) -> u16 {
        self.send(server, caller, call, &Value::Null).await.0
    }

    /// Sends each route as a stranger and as a user without rights. Only the routes that are named
    /// may need less than a right.
    async fn walk(
        &self,
        server: SocketAddr,
        routes: &[Route],
        open: &[&str],
        for_all_users: &[&str],
    ) {
        for route in routes {
            let parts: Vec<_> = route
                .path
                .split('/')
                .map(|part| if part.starts_with('{') { "0" } else { part })
                .collect();
            let call = format!("{} {}", route.method, parts.join("/"));
            let name = format!("{} {}", route.method, route.path);
            let found = [
                self.status(server, "", &call).await,
                self.status(server, "nobody", &call).await,
            ];

            match route.need {
                Need::Nothing => {
                    assert!(
                        open.contains(&name.as_str()) && !found.contains(&401),
                        "{name}: {found:?}"
                    );
                }
                _ if for_all_users.contains(&name.as_str()) => {
                    assert!(
                        found[0] == 401 && ![401, 403, 503].contains(&found[1]),
                        "{name}: {found:?}"
                    );
                }
                _ => assert_eq!(found, [401, 403], "{name}"),
            }
        }
    }

    /// Tries each kind of credentials on `/metrics`.
    async fn check_logins(&self, servers: &[SocketAddr]) {
        let mechanism = ScramMechanism::ScramSha256;
        let change = ScramChange {
            user: "scram".to_owned(),
            mechanism,
            password: SaltedPassword::of(mechanism, "secret", 4096),
        };
        assert!(
            self.admin.alter_scram_credentials(&[change]).await.0[0]
                .1
                .is_ok()
        );

        let token = self.admin.create_token(&NewToken::default()).await.unwrap();
        // This also waits for the user and the token.
        self.allow(
            "scram",
            &[AclOperation::Describe],
            AclResourceType::Cluster,
            CLUSTER_NAME,
        )
        .await;

        let bearer = format!("Bearer {}:{}", token.id, BASE64.encode(&token.hmac));
        let wrong = format!("Bearer {}:wrong", token.id);
        let jwts = [
            (jwt("scram", 1, 3600), 200),
            (jwt("bearer", 1, 3600), 403),
            (jwt("scram", 2, 3600), 401),
            (jwt("scram", 1, -3600), 401),
        ];
        let jwts = jwts
            .iter()
            .filter(|_| self.admin_port.is_some())
            .map(|(header, status)| (header.as_str(), *status));

        for &server in servers {
            let others = [
                ("", 401),
                ("admin:wrong", 401),
                ("unknown", 401),
                ("Bearer a.b.c", 401),
                (&wrong, 401),
                ("nobody", 403),
                ("scram", 200),
                (&bearer, 200),
            ];

            for (caller, expected) in others.into_iter().chain(jwts.clone()) {
                let (status, text) = self
                    .send(server, caller, "GET /metrics", &Value::Null)
                    .await;
                assert_eq!(status, expected, "{server} {caller}: {text}");
                assert_eq!(
                    text.contains("mainstem_http_certificate_expiry_timestamp_seconds{"),
                    expected == 200
                );
            }
        }
    }
}

fn client_settings(bootstrap: &str, user: &str) -> String {
    format!(
        "bootstrap.servers={bootstrap}\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username={user}\n\
         sasl.password=secret"
    )
}

async fn admin_of(bootstrap: &str, user: &str) -> Admin {
    Admin::new(&cluster_of(bootstrap, user).await)
}

async fn cluster_of(bootstrap: &str, user: &str) -> Cluster {
    let mut config = client::Config::new(Vec::new());
    client::Properties::parse(&client_settings(bootstrap, user))
        .unwrap()
        .apply(&mut config)
        .unwrap();
    Cluster::connect(config).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_refuses_strangers_and_users_without_rights() {
    let mut fixture = Fixture::start().await;
    let connect = Box::pin(connect::check(&mut fixture)).await;
    let mut servers = vec![connect, Box::pin(sql::check(&mut fixture, connect)).await];
    Box::pin(connect::check_granted_table(&fixture, connect)).await;
    servers.push(Box::pin(registry::check(&mut fixture)).await);
    if let Some(port) = fixture.admin_port {
        for (call, expected) in [("GET /livez", 200), ("GET /unknown", 401)] {
            assert_eq!(fixture.status(port, "", call).await, expected, "{call}");
        }
        assert_ne!(fixture.status(port, "", "GET /readyz").await, 401);
        servers.push(port);
    }

    let denials = |fixture: &Fixture| {
        fixture
            .audit_lines("event=denial principal=\"User:bearer\"")
            .iter()
            .filter(|line| line.contains("/metrics"))
            .count()
    };
    fixture.check_logins(&servers).await;
    if fixture.admin_port.is_some() {
        Box::pin(audit::check(&mut fixture, servers[2])).await;
        assert_eq!(denials(&fixture), servers.len());
        Box::pin(groups::check(&mut fixture)).await;
    }

    // These come last, because they cause more denials than the audit log takes.
    Box::pin(teams::check(&mut fixture, servers[2], servers[1])).await;
    Box::pin(sql::second_service::check(&mut fixture, servers[2])).await;
    fixture.node.stop().await.unwrap();
}
