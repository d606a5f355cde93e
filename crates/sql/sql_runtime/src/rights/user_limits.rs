//! Keeps one user from taking what all share. The settings do not bind administrators, nor a server
//! without a login.
use super::access::Access;
use crate::{
    context::{blocking::blocking, environment::Environment, shared_engine::SharedEngine},
    request::failure::{Failure, FailureKind},
};
use config::policy::Notice;
use parking_lot::Mutex;
use sql_catalog::engine::{Command, Engine, Session, find_setting, to_text};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// How many statements of a user are prepared at a time. Each has a budget for its expressions.
const CONCURRENT_STATEMENTS: usize = 2;
const THREADS: &str = "num.stream.threads";

/// What a user has a limited number of.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Activity {
    PushQuery,
    PullQuery,
    Statement,
}

/// Counts a query against the limits until it is dropped. A part is `None` if that limit does not
/// bind the query.
pub struct QueryPermit {
    _of_user: Option<OwnedSemaphorePermit>,
    _of_server: Option<OwnedSemaphorePermit>,
}

/// The semaphores of the users that are active.
#[derive(Default)]
struct UserSemaphores(Mutex<BTreeMap<(String, Activity), Arc<Semaphore>>>);

impl UserSemaphores {
    fn semaphore(&self, principal: String, activity: Activity, limit: usize) -> Arc<Semaphore> {
        let mut all = self.0.lock();
        // Each permit holds its semaphore, so this forgets the users who have none.
        all.retain(|_, semaphore| Arc::strong_count(semaphore) > 1);
        Arc::clone(
            all.entry((principal, activity))
                .or_insert_with(|| Arc::new(Semaphore::new(limit))),
        )
    }
}

/// Admits queries and statements within the limits of their user and of the server.
pub struct UserLimits {
    environment: Arc<Environment>,
    engine: Arc<SharedEngine>,
    /// A permit for each pull query that the server may run.
    pulls: Arc<Semaphore>,
    /// A permit for each push query that the server may run.
    pushes: Arc<Semaphore>,
    of_users: UserSemaphores,
}

impl UserLimits {
    pub fn new(environment: &Arc<Environment>, engine: &Arc<SharedEngine>) -> Self {
        Self {
            environment: Arc::clone(environment),
            engine: Arc::clone(engine),
            pulls: server_limit(engine, "ksql.query.pull.max.concurrent.requests"),
            pushes: server_limit(engine, "ksql.max.push.queries"),
            of_users: UserSemaphores::default(),
        }
    }

    /// Prepares statements when it is the user's turn. The turn lasts until the work ends, also if
    /// the client goes.
    pub async fn compute<R: Send + 'static>(
        &self,
        access: &Access,
        work: impl FnOnce() -> R + Send + 'static,
    ) -> Result<R, Failure> {
        let mut turn = None;
        if let Some(principal) = access.caller.principal() {
            let turns =
                self.of_users
                    .semaphore(principal, Activity::Statement, CONCURRENT_STATEMENTS);
            turn = turns.acquire_owned().await.ok();
        }

        self.environment
            .with_registry(move || {
                if turn.is_some() {
                    blocking(work)
                } else {
                    work()
                }
            })
            .await
    }

    /// Admits a push query or pull query. It counts for the user and for the server until the
    /// permit is dropped.
    pub async fn admit(&self, access: &Access, activity: Activity) -> Result<QueryPermit, Failure> {
        let is_push = activity == Activity::PushQuery;
        let (of_server, setting, busy) = if is_push {
            (
                &self.pushes,
                "mainstem.sql.user.max.push.queries",
                FailureKind::TooManyPushQueries,
            )
        } else {
            (
                &self.pulls,
                "mainstem.sql.user.max.pull.queries",
                FailureKind::TooManyRequests,
            )
        };

        let mut own = None;
        let mut is_first = false;
        if let Some(principal) = access.caller.principal() {
            let limit = self.user_limit(setting).min(Semaphore::MAX_PERMITS);
            let of_user = self.of_users.semaphore(principal, activity, limit);
            own = Arc::clone(&of_user).try_acquire_owned().ok();
            is_first = own.is_some() && of_user.available_permits() + 1 == limit;
            if own.is_none() && !access.is_administrator().await? {
                return Err(Failure::new(
                    busy,
                    format!(
                        "You run {limit} such queries, which is the limit of {setting}. End one \
                         of them."
                    ),
                ));
            }
        }

        let shared = Arc::clone(of_server).try_acquire_owned().ok();
        // A limit that the operator has chosen is exact. The default one leaves room for one query
        // of each user.
        let has_reserve = || {
            is_push
                && is_first
                && find_setting(&self.environment.settings, "ksql.max.push.queries").is_none()
        };

        if shared.is_none() && !has_reserve() {
            let setting = if is_push {
                "ksql.max.push.queries"
            } else {
                "ksql.query.pull.max.concurrent.requests"
            };
            return Err(Failure::new(
                busy,
                format!(
                    "Too many queries run at the same time. Try again later. The limit is \
                     {setting}."
                ),
            ));
        }
        Ok(QueryPermit {
            _of_user: own,
            _of_server: shared,
        })
    }

    /// Applies the user's limits to a new persistent query. Returns a notice if it gets fewer
    /// threads than it asks for.
    pub async fn limit_query(
        &self,
        access: &Access,
        command: &mut Command,
    ) -> Result<Option<Notice>, Failure> {
        if access.is_administrator().await? {
            return Ok(None);
        }
        let engine = self.engine.current();
        let properties = &mut command.streams_properties;
        let setting = "mainstem.sql.user.max.stream.threads";
        let wanted =
            find_setting(&to_text(properties), THREADS).and_then(|it| it.parse::<usize>().ok());

        // More threads than this make no query faster.
        let useful = || (2 * std::thread::available_parallelism().map_or(1, usize::from)).max(16);
        let limit = engine
            .number(&Session::default(), setting)
            .unwrap_or_else(useful);
        if wanted.is_none_or(|wanted| wanted <= limit) {
            return Ok(None);
        }

        // This spelling wins over the others.
        properties.insert(THREADS.to_owned(), limit.to_string().into());
        Ok(Some(Notice::new(
            THREADS,
            format!("the query gets {limit} threads, which is the limit of {setting}"),
        )))
    }

    /// Fails unless a user or group may own one more persistent query or materialized view.
    pub fn check_room(
        &self,
        engine: &Engine,
        owner: &web::Owner,
        replaced: Option<&str>,
    ) -> Result<(), Failure> {
        let principal = Some(owner.principal().to_owned());
        let setting = "mainstem.sql.user.max.persistent.queries";
        let guest = engine.guest();
        let queries = guest
            .persistent_queries()
            .into_iter()
            .filter(|it| Some(it.id) != replaced && guest.owner_principal(it.id) == principal);
        let views = engine.objects().running_views().filter(|view| {
            view.privileges.owner().map(|it| it.principal().to_owned()) == principal
        });

        let count = queries.count() + views.count();
        if count < self.user_limit(setting) {
            return Ok(());
        }
        Err(Failure::bad_request(format!(
            "{owner} owns {count} persistent queries, and {setting} allows no more. TERMINATE one \
             of them."
        )))
    }

    fn user_limit(&self, setting: &str) -> usize {
        self.engine
            .current()
            .number(&Session::default(), setting)
            .unwrap_or(usize::MAX)
    }
}

/// Returns a semaphore with as many permits as a setting of the server allows.
fn server_limit(engine: &SharedEngine, setting: &str) -> Arc<Semaphore> {
    let limit = engine
        .current()
        .number(&Session::default(), setting)
        .unwrap_or(usize::MAX);
    Arc::new(Semaphore::new(limit.min(Semaphore::MAX_PERMITS)))
}
