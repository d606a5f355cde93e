//! Finds everybody who can read the data of a topic: there, in a copy, or through a grant.
//!
//! The brokers' authorizer judges the topic and its copies, and each SQL server its own grants.
use super::{CheckError, Part, Platform, Server, server::json_of};
use crate::acls::{Action, Rules, directory_user, group_names};
use client::{
    Admin, Error, ErrorCode, TopicPattern,
    admin::{
        AclOperation, AclResourceType, DescribeConfigsOptions, GroupFilter, GroupType, OffsetsOf,
        Resource,
    },
};
use security::acl::Identity;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use transport::http::url::percent_encode;

const DEAD_LETTER_QUEUE: &str = "errors.deadletterqueue.topic.name";
const COPIES_RECORDS: &str = "errors.deadletterqueue.copy.record.enable";

/// Who can read the data of a topic.
#[derive(Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Readers {
    /// Sorted by principal.
    pub readers: BTreeSet<Reader>,
    /// Where else the data goes, and why there may be more readers.
    pub notes: BTreeSet<String>,
}

/// One way in which a principal can read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[non_exhaustive]
pub struct Reader {
    /// A user, a group, or `User:*` for every other user.
    pub principal: String,
    /// `topic`, `copy` or `grant`.
    pub way: &'static str,
    /// The name of that topic, or of the granted relation.
    pub object: String,
    /// Why, in a sentence.
    pub reason: String,
}

/// The response of a SQL server.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SqlReaders {
    copies: BTreeMap<String, String>,
    grants: Vec<SqlGrant>,
    sinks: Vec<String>,
    checks_acls: bool,
}

#[derive(Deserialize)]
struct SqlGrant {
    principal: String,
    view: String,
    grantee: String,
    owner: String,
}

struct Search<'a> {
    topic: &'a str,
    principals: BTreeSet<String>,
    /// Topics with its data, and their writers.
    copies: BTreeMap<String, String>,
    found: Readers,
}

impl Platform {
    /// Judges all principals that the cluster or a grant names, and these further ones.
    pub async fn readers_of(&self, topic: &str, further: &[String]) -> Result<Readers, Error> {
        let admin = Admin::new(&self.cluster);
        let rules = Box::pin(Rules::fetch(&admin)).await?;
        let mut search = Search {
            topic,
            principals: rules.principals(),
            copies: BTreeMap::new(),
            found: Readers::default(),
        };
        search.principals.extend(further.iter().cloned());
        for (name, _) in admin.list_scram_credentials().await? {
            search.principals.insert(format!("User:{name}"));
        }

        // A mistyped name has no copies and no grants, which would look safe.
        if let Err(error) = Box::pin(admin.describe_topic(topic)).await
            && error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
        {
            search.note(format!("the topic `{topic}` does not exist"));
        }

        // SQL comes first, because a connector can read its copies.
        for (part, absence) in [
            (
                Part::Queries,
                "no SQL server is known, so views and grants are not listed",
            ),
            (
                Part::Connectors,
                "no Connect worker is known, so its sinks are not listed",
            ),
        ] {
            let servers = Vec::from_iter(self.servers.iter().filter(|it| it.part == part));
            if servers.is_empty() {
                search.note(absence.to_owned());
            }
            for server in servers {
                if let Err(error) = Box::pin(search.ask(server)).await {
                    search.note(format!(
                        "the list may be incomplete: {} {error}",
                        server.subject()
                    ));
                }
            }
        }

        if let Err(error) = Box::pin(search.add_share_groups(&admin)).await {
            search.note(format!(
                "the list may be incomplete: not all share groups are known: {error}"
            ));
        }

        for principal in search.principals.clone() {
            let user = directory_user(&admin, &principal)
                .await
                .unwrap_or_else(|error| {
                    search.note(format!("the groups of {principal} are not known: {error}"));
                    None
                });

            // A token can have another spelling than the directory.
            if user.as_ref().is_none_or(|it| it.principal != principal) {
                search.judge(&rules, &Identity::new(principal, &[]));
            }
            if let Some(user) = user {
                search.judge(&rules, &user);
            }
        }
        Ok(search.finish(&rules))
    }
}

impl Search<'_> {
    fn note(&mut self, text: String) {
        self.found.notes.insert(text);
    }

    fn topics(&self) -> Vec<String> {
        self.copies
            .keys()
            .cloned()
            .chain([self.topic.to_owned()])
            .collect()
    }

    async fn ask(&mut self, server: &Server) -> Result<(), CheckError> {
        if server.part == Part::Queries {
            let request = json!({ "topic": self.topic, "principals": self.principals });
            let response = serde_json::from_value(server.post("/readers", request).await?);
            self.add_sql(
                server,
                response.map_err(|error| CheckError::Failed(error.to_string()))?,
            );
        } else {
            let listing = json_of(&server.get("/connectors?expand=info").await?)?;
            for (name, connector) in listing.as_object().into_iter().flatten() {
                let info = &connector["info"];
                if info["type"] == "source" {
                    self.add_source(server, name, &info["config"]).await?;
                } else {
                    self.add_sink(name, info);
                }
            }
        }
        Ok(())
    }

    fn add_sql(&mut self, server: &Server, response: SqlReaders) {
        self.copies.extend(response.copies);
        for grant in response.grants {
            self.principals.insert(grant.principal.clone());
            self.found.readers.insert(Reader {
                principal: grant.principal,
                way: "grant",
                object: grant.view,
                reason: format!("{} has granted it to {}", grant.owner, grant.grantee),
            });
        }

        for sink in response.sinks {
            self.note(format!("the sink {sink} sends the data to another system"));
        }
        if !response.checks_acls {
            self.note(format!(
                "{} checks no ACLs, so its users read all that it can",
                server.subject()
            ));
        }
    }

    fn add_sink(&mut self, name: &str, info: &Value) {
        let setting = |key: &str| info["config"][key].as_str().unwrap_or_default().trim();
        let pattern = TopicPattern::new(setting("topics.regex")).ok();
        let reads = |topic: &String| {
            setting("topics").split(',').any(|it| it.trim() == topic)
                || pattern
                    .as_ref()
                    .is_some_and(|it| it.is_match(topic).unwrap_or(true))
        };
        if !self.topics().iter().any(reads) {
            return;
        }

        self.note(format!(
            "the connector {name} sends the data to another system"
        ));
        self.add_queue(format!("the connector {name}"), setting(DEAD_LETTER_QUEUE));
    }

    /// The dead letters of a source are records that were meant for its topics.
    async fn add_source(
        &mut self,
        server: &Server,
        name: &str,
        config: &Value,
    ) -> Result<(), CheckError> {
        let queue = config[DEAD_LETTER_QUEUE]
            .as_str()
            .unwrap_or_default()
            .trim();
        if queue.is_empty() {
            return Ok(());
        }

        // A source whose records have all failed has used no topic, but a setting may name one.
        let path = format!("/connectors/{}/topics", percent_encode(name));
        let response = json_of(&server.get(&path).await?)?;
        let used = response[name]["topics"].as_array().into_iter().flatten();
        let configured = config.as_object().into_iter().flat_map(|it| it.values());
        if used
            .chain(configured)
            .any(|it| it.as_str() == Some(self.topic))
        {
            self.add_queue(format!("the connector {name}"), queue);
        }
        Ok(())
    }

    /// A group that the caller may not describe hides no other one.
    async fn add_share_groups(&mut self, admin: &Admin) -> Result<(), Error> {
        // Brokers before Kafka 3.8 cannot filter by type.
        let mut groups = admin.list_groups(&GroupFilter::default()).await?.all()?;
        groups.retain(|it| it.group_type == Some(GroupType::Share));

        let mut outcome = Ok(());
        for group in groups {
            outcome = outcome.and(self.add_share_group(admin, &group.group_id).await);
        }
        outcome
    }

    async fn add_share_group(&mut self, admin: &Admin, group: &str) -> Result<(), Error> {
        let resource = [Resource::Group(group.to_owned())];
        let options = DescribeConfigsOptions::default();
        let settings = admin.describe_configs(&resource, &options).await.only()?;
        let setting = |key: &str| {
            let entry = settings.iter().find(|it| it.name == key);
            entry
                .and_then(|it| it.value.as_deref())
                .unwrap_or_default()
                .trim()
        };
        if !setting(COPIES_RECORDS).eq_ignore_ascii_case("true") {
            return Ok(());
        }

        let all = [OffsetsOf::from(group)];
        let listed = admin.list_share_group_offsets(&all).await.only()?;
        let failed = listed.failed.iter().map(|(at, _)| at);
        let mut partitions = listed.offsets.keys().chain(failed);
        if partitions.any(|at| *at.topic == *self.topic || self.copies.contains_key(&*at.topic)) {
            self.add_queue(
                format!("the share group {group}"),
                setting(DEAD_LETTER_QUEUE),
            );
        }
        Ok(())
    }

    fn add_queue(&mut self, writer: String, dead_letters: &str) {
        if !dead_letters.is_empty() && dead_letters != self.topic {
            self.note(format!(
                "the copies and grants of the dead letter queue {dead_letters} have their own list"
            ));
            self.copies.insert(dead_letters.to_owned(), writer);
        }
    }

    fn judge(&mut self, rules: &Rules, user: &Identity) {
        for topic in self.topics() {
            let action = Action {
                principal: &user.principal,
                address: None,
                operation: AclOperation::Read,
                resource_type: AclResourceType::Topic,
                name: &topic,
            };
            let Some(verdict) = rules
                .explain_in_groups(action, &group_names(user))
                .filter(|it| it.is_allowed)
            else {
                continue;
            };

            let (way, reason) = match self.copies.get(&topic) {
                Some(writer) => ("copy", format!("{writer} writes it; {}", verdict.reason)),
                None => ("topic", verdict.reason),
            };
            self.found.readers.insert(Reader {
                principal: user.principal.clone(),
                way,
                object: topic,
                reason,
            });
        }
    }

    fn finish(mut self, rules: &Rules) -> Readers {
        for topic in self.topics() {
            self.found.notes.extend(rules.caveats_on(&topic));
        }
        self.found
    }
}

impl Readers {
    /// Leaves out the copies of those who can read the topic itself.
    pub fn shorten(&mut self) {
        let direct = self.readers.iter().filter(|it| it.way == "topic");
        let direct = BTreeSet::from_iter(direct.map(|it| it.principal.clone()));
        self.readers
            .retain(|it| it.way != "copy" || !direct.contains(&it.principal));
    }
}
