//! `mainstem security`: makes all that a secured cluster needs for its first start.
//!
//! Clients log in with SCRAM over TLS. Nodes have ports of their own, where they know each other by
//! certificates of the cluster's own authority. So a node needs no user to start, and no password
//! of a node can leak.
mod authority;
pub(super) mod machines;
mod new_authority;
mod new_cluster;
mod nodes;
mod secret_keys;
mod servers;

use crate::{
    failure::{Exit, Failure},
    output, profiles,
    secrets::{self, unwritable, write_private},
};
use authority::{Authority, Purpose};
use clap::{Args, Subcommand};
use new_cluster::{NewCluster, login_of, node_folder, sections_text};
use nodes::{Node, Plan};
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
    check_placement(&plan, &root, arguments.node_dir.as_deref())?;

    let cluster = NewCluster::create(folder, &plan, arguments.validity.days)?;
    cluster.write_admin(&root)?;

    let machine = arguments.machine();
    for server in Server::ALL {
        let own = root.join(server.name());
        cluster.create_folder(&own)?;
        cluster.write_certificate(&own, &machine.host, Purpose::Http)?;
        cluster.write_password(&own.join(PASSWORD_FILE), server)?;
        if matches!(server, Server::Connect | Server::Sql) {
            cluster.write_secret_keys(&own)?;
        }

        let parent = arguments.node_dir.as_ref().unwrap_or(&root);
        let placement = Placement {
            machine: &machine,
            folder: &parent.join(server.name()),
            password_file: PASSWORD_FILE,
        };
        let text = format!(
            "# This server.\n{}\n# Its own login to the cluster.\n{}",
            profiles::to_text(&server.settings(&placement)),
            profiles::to_text(&login_of(&plan, server, &placement))
        );
        write_private(&own.join(NODE_SETTINGS), &text)?;
    }

    for (id, node) in (1..).zip(nodes) {
        let own = root.join(node_folder(id));
        cluster.create_folder(&own)?;
        cluster.write_certificate(&own, &node.host, Purpose::Node)?;

        let sections = plan.settings(id, arguments.node_dir.as_deref().unwrap_or(&own));
        write_private(&own.join(NODE_SETTINGS), &sections_text(&sections))?;
        cluster.format_node(id, &own)?;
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

fn check_placement(plan: &Plan<'_>, root: &Path, node_dir: Option<&Path>) -> Result<(), Failure> {
    check_node_dir(node_dir.unwrap_or(root))?;
    if node_dir.is_some() && plan.shares_hosts() {
        return Err(Failure::new(
            Exit::Usage,
            "nodes of one host cannot have the same --node-dir",
        )
        .next_step("leave it out"));
    }
    Ok(())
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
            Failure::new(Exit::Exists, format!("{} is not empty", folder.display())).next_step(
                "choose a new directory; `mainstem security issue` renews certificates, and \
                     `mainstem cluster node` makes the folders of `cluster init` anew",
            ),
        );
    }
    let created = fs::create_dir_all(folder).and_then(|()| host::fs::set_mode(folder, 0o700));
    created.map_err(|error| unwritable(folder, &error))
}

fn print_next_steps(arguments: &Init) -> Result<(), Failure> {
    let shown = |path: PathBuf| word(&path.to_string_lossy());
    let Init { folder, admin, .. } = arguments;
    output::say(&format!(
        "made a certificate authority and the administrator `{admin}` in {}",
        folder.display()
    ))?;

    for (id, node) in (1..).zip(&arguments.nodes) {
        let own = folder.join(node_folder(id));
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

    print_profile_step(folder, admin)
}

fn print_profile_step(folder: &Path, admin: &str) -> Result<(), Failure> {
    let settings = word(&folder.join(ADMIN_SETTINGS).to_string_lossy());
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
