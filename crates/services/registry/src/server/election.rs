//! Elects the one server that writes, with the messages of Confluent's registry, so that its
//! servers and Karapace can be in the same group. The eligible member with the smallest URL leads.

use super::{Error, Shared, describe};
use base::CollectOrdered;
use client::{
    Admin, Bytes,
    admin::MemberRef,
    group::{Event, JoinedMember, Member, Protocol, Round, Session},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::sleep;

const BACKOFF: Duration = Duration::from_secs(1);
const DUPLICATE_URLS: i16 = 1;

/// Who writes, as far as this server knows.
#[derive(Clone, Debug)]
pub(crate) enum Leadership {
    /// With the reason.
    Unknown(Arc<str>),
    Leader {
        generation: i32,
        session: Session,
    },
    /// With the URL of the leader.
    Follower(Arc<str>),
}

/// What a member says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Identity {
    host: String,
    port: u16,
    master_eligibility: bool,
    scheme: Option<String>,
    version: u32,
    /// Whether it has led before this round, in a sticky election. Confluent's servers from before
    /// 2021 fail on a field that they do not know.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    leader: bool,
}

/// What every member is told.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Assignment {
    error: i16,
    master: Option<String>,
    master_identity: Option<Identity>,
    version: u32,
}

pub(super) struct Election {
    identity: Identity,
    is_sticky: bool,
}

impl Identity {
    fn url(&self) -> String {
        let is_bare_ipv6 = self.host.contains(':') && !self.host.starts_with('[');
        let host = if is_bare_ipv6 {
            format!("[{}]", self.host)
        } else {
            self.host.clone()
        };
        format!(
            "{}://{host}:{}",
            self.scheme.as_deref().unwrap_or("http"),
            self.port
        )
    }
}

impl Protocol for Election {
    fn kind(&self) -> &str {
        "sr"
    }

    fn metadata(&mut self) -> Vec<(String, Bytes)> {
        vec![(
            "v0".to_owned(),
            serde_json::to_vec(&self.identity)
                .unwrap_or_default()
                .into(),
        )]
    }

    fn assign(&mut self, _: &Round, members: &[JoinedMember]) -> Vec<(String, Bytes)> {
        let read = |member: &JoinedMember| {
            Some((
                member.member_id.clone(),
                serde_json::from_slice(&member.metadata).ok()?,
            ))
        };
        let assignment = elect(
            &members.iter().filter_map(read).collect::<Vec<_>>(),
            self.is_sticky,
        );
        let bytes = Bytes::from(serde_json::to_vec(&assignment).unwrap_or_default());
        members
            .iter()
            .map(|member| (member.member_id.clone(), bytes.clone()))
            .collect()
    }
}

fn elect(members: &[(String, Identity)], is_sticky: bool) -> Assignment {
    let eligible = || {
        members
            .iter()
            .filter(|(_, identity)| identity.master_eligibility)
    };
    let leader = match eligible()
        .filter(|(_, identity)| identity.leader)
        .collect::<Vec<_>>()[..]
    {
        [former] if is_sticky => Some(former),
        _ => eligible().min_by_key(|(_, identity)| identity.url()),
    };

    let urls: BTreeSet<_> = members
        .iter()
        .map(|(_, identity)| identity.url())
        .collect_set();
    let (master, master_identity) = leader.cloned().unzip();
    Assignment {
        error: if urls.len() < members.len() {
            DUPLICATE_URLS
        } else {
            0
        },
        master,
        master_identity,
        version: 1,
    }
}

/// Keeps this server in the group, and its leadership current. It ends only if the server must not
/// run.
pub(super) async fn run(
    shared: &Shared,
    port: u16,
    member: &mut Option<Member<Election>>,
) -> Error {
    let member = member.insert(join(shared, port).await);
    let group = &shared.settings.group_id;
    let mut is_first_round = true;
    loop {
        let event = member.next().await;
        let leadership = match &event {
            Event::Joined {
                generation,
                member_id,
                assignment,
                ..
            } => {
                let assignment: Assignment = serde_json::from_slice(assignment).unwrap_or_default();
                if assignment.error == DUPLICATE_URLS {
                    // Only the newcomer gives up, so that a wrong setting does not stop the running
                    // servers.
                    let error = Error::DuplicateUrl(group.clone());
                    if is_first_round {
                        return error;
                    }
                    tracing::error!("{error}");
                }

                is_first_round = false;
                // Karapace names a member that is not eligible if there is no other.
                let leader = assignment
                    .master_identity
                    .filter(|it| it.master_eligibility)
                    .map(|it| it.url());
                let is_leader = leader.is_some() && assignment.master.as_ref() == Some(member_id);
                member.protocol_mut().identity.leader =
                    is_leader && shared.settings.election.is_sticky;
                tracing::info!(group, generation, leader, is_leader, "the election is over");

                match leader {
                    _ if is_leader => Leadership::Leader {
                        generation: *generation,
                        session: member.session(),
                    },
                    Some(url) => Leadership::Follower(url.into()),
                    None => Leadership::Unknown(
                        "no server of the group has `leader.eligibility=true`".into(),
                    ),
                }
            }
            Event::Rejoining => Leadership::Unknown("the election is not over".into()),
            Event::Lost => {
                Leadership::Unknown("this server has lost contact with its group".into())
            }
            Event::Failed(error) => {
                let reason = format!(
                    "this server cannot join the group `{group}`: {}",
                    describe(error)
                );
                tracing::error!("{reason}");
                Leadership::Unknown(reason.into())
            }
        };
        shared.leadership.send_replace(leadership);
        if !matches!(event, Event::Joined { .. }) {
            // A write in progress ends before another server can lead.
            *shared.writer.lock().await = None;
        }

        if matches!(event, Event::Failed(_)) {
            sleep(BACKOFF).await;
        }
    }
}

async fn join(shared: &Shared, port: u16) -> Member<Election> {
    let cluster = &shared.cluster;
    let settings = &shared.settings.election;
    let _ = shared
        .state
        .subscribe()
        .wait_for(|state| state.is_loaded)
        .await;

    if let Some(instance) = &settings.group.instance_id {
        // The group would wait for the member of the previous run, and keep its port. Usually there
        // is none.
        let former = [MemberRef::Instance(instance.clone())];
        let _ = Admin::new(cluster)
            .remove_members(&settings.group.group_id, &former, "it was restarted")
            .await;
    }

    let identity = Identity {
        host: settings.host.clone(),
        port: settings.port.unwrap_or(port),
        master_eligibility: settings.is_eligible,
        scheme: Some(shared.settings.security().scheme().to_owned()),
        version: 1,
        leader: false,
    };
    Member::join(
        cluster,
        settings.group.clone(),
        Election {
            identity,
            is_sticky: settings.is_sticky,
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each member is a host, with `-` if it is not eligible and `*` if it has led.
    fn elected(members: &[&str], is_sticky: bool) -> (Option<String>, i16) {
        let member = |name: &&str| {
            let master_eligibility = !name.contains('-');
            let leader = name.contains('*');
            (
                name.to_string(),
                Identity {
                    host: name[..1].to_owned(),
                    master_eligibility,
                    leader,
                    ..<_>::default()
                },
            )
        };
        let assignment = elect(&members.iter().map(member).collect::<Vec<_>>(), is_sticky);
        (assignment.master, assignment.error)
    }

    #[test]
    fn a_member_has_only_the_fields_that_every_server_knows() {
        let host = "a".to_owned();
        let scheme = Some("http".to_owned());
        let identity = Identity {
            host,
            port: 1,
            master_eligibility: true,
            scheme,
            version: 1,
            leader: false,
        };

        let metadata = Election {
            identity,
            is_sticky: false,
        }
        .metadata();
        assert_eq!(
            metadata[0].1,
            r#"{"host":"a","port":1,"master_eligibility":true,"scheme":"http","version":1}"#
        );
    }

    #[test]
    fn the_eligible_member_with_the_smallest_url_leads() {
        for (members, is_sticky, leader, error) in [
            (&["c", "a-", "b"][..], false, Some("b"), 0),
            (&["a", "b*"], false, Some("a"), 0),
            (&["a", "b*"], true, Some("b*"), 0),
            (&["a", "b*", "c*"], true, Some("a"), 0),
            (&["a-"], false, None, 0),
            (&["a", "a-"], false, Some("a"), DUPLICATE_URLS),
        ] {
            assert_eq!(
                elected(members, is_sticky),
                (leader.map(str::to_owned), error),
                "{members:?}"
            );
        }
    }
}
