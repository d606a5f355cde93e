//! Compares the facts of a description that never change with the folders that were made from it.
use super::{
    description::{Description, Member},
    folder::{MADE, parse, read_settings},
};
use crate::{
    commands::security::{NODE_DATA, NODE_SETTINGS},
    failure::{Exit, Failure},
};
use config::Properties;
use std::{collections::BTreeSet, path::Path};

/// Refuses a description with another cluster id, other controllers or another administrator. The
/// nodes would not start with it, or would have no leader or nobody to administer them.
pub(super) fn check(root: &Path, description: &Description) -> Result<(), Failure> {
    for &member in description.machines.keys() {
        check_cluster_id(root, description, member)?;

        let made = member.folder(root).join(MADE).join(NODE_SETTINGS);
        if made.exists() {
            let next = parse(&description.settings_text(member, root)?, NODE_SETTINGS)?;
            compare(&read_settings(&made)?, &next, &description.admin)?;
        }
    }
    Ok(())
}

fn check_cluster_id(root: &Path, description: &Description, member: Member) -> Result<(), Failure> {
    let file = member.folder(root).join(NODE_DATA).join("meta.properties");
    if !file.exists() {
        return Ok(());
    }

    match read_settings(&file)?.get("cluster.id") {
        Some(made) if *made != description.cluster_id => Err(refusal(
            &format!("{} belongs to the cluster {made}", member.key()),
            "set `cluster.id` back; `mainstem cluster init` makes another cluster",
        )),
        _ => Ok(()),
    }
}

fn compare(made: &Properties, next: &Properties, admin: &str) -> Result<(), Failure> {
    if let Some(before) = voter_ids(made)
        && let Some(after) = voter_ids(next)
        && before != after
    {
        return Err(refusal(
            &format!(
                "the controllers are the nodes {}, and would become {}",
                Vec::from_iter(before).join(", "),
                Vec::from_iter(after).join(", ")
            ),
            "set `cluster.first.nodes` or `controller.quorum.voters` back; a controller can be \
             replaced, but not added or removed",
        ));
    }

    let principal = format!("User:{admin}");
    let has_admin = |settings: &Properties| {
        let users = settings.get("super.users");
        users.map(|users| users.split(';').any(|user| user.trim() == principal))
    };
    if has_admin(made) == Some(false) && has_admin(next) == Some(true) {
        return Err(refusal(
            &format!("the cluster was not made with the administrator `{admin}`"),
            "set `cluster.admin` back; ACLs can give other users the same rights",
        ));
    }
    Ok(())
}

/// Returns the node ids of the controllers. Their addresses may change.
fn voter_ids(settings: &Properties) -> Option<BTreeSet<&str>> {
    let voters = settings.get("controller.quorum.voters")?.split(',');
    let ids = voters.filter_map(|voter| Some(voter.split_once('@')?.0.trim()));
    Some(ids.collect())
}

fn refusal(what: &str, next_step: &'static str) -> Failure {
    Failure::new(Exit::Usage, format!("{what}, so no folder was changed")).next_step(next_step)
}
