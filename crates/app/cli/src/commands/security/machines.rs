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
    failure::{Exit, Failure},
    output, profiles,
    secrets::{self, unwritable, write_private},
};
use clap::Args;
use config::Properties;
use settings::{Machine, PRIMARY, STANDBY};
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
  mainstem cluster init prod --node a --standby b --bucket s3://backups/prod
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
    /// A machine at a second site, which follows the bucket and can take over. Name one for each
    /// --node.
    #[arg(long = "standby", requires = "bucket", value_name = "HOST[:PORT]", value_parser = Node::parse)]
    standbys: Vec<Node>,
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
        standbys,
        admin,
        ..
    } = arguments;
    let token_secret = secrets::new_password() + &secrets::new_password();
    let plan = Plan::new(nodes, admin, token_secret.clone())?;
    let standby_plan = Plan::new(standbys, admin, token_secret)?;
    check_sites(nodes, standbys)?;
    let root = path::absolute(folder).map_err(|error| unwritable(folder, &error))?;
    check_placement(&plan, &root, None)?;

    let bucket = arguments.bucket.as_deref();
    let site = (!standbys.is_empty()).then_some(PRIMARY);
    let cluster = NewCluster::create(folder, &plan, arguments.validity.days)?;
    write_site(&cluster, &plan, &root, &settings::of_broker(bucket, site))?;

    if site.is_some() {
        let cluster = cluster.at_site(&standby_plan);
        let root = root.join(STANDBY);
        cluster.create_folder(&root)?;
        write_site(
            &cluster,
            &standby_plan,
            &root,
            &settings::of_broker(bucket, Some(STANDBY)),
        )?;
    }

    output::say(&format!(
        "made a certificate authority and the administrator `{admin}` in {}",
        folder.display()
    ))?;
    print_steps("node", &plan, folder)?;
    print_steps("standby node", &standby_plan, &folder.join(STANDBY))?;
    print_profile_step(folder, admin)
}

/// Refuses a standby of another size, and machines that need the same port.
fn check_sites(nodes: &[Node], standbys: &[Node]) -> Result<(), Failure> {
    if !standbys.is_empty() && standbys.len() != nodes.len() {
        let what = format!(
            "there are {} of --node, and {} of --standby",
            nodes.len(),
            standbys.len()
        );
        return Err(Failure::new(Exit::Usage, what).next_step("name one standby for each node"));
    }
    Machine::all(&[nodes, standbys].concat()).map(drop)
}

fn is_installed(plan: &Plan<'_>) -> bool {
    !plan.shares_hosts() && !plan.nodes.iter().any(Node::is_loopback)
}

/// Writes the administrator's profile for one site, and the folder of each machine.
fn write_site(
    cluster: &NewCluster<'_>,
    plan: &Plan<'_>,
    root: &Path,
    of_broker: &[(&'static str, Properties)],
) -> Result<(), Failure> {
    let machines = Machine::all(plan.nodes)?;
    cluster.write_admin(root, &machines[0].profile())?;

    let is_installed = is_installed(plan);
    for (id, machine) in (1..).zip(&machines) {
        let own = root.join(node_folder(id));
        write_credentials(cluster, &own, &machine.console.host)?;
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
        sections.extend_from_slice(of_broker);
        let parts = Server::ALL.map(|server| part_text(cluster, machine, server, home));
        write_private(
            &own.join(NODE_SETTINGS),
            &(sections_text(&sections) + &parts.concat()),
        )?;
    }
    cluster.format_nodes(root)
}

fn print_steps(kind: &str, plan: &Plan<'_>, folder: &Path) -> Result<(), Failure> {
    for (id, node) in (1..).zip(plan.nodes) {
        let name = node_folder(id);
        let own = folder.join(&name);
        let step = if is_installed(plan) {
            format!(
                "copy {} there, and run `sudo sh {name}/install.sh`",
                own.display()
            )
        } else {
            let file = word(&own.join(NODE_SETTINGS).to_string_lossy());
            format!("run `mainstem server {file}`")
        };
        output::say(&format!("{kind} {id} on {}: {step}", node.host))?;
    }
    Ok(())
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
