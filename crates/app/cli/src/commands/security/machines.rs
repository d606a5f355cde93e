//! `mainstem cluster init`: makes a folder for each machine, from which one process runs all parts.
//!
//! The directory also gets a `description` of the cluster and the files that all machines share.
//! For the rest of the cluster's life, `node` makes each `folder` anew from these.
mod description;
mod earlier;
mod facts;
mod folder;
pub(in crate::commands) mod node;
mod settings;
mod unit;

use super::{
    NODE_DATA, NODE_SETTINGS, Validity, admin_name, check_placement,
    new_cluster::{NewCluster, node_folder},
    nodes::{Node, properties},
    print_profile_step,
    servers::Server,
};
use crate::{
    failure::{Exit, Failure},
    output,
    secrets::{self, unwritable, write_private},
};
use clap::Args;
use description::{BUCKET, Description, Member, Site, TOKEN_SECRET};
use folder::{BOOTSTRAP, Folder, SCRIPT, VARIABLES};
use std::{
    fs,
    path::{self, Path, PathBuf},
};
use terminal::word;

/// Make the files of a new cluster whose machines each run all parts in one process.
///
/// A machine's folder has one file of settings, its certificates, a formatted log directory, and a
/// script that installs it as a service of systemd. The cluster has TLS, logins, ACLs, undo and
/// PostgreSQL's port, and flushes records before it acknowledges them. Nodes on localhost, or with
/// a common host, run where their folders are made. `cluster node` makes a folder anew.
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
    let Arguments { folder, admin, .. } = arguments;
    let mut description = arguments.description()?;
    description.check()?;
    let root = path::absolute(folder).map_err(|error| unwritable(folder, &error))?;

    let plan = description.plan(Site::Primary, &arguments.nodes)?;
    check_placement(&plan, &root, None)?;
    let cluster = NewCluster::create(folder, &plan, arguments.validity.days)?;
    write_common_files(&cluster, &root)?;
    description.cluster_id = cluster.into_id();

    if description
        .machines
        .keys()
        .any(|it| description.is_installed(it.site))
    {
        write_private(&root.join(VARIABLES), include_str!("machines/secrets.env"))?;
    }
    write_private(&root.join(description::FILE_NAME), &description.to_text())?;

    for &member in description.machines.keys() {
        Folder::plan(&root, &description, member)?.write(arguments.validity.days)?;
    }
    folder::write_profiles(&root, &description)?;

    output::say(&format!(
        "made a certificate authority and the administrator `{admin}` in {}",
        folder.display()
    ))?;
    for &member in description.machines.keys() {
        output::say(&step_for(&description, member, folder, ""))?;
    }
    print_profile_step(folder, admin)
}

impl Arguments {
    /// Returns the description of the new cluster, which still lacks its id.
    fn description(&self) -> Result<Description, Failure> {
        let Self {
            nodes, standbys, ..
        } = self;
        if !standbys.is_empty() && standbys.len() != nodes.len() {
            let what = format!(
                "there are {} of --node, and {} of --standby",
                nodes.len(),
                standbys.len()
            );
            return Err(Failure::new(Exit::Usage, what).next_step("name one standby for each node"));
        }

        let token_secret = secrets::new_password() + &secrets::new_password();
        let mut settings = properties(&[(TOKEN_SECRET, &token_secret)]);
        settings.extend(self.bucket.clone().map(|url| (BUCKET.to_owned(), url)));

        let sites = Site::ALL.into_iter().zip([nodes, standbys]);
        let machines = sites.flat_map(|(site, nodes)| {
            let members = (1..).map(move |id| Member { site, id });
            members.zip(nodes.iter().cloned())
        });
        Ok(Description {
            cluster_id: String::new(),
            admin: self.admin.clone(),
            first_nodes: nodes.len(),
            machines: machines.collect(),
            settings,
        })
    }
}

/// Writes the logins and the keys from which all folders are made.
fn write_common_files(cluster: &NewCluster<'_>, root: &Path) -> Result<(), Failure> {
    cluster.write_admin(root)?;
    cluster.write_secret_keys(root)?;
    for server in Server::ALL {
        cluster.write_password(&root.join(settings::password_file(server)), server)?;
    }

    // The first node's log directory has the users and their ACLs, and all others get a copy.
    let first = root.join(node_folder(1));
    host::fs::create_folder(&first, 0o700).map_err(|error| unwritable(&first, &error))?;
    cluster.format_node(1, &first)?;
    let copy = root.join(BOOTSTRAP);
    fs::copy(first.join(NODE_DATA).join(BOOTSTRAP), &copy)
        .map(drop)
        .map_err(|error| unwritable(&copy, &error))
}

/// Says what to do with the folder of a member. `option` is for `install.sh`.
fn step_for(description: &Description, member: Member, root: &Path, option: &str) -> String {
    let own = member.folder(root);
    let step = if description.is_installed(member.site) {
        let name = node_folder(member.id);
        format!(
            "copy {} there, and run `sudo sh {name}/{SCRIPT}{option}`",
            own.display()
        )
    } else {
        let file = word(&own.join(NODE_SETTINGS).to_string_lossy());
        format!("run `mainstem server {file}`")
    };

    let kind = match member.site {
        Site::Primary => "node",
        Site::Standby => "standby node",
    };
    let host = &description.machines[&member].host;
    format!("{kind} {} on {host}: {step}", member.id)
}
