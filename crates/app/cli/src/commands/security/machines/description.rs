//! Pure: the file `cluster.properties`, from which the settings of every machine follow.
//!
//! It names the machines, and has the settings that differ from those that `cluster init` chooses.
//! Commands only ever append to it, because people edit it too.
use super::settings::{self, Machine};
use crate::{
    commands::security::{
        admin_name,
        new_cluster::{node_folder, sections_text},
        nodes::{Node, Plan, properties},
    },
    failure::{Exit, Failure},
    profiles,
};
use config::Properties;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

pub(super) const FILE_NAME: &str = "cluster.properties";
pub(super) const TOKEN_SECRET: &str = "delegation.token.secret.key";
pub(super) const BUCKET: &str = "mainstem.backup.url";
/// Its value lists the settings that a node's file does without.
pub(super) const OMIT: &str = "cluster.omit";

const ID: &str = "cluster.id";
const ADMIN: &str = "cluster.admin";
const FIRST_NODES: &str = "cluster.first.nodes";
/// Where `install.sh` puts a machine's folder.
const INSTALLED_FOLDER: &str = "/var/lib/mainstem";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Site {
    Primary,
    Standby,
}

impl Site {
    pub(super) const ALL: [Self; 2] = [Self::Primary, Self::Standby];

    /// Returns its name in `mainstem.site`.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::Standby => "standby",
        }
    }

    /// Returns the directory with its profile and the folders of its machines.
    pub(super) fn folder(self, root: &Path) -> PathBuf {
        match self {
            Self::Primary => root.to_owned(),
            Self::Standby => root.join(self.name()),
        }
    }
}

/// A node at one site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Member {
    pub(super) site: Site,
    pub(super) id: usize,
}

const FIRST: Member = Member {
    site: Site::Primary,
    id: 1,
};

impl Member {
    /// Returns the key of its address, which is also the prefix of its own settings.
    pub(super) fn key(self) -> String {
        match self.site {
            Site::Primary => format!("node-{}", self.id),
            Site::Standby => format!("standby-{}", self.id),
        }
    }

    fn of_key(key: &str) -> Option<Self> {
        let (site, id) = match key.split_once('-')? {
            ("node", id) => (Site::Primary, id),
            ("standby", id) => (Site::Standby, id),
            _ => return None,
        };
        let member = Self {
            site,
            id: id.parse().ok().filter(|id| *id > 0)?,
        };
        (member.key() == key).then_some(member)
    }

    pub(super) fn folder(self, root: &Path) -> PathBuf {
        self.site.folder(root).join(node_folder(self.id))
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Description {
    pub(super) cluster_id: String,
    pub(super) admin: String,
    /// The number of nodes on the first day. The controllers and the number of replicas follow from
    /// it, so a further node changes no other node's file.
    pub(super) first_nodes: usize,
    pub(super) machines: BTreeMap<Member, Node>,
    /// A key can have the prefix of a site or of a member.
    pub(super) settings: Properties,
}

impl Description {
    pub(super) fn parse(mut file: Properties) -> Result<Self, Failure> {
        let mut take = |key: &str| {
            let value = file.remove(key).map(|it| it.trim().to_owned());
            value.ok_or_else(|| wrong(format!("`{key}` is missing")))
        };
        let cluster_id = take(ID)?;
        let admin = admin_name(&take(ADMIN)?).map_err(|why| wrong(format!("`{ADMIN}`: {why}")))?;
        let first_nodes = take(FIRST_NODES)?.parse().ok();
        let first_nodes = first_nodes
            .filter(|count| *count > 0)
            .ok_or_else(|| wrong(format!("`{FIRST_NODES}` is no number of nodes")))?;

        let mut machines = BTreeMap::new();
        let mut settings = Properties::new();
        for (key, value) in file {
            if let Some(member) = Member::of_key(&key) {
                let node = Node::parse(value.trim());
                machines.insert(
                    member,
                    node.map_err(|why| wrong(format!("`{key}`: {why}")))?,
                );
            } else {
                settings.insert(key, value);
            }
        }

        Ok(Self {
            cluster_id,
            admin,
            first_nodes,
            machines,
            settings,
        })
    }

    pub(super) fn to_text(&self) -> String {
        let facts = properties(&[
            (ID, &self.cluster_id),
            (ADMIN, &self.admin),
            (FIRST_NODES, &self.first_nodes.to_string()),
        ]);
        format!(
            "# After a change of this file, run `mainstem cluster node DIR`, and update each machine.\n\
             \n# These never change.\n{}\
             \n# The machines, by their node ids.\n{}\
             \n# Settings of all machines. For fewer, put `node-2.`, `standby-2.`, `primary.` or\n\
             # `standby.` before the key. `{OMIT}=KEY,KEY` leaves settings out.\n{}",
            profiles::to_text(&facts),
            machines_text(&self.machines),
            profiles::to_text(&self.settings),
        )
    }

    /// Refuses machines that cannot form a cluster, and keys that would have no effect.
    pub(super) fn check(&self) -> Result<(), Failure> {
        let ids = |site| Vec::from_iter(self.members(site).map(|member| member.id));
        let nodes = ids(Site::Primary);
        let standbys = ids(Site::Standby);

        let controllers = if self.first_nodes < 3 { 1 } else { 3 };
        if let Some(id) = (1..=controllers).find(|id| !nodes.contains(id)) {
            let what = format!("node {id} is a controller, but `node-{id}` is missing");
            return Err(wrong(what).next_step("a controller can be replaced, but not removed"));
        }
        if !standbys.is_empty() && standbys != nodes {
            return Err(wrong("the two sites have different nodes".to_owned())
                .next_step("name one standby for each node"));
        }
        if !standbys.is_empty() && !self.own_settings(FIRST).contains_key(BUCKET) {
            return Err(wrong(format!("a standby needs `{BUCKET}`")));
        }

        for site in Site::ALL {
            let nodes = self.nodes(site);
            if self.plan(site, &nodes)?.shares_hosts() && self.is_installed(site) {
                return Err(wrong("two nodes have the same host".to_owned())
                    .next_step("give each service a machine of its own"));
            }
        }
        Machine::all(&Vec::from_iter(self.machines.values().cloned()))?;
        self.settings.keys().try_for_each(|key| self.check_key(key))
    }

    fn check_key(&self, key: &str) -> Result<(), Failure> {
        let (prefix, rest) = key.split_once('.').unwrap_or((key, ""));
        let is_of_member = prefix.starts_with("node-") || prefix.starts_with("standby-");
        let is_known = Member::of_key(prefix).is_some_and(|it| self.machines.contains_key(&it));
        if is_of_member && !is_known {
            return Err(wrong(format!("`{key}` is for a machine that is not named")));
        }
        if prefix == "cluster" && key != OMIT {
            return Err(wrong(format!("`{key}` is not known")));
        }
        let has_machines = is_of_member || Site::ALL.iter().any(|site| site.name() == prefix);
        if key == "node.id" || (has_machines && rest == "node.id") {
            return Err(wrong(format!("`{key}` cannot be set"))
                .next_step("remove it; the id of a node is the number in its name"));
        }
        Ok(())
    }

    pub(super) fn members(&self, site: Site) -> impl Iterator<Item = Member> {
        let all = self.machines.keys().copied();
        all.filter(move |member| member.site == site)
    }

    pub(super) fn nodes(&self, site: Site) -> Vec<Node> {
        let members = self.members(site);
        members
            .map(|member| self.machines[&member].clone())
            .collect()
    }

    pub(super) fn has_standby(&self) -> bool {
        self.members(Site::Standby).next().is_some()
    }

    /// Whether the machines of a site run a service. Nodes on localhost, or with a common host, run
    /// where their folders are made. The first nodes decide that for all later ones.
    pub(super) fn is_installed(&self, site: Site) -> bool {
        let first = self.members(site).filter(|it| it.id <= self.first_nodes);
        let nodes = Vec::from_iter(first.map(|member| &self.machines[&member]));
        let has_own_host = |(index, node): (usize, &&Node)| {
            !node.is_loopback() && !nodes[..index].iter().any(|other| other.shares_host(node))
        };
        nodes.iter().enumerate().all(has_own_host)
    }

    /// `nodes` are [those](Self::nodes) of the site.
    pub(super) fn plan<'a>(&'a self, site: Site, nodes: &'a [Node]) -> Result<Plan<'a>, Failure> {
        let token_secret = self.settings.get(TOKEN_SECRET).cloned();
        let token_secret =
            token_secret.ok_or_else(|| wrong(format!("`{TOKEN_SECRET}` is missing")));
        let ids = self.members(site).map(|member| member.id).collect();
        Ok(Plan::new(nodes, &self.admin, token_secret?)?.grown(ids, self.first_nodes))
    }

    /// Returns the settings that this file has for a member. The narrowest prefix wins, and the
    /// lists of omitted settings add up.
    fn own_settings(&self, member: Member) -> Properties {
        let has_prefix = |key: &str| {
            let prefix = key.split('.').next().unwrap_or_default();
            Member::of_key(prefix).is_some() || Site::ALL.iter().any(|it| it.name() == prefix)
        };
        let mut own = self.settings.clone();
        own.retain(|key, _| !has_prefix(key));

        for prefix in [member.site.name().to_owned(), member.key()] {
            for (key, value) in &self.settings {
                match key.split_once('.') {
                    Some((found, OMIT)) if found == prefix => {
                        let list = own.entry(OMIT.to_owned()).or_default();
                        list.extend([",", value]);
                    }
                    Some((found, key)) if found == prefix => {
                        own.insert(key.to_owned(), value.clone());
                    }
                    _ => {}
                }
            }
        }
        own
    }

    /// Returns the `server.properties` of a member, whose folder is made below `root`.
    pub(super) fn settings_text(&self, member: Member, root: &Path) -> Result<String, Failure> {
        let nodes = self.nodes(member.site);
        let plan = self.plan(member.site, &nodes)?;
        let home = if self.is_installed(member.site) {
            PathBuf::from(INSTALLED_FOLDER)
        } else {
            member.folder(root)
        };

        let mut own = self.own_settings(member);
        let omitted = own.remove(OMIT).unwrap_or_default();
        let is_omitted = |key: &str| omitted.split(',').any(|it| it.trim() == key);
        let bucket = own.get(BUCKET).map(String::as_str);
        let site = self.has_standby().then_some(member.site);

        let mut sections = plan.settings(member.id, &home);
        sections.extend(settings::of_broker(bucket, site));
        sections.extend(settings::of_parts(&plan, &self.machines[&member], &home)?);
        for (_, section) in &mut sections {
            for (key, value) in section.iter_mut() {
                if let Some(chosen) = own.remove(key) {
                    *value = chosen;
                }
            }
        }
        sections.push(("The further settings of cluster.properties.", own));

        for (_, section) in &mut sections {
            section.retain(|key, _| !is_omitted(key));
        }
        sections.retain(|(_, section)| !section.is_empty());
        Ok(format!(
            "# `mainstem cluster node` makes this file from {FILE_NAME}. Change it there.\n\n{}",
            sections_text(&sections)
        ))
    }
}

/// Returns the lines that name these machines.
pub(super) fn machines_text(machines: &BTreeMap<Member, Node>) -> String {
    let lines = machines
        .iter()
        .map(|(it, node)| (it.key(), node.address(0)));
    profiles::to_text(&lines.collect())
}

fn wrong(what: String) -> Failure {
    Failure::new(Exit::Usage, what)
}

#[cfg(test)]
mod tests {
    use super::*;

    const THREE: &str = "cluster.id=c\ncluster.admin=admin\ncluster.first.nodes=3\n\
                         delegation.token.secret.key=s\nnode-1=a\nnode-2=b\nnode-3=c\n";

    fn described(more: &str) -> Result<Description, Failure> {
        let file = config::parse_properties(&format!("{THREE}{more}")).unwrap();
        let description = Description::parse(file)?;
        description.check()?;
        Ok(description)
    }

    fn settings_of(more: &str, key: &str) -> Properties {
        let member = Member::of_key(key).unwrap();
        let text = described(more)
            .unwrap()
            .settings_text(member, Path::new("/p"));
        config::parse_properties(&text.unwrap()).unwrap()
    }

    #[test]
    fn a_further_node_is_a_broker_and_changes_no_other_file() {
        assert_eq!(settings_of("node-5=e", "node-2"), settings_of("", "node-2"));

        let added = settings_of("node-5=e", "node-5");
        assert_eq!(added["node.id"], "5");
        assert_eq!(added["process.roles"], "broker");
        assert_eq!(added["registry.host.name"], "e");
    }

    #[test]
    fn the_narrowest_setting_wins() {
        let more = "mainstem.backup.url=s3://b\nstandby-1=x\nstandby-2=y\nstandby-3=z\n\
                    broker.rack=all\nstandby.broker.rack=far\nstandby-2.broker.rack=own\n\
                    mainstem.durability=os\ncluster.omit=mainstem.topic.rules\n\
                    node-1.cluster.omit=broker.rack";
        for (key, rack) in [
            ("node-1", None),
            ("node-2", Some("all")),
            ("standby-1", Some("far")),
            ("standby-2", Some("own")),
        ] {
            let settings = settings_of(more, key);
            assert_eq!(settings.get("broker.rack").map(String::as_str), rack);
            assert_eq!(settings["mainstem.durability"], "os");
            assert!(!settings.contains_key("mainstem.topic.rules"));
        }
    }

    #[test]
    fn what_is_written_is_read_back() {
        let description = described("node-4=[::1:2]:9192\nnode-4.a=b c").unwrap();
        let file = config::parse_properties(&description.to_text()).unwrap();
        assert_eq!(Description::parse(file).unwrap(), description);
    }

    #[test]
    fn a_description_without_effect_or_without_a_cluster_is_refused() {
        for (more, reason) in [
            ("node-4.broker.rack=a", "is not named"),
            ("node-04=d", "is not named"),
            ("cluster.nodes=4", "is not known"),
            ("node-4=a:9192", "the same host"),
            ("standby-1=x", "different nodes"),
            ("standby-1=x\nstandby-2=y\nstandby-3=z", "needs"),
        ] {
            let line = described(more).unwrap_err().line();
            assert!(line.contains(reason), "{more}: {line}");
        }
    }
}
