//! Finds the existing topic or group whose name is most similar to a mistyped one, for "did you
//! mean".
use client::{Admin, Cluster, Error, ErrorCode, admin::GroupFilter};
use std::time::Duration;

/// A name on the command line that does not exist in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum UnknownName {
    Topic(String),
    Group(String),
}

/// Maximum time that an error message is delayed by the search for a similar name.
const TIMEOUT: Duration = Duration::from_secs(1);

impl UnknownName {
    pub(crate) fn of(error: &Error) -> Option<Self> {
        match error {
            Error::UnknownTopic(name) => Some(Self::Topic(name.clone())),
            Error::Refused {
                subject,
                code: ErrorCode::GROUP_ID_NOT_FOUND,
                ..
            } => {
                let name = subject.strip_prefix("group `")?.strip_suffix('`')?;
                Some(Self::Group(name.to_owned()))
            }
            _ => None,
        }
    }

    /// Returns the most similar name. Returns `None` if no name is similar, or if the cluster does
    /// not respond in time.
    pub(crate) async fn nearest(&self, cluster: &Cluster) -> Option<String> {
        tokio::time::timeout(TIMEOUT, self.search(cluster))
            .await
            .ok()?
    }

    async fn search(&self, cluster: &Cluster) -> Option<String> {
        match self {
            Self::Topic(name) => {
                let topics = cluster.all_topics().await.ok()?;
                nearest(name, topics.iter().map(|topic| &*topic.name))
            }
            Self::Group(name) => {
                let groups = Admin::new(cluster)
                    .list_groups(&GroupFilter::default())
                    .await
                    .ok()?;
                nearest(
                    name,
                    groups.found.iter().map(|group| group.group_id.as_str()),
                )
            }
        }
    }
}

fn nearest<'a>(name: &str, existing: impl Iterator<Item = &'a str>) -> Option<String> {
    config::policy::nearest(name, existing).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_similar_name_is_suggested() {
        let existing = ["orders", "orders-eu", "payments"];
        for (name, meant) in [
            ("ordres", Some("orders")),
            ("order-eu", Some("orders-eu")),
            ("Payments", Some("payments")),
            ("x", None),
            ("clicks", None),
        ] {
            assert_eq!(
                nearest(name, existing.into_iter()).as_deref(),
                meant,
                "{name}"
            );
        }
        assert_eq!(nearest("orders", [].into_iter()), None);
    }
}
