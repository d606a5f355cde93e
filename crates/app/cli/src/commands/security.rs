//! `mainstem security`: makes all that a secured cluster needs for its first start.
//!
//! Clients log in with SCRAM over TLS. Nodes have ports of their own, where they know each other by
//! certificates of the cluster's own authority. So a node needs no user to start, and no password
//! of a node can leak.
mod authority;
mod new_authority;
mod nodes;
mod secret_keys;
mod servers;

use crate::{
    failure::{Exit, Failure},
    output, profiles,
    secrets::{self, Login, unwritable, write_private},
};
use authority::{Authority, Purpose};
use base::{CollectOrdered, TopicId};
use clap::{Args, Subcommand};
use client::admin::ScramMechanism;
use config::{Properties, ServerConfig};
use metadata::Record;
use nodes::{Node, Plan};
use protocol::metadata_records::AccessControlEntryRecord;
use servers::{Placement, Server};
use std::{
    fs, io,
    path::{self, Path, PathBuf},
};
use terminal::word;

const CA_CERTIFICATE: &str = "ca.pem";
const CA_KEY: &str = "ca.key";
const NODE_CERTIFICATE: &str = "node.pem";
const NODE_SETTINGS: &str = "server.properties";
const HTTP_CERTIFICATE: &str = "http.pem";
const PASSWORD_FILE: &str = "password";
const NODE_DATA: &str = "data";
const ADMIN_SETTINGS: &str = "admin.properties";

/// Set up a cluster with encryption, login and access control.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem security init secure
  mainstem security init secure --node host-1 --node host-2 --node host-3")]
pub(crate) enum Command {
    /// Make a certificate authority, an administrator, and a folder for each node and server of a
    /// new cluster.
    ///
    /// A node's folder has its settings, its certificate and its formatted log directory. Clients
    /// log in with SCRAM over TLS, and may do nothing until an ACL allows it. The registry,
    /// Connect, SQL and the console get users, ACLs, certificates and settings. Only you can read
    /// the files.
    #[command(before_help = "Examples:
  mainstem security init secure
  mainstem security init secure --node host-1 --node host-2 --node host-3
  mainstem security init secure --node 10.0.0.1 --node-dir /var/lib/mainstem")]
    Init(Init),
    /// Make a certificate with the authority of `security init`: to renew one, or for another node.
    ///
    /// The file has the key and the certificate, and is replaced in one step. Whoever has the
    /// certificate of a node may do everything.
    #[command(before_help = "Examples:
  mainstem security issue secure host-1 --file secure/node-1/node.pem
  mainstem security issue secure connect.example.com --http --file connect.pem")]
    Issue(Issue),
    NewAuthority(new_authority::Arguments),
    /// Encrypt what Connect and SQL store in their topics, and rotate the key.
    #[command(subcommand)]
    Secrets(secret_keys::Command),
}

#[derive(Debug, Args)]
pub(crate) struct Init {
    /// New or empty directory for the files.
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Host name or IP address of a node, as clients and other nodes reach it. Repeatable. Clients
    /// use PORT, by default 9092, and nodes the next two ports.
    #[arg(long = "node", value_name = "HOST[:PORT]", default_value = "localhost", value_parser = Node::parse)]
    nodes: Vec<Node>,
    /// Host of the registry, Connect, SQL and the console. Default: that of the first node. The
    /// console uses PORT, by default 8080, and the others that plus 1, 3 and 8.
    #[arg(long, value_name = "HOST[:PORT]", value_parser = Node::parse_servers)]
    servers: Option<Node>,
    /// Where each node will have its folder on its own machine, and the servers theirs below it.
    /// Default: where it is made.
    #[arg(long, value_name = "DIR")]
    node_dir: Option<PathBuf>,
    /// Name of the first administrator.
    #[arg(long, value_name = "NAME", default_value = "admin", value_parser = admin_name)]
    admin: String,
    #[command(flatten)]
    validity: Validity,
}

#[derive(Debug, Args)]
pub(crate) struct Issue {
    /// Directory that `security init` or `security new-authority` has made.
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Host names and IP addresses that the certificate is for.
    #[arg(required = true, value_name = "HOST", value_parser = nodes::host)]
    hosts: Vec<String>,
    /// File to write.
    #[arg(short, long, value_name = "FILE")]
    file: PathBuf,
    /// For the HTTP port of Connect or SQL. Such a certificate cannot log in as a node.
    #[arg(long)]
    http: bool,
    #[command(flatten)]
    validity: Validity,
}

#[derive(Debug, Args)]
struct Validity {
    /// Days for which a certificate is valid. That of the authority lasts 20 years.
    #[arg(long, value_name = "N", default_value_t = 730, value_parser = clap::value_parser!(u16).range(1..=3650))]
    days: u16,
}

/// The name stands in `super.users`, where `;` separates and `*` is no wildcard.
fn admin_name(text: &str) -> Result<String, String> {
    if Server::ALL.iter().any(|server| server.user() == text) {
        return Err("that is the user of a server; choose another name".to_owned());
    }
    match !text.is_empty()
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._-@".contains(c))
    {
        true => Ok(text.to_owned()),
        false => Err("use letters, digits, `.`, `_`, `-` and `@`".to_owned()),
    }
}

pub(crate) fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Init(arguments) => init(&arguments),
        Command::Issue(arguments) => issue(&arguments),
        Command::NewAuthority(arguments) => new_authority::run(&arguments),
        Command::Secrets(command) => secret_keys::run(command),
    }
}

fn init(arguments: &Init) -> Result<(), Failure> {
    let Init {
        folder,
        nodes,
        admin,
        ..
    } = arguments;
    let plan = Plan::new(
        nodes,
        admin,
        secrets::new_password() + &secrets::new_password(),
    )?;
    let root = path::absolute(folder).map_err(|error| unwritable(folder, &error))?;
    check_node_dir(arguments.node_dir.as_deref().unwrap_or(&root))?;
    if arguments.node_dir.is_some() && plan.shares_hosts() {
        return Err(Failure::new(
            Exit::Usage,
            "nodes of one host cannot have the same --node-dir",
        )
        .next_step("leave it out"));
    }
    create_root(folder)?;

    let authority = Authority::new()?;
    write_private(&root.join(CA_KEY), &authority.key_pem())?;
    let trusted = authority.certificate_pem()?;
    write_private(&root.join(CA_CERTIFICATE), &trusted)?;
    let password = secrets::new_password();
    let mechanism = ScramMechanism::ScramSha512;
    let connection = [
        ("bootstrap.servers", &*plan.bootstrap_servers()),
        ("security.protocol", "SASL_SSL"),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.certificates", &trusted),
    ];
    let connection = connection
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into();
    let login = Login {
        mechanism,
        name: admin,
        password: &password,
        is_token: false,
    };
    write_private(&root.join(ADMIN_SETTINGS), &login.settings(connection))?;

    let cluster_id = TopicId(uuid::Uuid::new_v4()).to_string();
    let credential = |login: Login<'_>| {
        format!(
            "{mechanism}=[name={},password={}]",
            login.name, login.password
        )
    };
    let mut credentials = vec![credential(login)];
    let mut acls = Vec::new();
    let keys = secret_keys::first_key_file();
    for server in Server::ALL {
        let own = root.join(server.name());
        let name = server.user();
        let password = secrets::new_password();
        let login = Login {
            name: &name,
            password: &password,
            ..login
        };
        host::fs::create_folder(&own, 0o700).map_err(|error| unwritable(&own, &error))?;
        if matches!(server, Server::Connect | Server::Sql) {
            write_private(&own.join(secret_keys::FILE_NAME), &keys)?;
        }

        let certificate = authority.issue(
            &[arguments.machine().host],
            Purpose::Http,
            arguments.validity.days,
        )?;
        write_private(&own.join(PASSWORD_FILE), &format!("{password}\n"))?;
        write_private(&own.join(HTTP_CERTIFICATE), &certificate)?;
        write_private(&own.join(CA_CERTIFICATE), &trusted)?;

        let folder = arguments
            .node_dir
            .as_ref()
            .unwrap_or(&root)
            .join(server.name());
        let placement = Placement {
            machine: &arguments.machine(),
            folder: &folder,
            replicas: nodes.len().min(3),
        };
        write_private(
            &own.join(NODE_SETTINGS),
            &server_file(server, &placement, &plan, login),
        )?;
        credentials.push(credential(login));
        acls.extend(server.acls().into_iter().map(|acl| {
            Record::from(AccessControlEntryRecord {
                id: uuid::Uuid::new_v4(),
                ..acl
            })
        }));
    }
    for (id, node) in (1..).zip(nodes) {
        let own = root.join(format!("node-{id}"));
        host::fs::create_folder(&own, 0o700).map_err(|error| unwritable(&own, &error))?;
        let certificate = authority.issue(
            std::slice::from_ref(&node.host),
            Purpose::Node,
            arguments.validity.days,
        )?;
        write_private(&own.join(NODE_CERTIFICATE), &certificate)?;
        write_private(&own.join(CA_CERTIFICATE), &trusted)?;

        let sections = plan.settings(id, arguments.node_dir.as_deref().unwrap_or(&own));
        let text = sections
            .iter()
            .map(|(comment, settings)| format!("# {comment}\n{}", profiles::to_text(settings)));
        write_private(
            &own.join(NODE_SETTINGS),
            &text.collect::<Vec<_>>().join("\n"),
        )?;

        let settings = plan
            .settings(id, &own)
            .into_iter()
            .flat_map(|(_, settings)| settings)
            .collect_map();
        format(settings, &cluster_id, &credentials, &acls)?;
    }
    print_next_steps(arguments)
}

impl Init {
    /// Returns the host of the HTTP servers, with the port of the console.
    fn machine(&self) -> Node {
        self.servers.clone().unwrap_or_else(|| Node {
            host: self.nodes[0].host.clone(),
            port: servers::DEFAULT_PORT,
        })
    }
}

fn server_file(
    server: Server,
    placement: &Placement<'_>,
    plan: &Plan<'_>,
    login: Login<'_>,
) -> String {
    let connection = [
        ("bootstrap.servers", plan.bootstrap_servers()),
        ("security.protocol", "SASL_SSL".to_owned()),
        ("ssl.truststore.type", "PEM".to_owned()),
        (
            "ssl.truststore.location",
            placement.folder.join(CA_CERTIFICATE).display().to_string(),
        ),
    ];

    let client = login.settings_with_file(
        &placement.folder.join(PASSWORD_FILE),
        connection
            .map(|(key, value)| (key.to_owned(), value))
            .into(),
    );
    let prefix = if server == Server::Registry {
        "kafkastore."
    } else {
        ""
    };
    let client: String = client
        .lines()
        .flat_map(|line| [prefix, line, "\n"])
        .collect();
    format!(
        "# This server.\n{}\n# Its own login to the cluster.\n{client}",
        profiles::to_text(&server.settings(placement))
    )
}

fn check_node_dir(folder: &Path) -> Result<(), Failure> {
    // `log.dirs` is a list.
    if folder.is_absolute() && folder.to_str().is_some_and(|text| !text.contains(',')) {
        return Ok(());
    }
    Err(Failure::new(
        Exit::Usage,
        format!("settings cannot name the directory {}", folder.display()),
    )
    .next_step("choose an absolute path without a comma"))
}

fn create_root(folder: &Path) -> Result<(), Failure> {
    if fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(
            Failure::new(Exit::Exists, format!("{} is not empty", folder.display()))
                .next_step("choose a new directory; `mainstem security issue` renews certificates"),
        );
    }
    let created = fs::create_dir_all(folder).and_then(|()| host::fs::set_mode(folder, 0o700));
    created.map_err(|error| unwritable(folder, &error))
}

fn format(
    settings: Properties,
    cluster_id: &str,
    credentials: &[String],
    acls: &[Record],
) -> Result<(), Failure> {
    let failure =
        |reason: String| Failure::new(Exit::Other, format!("cannot format a node: {reason}"));
    let server =
        ServerConfig::from_properties(settings).map_err(|error| failure(error.to_string()))?;
    kafka_tools::format_with_records(&server, cluster_id, credentials, acls, false).map_err(failure)
}

fn print_next_steps(arguments: &Init) -> Result<(), Failure> {
    let shown = |path: PathBuf| word(&path.to_string_lossy());
    let Init { folder, admin, .. } = arguments;
    output::say(&format!(
        "made a certificate authority and the administrator `{admin}` in {}",
        folder.display()
    ))?;

    for (id, node) in (1..).zip(&arguments.nodes) {
        let own = folder.join(format!("node-{id}"));
        let start = shown(
            arguments
                .node_dir
                .as_ref()
                .unwrap_or(&own)
                .join(NODE_SETTINGS),
        );

        let copy = match &arguments.node_dir {
            Some(target) => format!("copy {} to {} there, and ", own.display(), target.display()),
            None => String::new(),
        };
        output::say(&format!(
            "node {id} on {}: {copy}run `mainstem server {start}`",
            node.host
        ))?;
    }

    for server in Server::ALL {
        let name = server.name();
        let machine = arguments.machine();
        let target = arguments.node_dir.as_ref().unwrap_or(folder).join(name);
        let copy = arguments.node_dir.as_ref().map(|_| {
            format!(
                "copy {} to {} there, and ",
                folder.join(name).display(),
                target.display()
            )
        });

        let start = format!(
            "mainstem {} {}",
            server.command(&machine),
            shown(target.join(NODE_SETTINGS))
        );
        output::say(&format!(
            "{name} at {}: {}run `{start}`",
            server.url(&machine),
            copy.unwrap_or_default()
        ))?;
    }

    let settings = shown(folder.join(ADMIN_SETTINGS));
    output::say(&format!(
        "then run `mainstem profile create {} --file {settings} --use`",
        admin.replace('@', "-")
    ))
}

fn issue(arguments: &Issue) -> Result<(), Failure> {
    let Issue {
        folder,
        hosts,
        file,
        http,
        validity,
    } = arguments;

    let path = folder.join(CA_KEY);
    let key = fs::read_to_string(&path).map_err(|error| {
        let exit = if error.kind() == io::ErrorKind::NotFound {
            Exit::NotFound
        } else {
            Exit::Other
        };
        Failure::new(exit, format!("cannot read {}: {error}", path.display()))
            .next_step("name the directory that `mainstem security init` has made")
    })?;

    let is_own = |name| {
        fs::canonicalize(file)
            .is_ok_and(|file| fs::canonicalize(folder.join(name)).is_ok_and(|own| own == file))
    };
    if is_own(CA_KEY) || is_own(CA_CERTIFICATE) {
        return Err(Failure::new(
            Exit::Usage,
            format!("{} belongs to the authority", file.display()),
        )
        .next_step("choose another --file"));
    }

    let purpose = if *http { Purpose::Http } else { Purpose::Node };
    let certificate = Authority::with_key(&key)?.issue(hosts, purpose, validity.days)?;

    // A node may read the file at any time.
    let temporary = file.with_extension(format!("new-{}", std::process::id()));
    write_private(&temporary, &certificate)?;
    if let Err(error) = fs::rename(&temporary, file) {
        let _ = fs::remove_file(&temporary);
        return Err(unwritable(file, &error));
    }

    output::say(&format!(
        "wrote a key and a certificate for {} to {}",
        hosts.join(", "),
        file.display()
    ))
}
