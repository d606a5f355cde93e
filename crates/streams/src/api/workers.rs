//! Makes the topology of an application whose tasks are [`Worker`](crate::Worker)s.
use crate::{
    model::error::Error,
    operators::stateless::stateless,
    processing::{
        engine::{Arrival, Context},
        topology::{Builder, SourceTopic, Topology},
        worker::{INBOX, MakeWorker, STORE, Workers},
    },
    state::store::{StoreKind, StoreSpec},
};
use std::{collections::BTreeSet, sync::Arc};

impl Topology {
    /// Returns a topology of `count` workers, which divide the partitions of the sources among
    /// them. Its only internal topics are their inbox and the changelog of their store.
    ///
    /// Only an [`Application`](crate::Application) with the classic group protocol can run it.
    pub fn of_workers(
        sources: &BTreeSet<&str>,
        count: u32,
        make: MakeWorker,
    ) -> Result<Self, Error> {
        Self::of_versioned_workers(sources, count, 0, make)
    }

    /// Like [`Self::of_workers`], whose version is 0. Workers learn the
    /// [lowest version](crate::WorkerContext::common_version) in their group, so that they can keep an
    /// old format during a rolling upgrade.
    ///
    /// Once that is above 0, an application with fewer workers than members runs them on instances
    /// that are chosen at random. So many such applications spread over their instances.
    pub fn of_versioned_workers(
        sources: &BTreeSet<&str>,
        count: u32,
        version: u16,
        make: MakeWorker,
    ) -> Result<Self, Error> {
        let Ok(workers @ 1..) = i32::try_from(count) else {
            return Err(Error::Topology(vec![format!(
                "it cannot have {count} workers"
            )]));
        };

        let mut topics = vec![SourceTopic {
            partitions: Some(count),
            ..SourceTopic::internal(INBOX.to_owned())
        }];
        topics.extend(sources.iter().copied().map(SourceTopic::external));
        let store = StoreSpec {
            name: STORE.into(),
            kind: StoreKind::Plain,
            logged: true,
            cached: true,
        };

        // These two operators only declare the topics and the store.
        let unused = || {
            stateless(|_: &mut Context<'_, Arrival>, _: Arrival| {
                Err(Error::Topology(vec!["workers need an `Application`".to_owned()]).into())
            })
        };
        let mut builder = Builder::new(false);
        builder.source("inputs", topics, None, unused());
        builder.processor("worker", unused(), &["inputs".to_owned()], vec![store]);

        let mut plan = builder.finish().map_err(Error::Topology)?;
        plan.workers = Some(Workers {
            count: workers,
            version,
            make,
        });
        Ok(Self(Arc::new(plan)))
    }

    /// Returns the topic of the messages between workers. Each commits its report with the offset
    /// of its partition.
    pub fn worker_inbox(application_id: &str) -> String {
        format!("{application_id}-{INBOX}")
    }
}
