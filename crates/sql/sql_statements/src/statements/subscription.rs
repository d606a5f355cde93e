//! What `SUBSCRIBE` reads, and with whose rights.
//!
//! It is a push query on the topic of a materialized view. Until it is compacted, that topic also
//! has rows which the view no longer shows, and a grant does not give those. So a grantee gets the
//! present rows, and then the changes.
use sql_catalog::{
    catalog::relation::Relation,
    engine::{Engine, Session},
};
use sql_plan::text::{Statement, quoted};
use sql_runtime::{
    request::{
        failure::Failure,
        reply::{Item, Rows, send_items},
    },
    rights::{access::Access, roles::Roles},
    runtime::selects::MAX_BUFFERED_ROWS,
    service::Service,
};
use std::{sync::Arc, time::Duration};
use tokio::{sync::mpsc, time::sleep};

const GRANT_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const MAX_STALENESS: &str = "mainstem.sql.pull.max.staleness.ms";
const OFFSET_RESET: &str = "auto.offset.reset";

/// One `SUBSCRIBE`. Its queries have no semicolon.
pub struct ViewSubscription {
    view: Arc<Relation>,
    pub has_snapshot: bool,
}

impl ViewSubscription {
    pub(super) fn new(view: &Arc<Relation>, has_snapshot: bool) -> Self {
        Self {
            view: Arc::clone(view),
            has_snapshot,
        }
    }

    pub fn pull_query(&self) -> String {
        format!("SELECT * FROM {}", quoted(&self.view.ksql_name()))
    }

    pub fn push_query(&self) -> String {
        self.pull_query() + " EMIT CHANGES"
    }

    /// Returns the session of the push query for a caller who may read the topic.
    pub fn session(&self, own: &Session) -> Session {
        starting_at(
            if self.has_snapshot {
                "earliest"
            } else {
                "latest"
            },
            own.clone(),
        )
    }

    /// Returns the same for a grantee, whose settings must not choose another start.
    pub fn session_of_grantee(engine: &Engine) -> Session {
        let mut session = Session::default();
        if engine
            .number::<u64>(&session, MAX_STALENESS)
            .is_some_and(|it| it > 0)
        {
            // The changes between stale rows and the present would be lost.
            session
                .properties
                .insert(MAX_STALENESS.to_owned(), "0".to_owned());
        }
        starting_at("latest", session)
    }

    /// Returns the caller's access with the view's topic, if only a grant lets them read that.
    pub async fn granted_access(
        &self,
        service: &Service,
        access: &Access,
    ) -> Result<Option<Access>, Failure> {
        let topic = self.view.topic().unwrap_or_default();
        if access.may_read_topic(topic).await? || !self.is_granted(service, access).await? {
            return Ok(None);
        }
        Ok(Some(access.with_granted_topic(topic)))
    }

    /// Returns the present rows and then the changes, which end when the grant does.
    pub fn while_granted(
        self,
        service: Arc<Service>,
        access: Access,
        present: Option<Rows>,
        mut changes: Rows,
    ) -> Rows {
        let (sender, items) = mpsc::channel(MAX_BUFFERED_ROWS);
        let later = std::mem::replace(&mut changes.items, items);
        let sources = Vec::from_iter(present.map(|it| it.items).into_iter().chain([later]));

        tokio::spawn(async move {
            let work = async {
                tokio::select! {
                    () = forward(sources, &sender) => None,
                    reason = self.until_revoked(&service, &access) => Some(Item::Failed(reason)),
                }
            };
            send_items(&sender, work).await;
        });
        changes
    }

    async fn is_granted(&self, service: &Service, access: &Access) -> Result<bool, Failure> {
        let owners = service.member.applications().map(|it| it.owners());
        let engine = service.engine.current();
        let roles = Roles::of(&access.caller, owners, &engine).await?;
        Ok(engine
            .objects()
            .relations
            .get(&self.view.id)
            .is_some_and(|view| {
                let reads = roles.reads(&engine, view);
                let needs_no_right = reads.rights(web::Operation::Read).is_empty();
                reads.uses_grant() && needs_no_right
            }))
    }

    async fn until_revoked(&self, service: &Service, access: &Access) -> String {
        loop {
            sleep(GRANT_CHECK_INTERVAL).await;
            match self.is_granted(service, access).await {
                Ok(true) => {}
                Ok(false) => return format!("the view {} is no longer granted", self.view.name),
                Err(failure) => return failure.message,
            }
        }
    }
}

/// Returns the access for a pull query of ksqlDB's dialect on one materialized view, if only a
/// grant allows that. A push query could ask for rows that the view no longer has.
pub async fn granted_pull_query(
    service: &Service,
    access: &Access,
    statement: &Statement,
) -> Result<Option<Access>, Failure> {
    let query = match statement {
        Statement::Query(query)
            if !access.caller.is_unrestricted()
                && query.emit.is_none()
                && query.joins.is_empty() =>
        {
            query
        }
        _ => return Ok(None),
    };

    let engine = service.engine.current();
    let names = engine.sources_behind(query);
    let view = match &names[..] {
        [name] if query.sources() == names => engine.postgres_view(name),
        _ => None,
    };
    match view
        .filter(|it| it.definition().is_some() && !it.emits() && !it.privileges.grantees.is_empty())
    {
        Some(view) => {
            Box::pin(ViewSubscription::new(view, true).granted_access(service, access)).await
        }
        None => Ok(None),
    }
}

fn starting_at(start: &str, mut session: Session) -> Session {
    session
        .properties
        .retain(|name, _| !name.ends_with(OFFSET_RESET));
    session
        .properties
        .insert(OFFSET_RESET.to_owned(), start.to_owned());
    session
}

/// Goes on to the next source only when one is complete.
async fn forward(sources: Vec<mpsc::Receiver<Item>>, target: &mpsc::Sender<Item>) {
    for mut source in sources {
        loop {
            match source.recv().await {
                Some(Item::Final(_)) => break,
                Some(item) => drop(target.send(item).await),
                None => return,
            }
        }
    }
}
