//! `mainstem cluster node`: makes the folders of machines anew, from the description of their cluster.
use super::{
    description::{self, Description, Member, Site, machines_text},
    earlier, facts,
    folder::{self, Folder, put, read_settings},
    step_for,
};
use crate::{
    commands::security::{ADMIN_SETTINGS, Validity, nodes::Node, secret_keys::read},
    failure::{Exit, Failure},
    output,
    secrets::unwritable,
};
use clap::Args;
use std::{
    collections::BTreeMap,
    path::{self, Path, PathBuf},
};

/// Make the folders of machines anew: to add, replace, restore or update one, or to renew its
/// certificates.
///
/// It reads cluster.properties and the other files in the directory of `cluster init`, and connects
/// to nothing. Each folder gets new certificates. A directory without a cluster.properties first
/// gets one, with the settings of its folders.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem cluster node prod
  mainstem cluster node prod 2
  mainstem cluster node prod --add host-4
  mainstem cluster node prod --add host-4 --standby far-4")]
pub(crate) struct Arguments {
    /// Directory that `cluster init` has made.
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Ids of the nodes, each at both sites. Default: all.
    #[arg(value_name = "ID", conflicts_with = "add")]
    ids: Vec<usize>,
    /// Add a machine with the next free id. It runs a broker and all parts, but no controller.
    #[arg(long, value_name = "HOST[:PORT]", value_parser = Node::parse)]
    add: Option<Node>,
    /// The added machine's counterpart at the second site.
    #[arg(long, requires = "add", value_name = "HOST[:PORT]", value_parser = Node::parse)]
    standby: Option<Node>,
    /// Overwrite what was changed in a machine's folder, and not in the directory's own files.
    #[arg(long)]
    discard_edits: bool,
    #[command(flatten)]
    validity: Validity,
}

pub(crate) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let shown = &arguments.folder;
    let root = path::absolute(shown).map_err(|error| unwritable(shown, &error))?;
    let file = root.join(description::FILE_NAME);
    if !file.exists() {
        earlier::describe(&root)?;
        note!(
            "wrote {}; from now on, change settings there, and not in the folders",
            shown.join(description::FILE_NAME).display()
        );
    }

    let in_file = |failure: Failure| failure.at(&file.to_string_lossy());
    let mut description = Description::parse(read_settings(&file)?).map_err(in_file)?;
    description.check().map_err(in_file)?;
    facts::check(&root, &description).map_err(in_file)?;
    let added = arguments.added_machines(&description, &root)?;
    description.machines.extend(added.clone());
    description.check()?;

    let members = if added.is_empty() {
        arguments.chosen_members(&description)?
    } else {
        added.keys().copied().collect()
    };
    let mut folders = Vec::new();
    for &member in &members {
        let folder = Folder::plan(&root, &description, member)?;
        if !arguments.discard_edits {
            folder.check_edits()?;
        }
        folders.push(folder);
    }

    if !added.is_empty() {
        let text = format!("{}\n\n{}", read(&file)?.trim_end(), machines_text(&added));
        put(&file, &text)?;
    }
    for folder in folders {
        folder.write(arguments.validity.days)?;
    }
    folder::write_profiles(&root, &description)?;
    print_steps(&description, &members, shown, !added.is_empty())
}

impl Arguments {
    fn added_machines(
        &self,
        description: &Description,
        root: &Path,
    ) -> Result<BTreeMap<Member, Node>, Failure> {
        let Some(node) = &self.add else {
            return Ok(BTreeMap::new());
        };
        if let Some((member, _)) = description.machines.iter().find(|(_, it)| *it == node) {
            let what = format!("{} is node {} already", node.address(0), member.id);
            return Err(Failure::new(Exit::Exists, what)
                .next_step("to make its folder anew, name that id in the place of --add"));
        }
        if self.standby.is_some() != description.has_standby() {
            let (what, next_step) = match self.standby {
                Some(_) => ("the cluster has no standby", "leave --standby out"),
                None => ("the cluster has a standby", "add --standby HOST"),
            };
            return Err(Failure::new(Exit::Usage, what).next_step(next_step));
        }

        // The folder of a removed node may still have its data.
        let ids = description.machines.keys().map(|member| member.id);
        let id = ids.chain(earlier::folder_ids(root)).max().unwrap_or(0) + 1;
        let nodes = [Some(node), self.standby.as_ref()];
        let machines = Site::ALL.into_iter().zip(nodes);
        Ok(machines
            .filter_map(|(site, node)| Some((Member { site, id }, node?.clone())))
            .collect())
    }

    fn chosen_members(&self, description: &Description) -> Result<Vec<Member>, Failure> {
        let mut members = Vec::from_iter(description.machines.keys().copied());
        let is_known = |id: &&usize| members.iter().any(|member| member.id == **id);
        if let Some(id) = self.ids.iter().find(|id| !is_known(id)) {
            return Err(
                Failure::new(Exit::NotFound, format!("the cluster has no node {id}"))
                    .next_step("add a machine with --add HOST"),
            );
        }

        members.retain(|member| self.ids.is_empty() || self.ids.contains(&member.id));
        Ok(members)
    }
}

fn print_steps(
    description: &Description,
    members: &[Member],
    root: &Path,
    are_new: bool,
) -> Result<(), Failure> {
    let option = if are_new { "" } else { " --update" };
    for &member in members {
        output::say(&step_for(description, member, root, option))?;
    }

    if are_new {
        output::say(&format!(
            "when `mainstem cluster info` shows the new broker, run `mainstem cluster balance`; {} \
             now lists the new machine too",
            root.join(ADMIN_SETTINGS).display()
        ))
    } else if members.iter().any(|it| description.is_installed(it.site)) {
        output::say(
            "leave --update out on a new machine or disk; before the next machine, wait until \
             `mainstem doctor` finds no problem",
        )
    } else {
        output::say(
            "a running node loads new certificates by itself, and settings at its next start",
        )
    }
}
