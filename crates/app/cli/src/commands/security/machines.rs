//! `mainstem cluster init`: makes a folder for each machine, from which one process runs all parts.
mod settings;

use super::{
    NODE_SETTINGS, Validity, admin_name,
    authority::Purpose,
    check_placement,
    new_cluster::{NewCluster, node_folder, sections_text, with_prefix},
    nodes::{Node, Plan},
    print_profile_step,
    servers::{Placement, Server},
};
use crate::{
    failure::Failure,
    output, profiles,
    secrets::{self, unwritable, write_private},
};
use clap::Args;
use settings::Machine;
use std::path::{self, Path, PathBuf};
use terminal::word;

/// Where `install.sh` puts a machine's folder.
const INSTALLED_FOLDER: &str = "/var/lib/mainstem";
const SERVICE_FILES: [(&str, &str); 3] = [
    ("install.sh", include_str!("machines/install.sh")),
    (
        "mainstem.service",
        include_str!("machines/mainstem.service"),
    ),
    ("secrets.env", include_str!("machines/secrets.env")),
];

/// Make the files of a new cluster whose machines each run all parts in one process.
///
/// A machine's folder has one file of settings, its certificates, a formatted log directory, and a
/// script that installs it as a service of systemd. The cluster has TLS, logins, ACLs, undo and
/// PostgreSQL's port, and flushes records before it acknowledges them. Nodes on localhost, or with
/// a common host, run where their folders are made.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem cluster init prod --node host-1 --node host-2 --node host-3
  mainstem cluster init prod --node host-1 --bucket s3://backups/prod
  mainstem cluster init trial --node localhost")]
pub(crate) struct Arguments {
    /// New or empty directory for the files.
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Host name or IP address of a machine, as clients and the others reach it. Repeatable.
    /// Another PORT than 9092 moves the ports of all parts by the same distance.
    #[arg(long = "node", required = true, value_name = "HOST[:PORT]", value_parser = Node::parse)]
    nodes: Vec<Node>,
    /// Bucket for restore points. Default: the cluster makes none.
    #[arg(long, value_name = "URL", value_parser = bucket_url)]
    bucket: Option<String>,
    /// Name of the first administrator.
    #[arg(long, value_name = "NAME", default_value = "admin", value_parser = admin_name)]
    admin: String,
    #[command(flatten)]
    validity: Validity,
}

fn bucket_url(text: &str) -> Result<String, &'static str> {
    match text.split_once("://") {
        Some(("s3" | "gs" | "az" | "file", place)) if !place.is_empty() => Ok(text.to_owned()),
        _ => Err("expected a URL that begins with s3://, gs://, az:// or file://"),
    }
}

pub(crate) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let Arguments {
        folder,
        nodes,
        admin,
        ..
    } = arguments;
    let token_secret = secrets::new_password() + &secrets::new_password();
    let plan = Plan::new(nodes, admin, token_secret)?;
    let machines = Machine::all(nodes)?;
    let root = path::absolute(folder).map_err(|error| unwritable(folder, &error))?;
    check_placement(&plan, &root, None)?;

    let cluster = NewCluster::create(folder, &plan, arguments.validity.days)?;
    cluster.write_admin(&root, &machines[0].profile())?;

    let is_installed = !plan.shares_hosts() && !nodes[0].is_loopback();
    for (id, machine) in (1..).zip(&machines) {
        let own = root.join(node_folder(id));
        write_credentials(&cluster, &own, &machine.console.host)?;
        if is_installed {
            for (name, text) in SERVICE_FILES {
                write_private(&own.join(name), text)?;
            }
        }

        let home = if is_installed {
            Path::new(INSTALLED_FOLDER)
        } else {
            &own
        };
        let mut sections = plan.settings(id, home);
        sections.extend(settings::of_broker(arguments.bucket.as_deref()));
        let parts = Server::ALL.map(|server| part_text(&cluster, machine, server, home));
        write_private(
            &own.join(NODE_SETTINGS),
            &(sections_text(&sections) + &parts.concat()),
        )?;
    }
    cluster.format_nodes(&root)?;

    output::say(&format!(
        "made a certificate authority and the administrator `{admin}` in {}",
        folder.display()
    ))?;
    for (id, node) in (1..).zip(nodes) {
        let name = node_folder(id);
        let own = folder.join(&name);
        let step = if is_installed {
            format!(
                "copy {} there, and run `sudo sh {name}/install.sh`",
                own.display()
            )
        } else {
            let file = word(&own.join(NODE_SETTINGS).to_string_lossy());
            format!("run `mainstem server {file}`")
        };
        output::say(&format!("node {id} on {}: {step}", node.host))?;
    }
    print_profile_step(folder, admin)
}

fn write_credentials(cluster: &NewCluster<'_>, folder: &Path, host: &str) -> Result<(), Failure> {
    cluster.create_folder(folder)?;
    cluster.write_certificate(folder, host, Purpose::Node)?;
    cluster.write_certificate(folder, host, Purpose::Http)?;
    for server in Server::ALL {
        cluster.write_password(&folder.join(password_file(server)), server)?;
    }
    cluster.write_secret_keys(folder)
}

/// Returns the section of one part, for a machine that has its files in `folder`.
fn part_text(cluster: &NewCluster<'_>, machine: &Machine, server: Server, folder: &Path) -> String {
    let placement = Placement {
        machine: &machine.console,
        folder,
        password_file: &password_file(server),
        replicas: machine.replicas,
    };
    let lines = profiles::to_text(&machine.settings(server, &placement))
        + &cluster.login_of(server, &placement);

    let name = server.name();
    format!(
        "\n# The part `{name}`, and its login to the cluster.\n{}",
        with_prefix(&format!("{name}."), &lines)
    )
}

fn password_file(server: Server) -> String {
    format!("{}.password", server.name())
}
