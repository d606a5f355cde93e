//! The state of a team's things, as an administrator sees it.
use super::Platform;
use client::{
    TopicPartition,
    admin::{IsolationLevel, OffsetSpec, Resource},
};
use serde_json::Value;
use std::collections::BTreeSet;

impl Platform<'_> {
    /// Returns a line for each fact about the topics, connectors and subjects whose names begin
    /// with `prefix`.
    pub(super) async fn ledger(&self, prefix: &str) -> BTreeSet<String> {
        let admin = &self.fixture.admin;
        let mut facts = BTreeSet::new();
        for topic in admin
            .cluster()
            .all_topics()
            .await
            .unwrap()
            .iter()
            .filter(|topic| topic.name.starts_with(prefix))
        {
            let name = &*topic.name;
            for (end, spec) in [("start", OffsetSpec::Earliest), ("end", OffsetSpec::Latest)] {
                let wanted = [(TopicPartition::new(name, 0), spec)].into();
                let listed = admin
                    .list_offsets(&wanted, IsolationLevel::ReadUncommitted)
                    .await
                    .0
                    .remove(0)
                    .1
                    .unwrap();
                facts.insert(format!("{name}: {end} {:?}", listed.offset));
            }

            let configs = admin
                .describe_configs(&[Resource::Topic(name.into())], &<_>::default())
                .await
                .0
                .remove(0)
                .1
                .unwrap();
            facts.extend(
                configs
                    .iter()
                    .map(|entry| format!("{name}: {} {:?}", entry.name, entry.value)),
            );
        }

        let get = async |server, path: &str| {
            self.fixture
                .send(server, "admin", &format!("GET {path}"), &Value::Null)
                .await
                .1
        };
        let connectors: Value =
            serde_json::from_str(&get(self.connect, "/connectors?expand=info&expand=status").await)
                .unwrap();

        for (name, connector) in connectors
            .as_object()
            .unwrap()
            .iter()
            .filter(|(name, _)| name.starts_with(prefix))
        {
            let config = &connector["info"]["config"];
            let status = &connector["status"];
            facts.insert(format!(
                "{name}: {config} {} {}",
                status["owner"], status["connector"]["state"]
            ));
        }

        facts.insert(get(self.registry, &format!("/schemas?subjectPrefix={prefix}")).await);
        for scope in ["config", "mode"] {
            facts.insert(
                get(
                    self.registry,
                    &format!("/{scope}/{prefix}-data-value?defaultToGlobal=true"),
                )
                .await,
            );
        }
        facts
    }
}
