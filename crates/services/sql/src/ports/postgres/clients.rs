//! The connections of the port: their limits, their cancel keys, and their end.
use crate::server::Server;
use parking_lot::Mutex;
use postgres_wire::{CancelKey, codes};
use query::{Error, Result};
use ring::rand::{SystemRandom, generate};
use sql_catalog::engine::Session;
use sql_runtime::runtime::applications::ApplicationHost;
use sql_statements::adhoc::{control::Control, limits::MAX_CONNECTIONS};
use std::{
    io,
    net::Shutdown,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};
use tokio::{sync::Notify, time::timeout};
use web::{BlockingSocket, Judgement, Owner, Owners};

const MAX_OF_USER: &str = "mainstem.postgres.user.max.connections";
const RESERVED: &str = "mainstem.postgres.reserved.connections";
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of connections that have not logged in. Cancel requests are among them, so they
/// work on a full port.
const MAX_STARTING: usize = 64;
/// The timeout of a login while there are so many.
const CROWDED_LOGIN_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Clients {
    server: Server,
    /// The oldest comes first.
    all: Mutex<Vec<Client>>,
    changes: Notify,
}

struct Client {
    key: CancelKey,
    socket: Arc<BlockingSocket>,
    control: Arc<Control>,
    phase: Phase,
}

/// Who has logged in. On a port without a login, it has its default.
#[derive(Default)]
pub(super) struct User {
    pub principal: Option<String>,
    /// Tells whether the user still exists. `None` for the users of a file.
    pub owner: Option<Owner>,
    pub is_administrator: bool,
}

enum Phase {
    Starting { since: Instant },
    Session(User),
}

impl Client {
    fn stop(&self, how: Shutdown) {
        self.control.stop("the server is stopping");
        self.socket.shut_down(how);
    }

    fn user(&self) -> Option<&User> {
        match &self.phase {
            Phase::Starting { .. } => None,
            Phase::Session(user) => Some(user),
        }
    }

    fn owner(&self) -> Option<&Owner> {
        self.user()?.owner.as_ref()
    }

    fn is_starting(&self) -> bool {
        matches!(self.phase, Phase::Starting { .. })
    }
}

/// A connection's entry, until it is dropped.
pub(super) struct Registration {
    pub clients: Arc<Clients>,
    pub key: CancelKey,
}

impl Clients {
    pub(super) fn new(server: Server) -> Self {
        Self {
            server,
            all: Mutex::default(),
            changes: Notify::new(),
        }
    }

    pub(super) fn register(
        self: &Arc<Self>,
        socket: &Arc<BlockingSocket>,
        control: &Arc<Control>,
    ) -> io::Result<Registration> {
        let random = generate::<[u8; 8]>(&SystemRandom::new())
            .map_err(|_| io::Error::other("there are no random numbers"))?;
        let bits = u64::from_le_bytes(random.expose());
        let key = CancelKey {
            process_id: (bits >> 33) as i32,
            secret: bits as i32,
        };
        let phase = Phase::Starting {
            since: Instant::now(),
        };
        self.all.lock().push(Client {
            key,
            socket: Arc::clone(socket),
            control: Arc::clone(control),
            phase,
        });
        Ok(Registration {
            clients: Arc::clone(self),
            key,
        })
    }

    /// Closes the connections whose login is late, and waits until another may start.
    pub(super) async fn make_room(&self) {
        while self.close_late_logins() {
            let _ = timeout(CROWDED_LOGIN_TIMEOUT / 4, self.changes.notified()).await;
        }
    }

    /// Returns whether the maximum number of connections is starting.
    fn close_late_logins(&self) -> bool {
        let all = self.all.lock();
        let is_crowded = all.iter().filter(|client| client.is_starting()).count() >= MAX_STARTING;
        let (limit, count) = if is_crowded {
            (CROWDED_LOGIN_TIMEOUT, 1)
        } else {
            (LOGIN_TIMEOUT, usize::MAX)
        };
        let late = all.iter().filter(
            |client| matches!(client.phase, Phase::Starting { since } if since.elapsed() >= limit),
        );
        late.take(count)
            .for_each(|client| client.stop(Shutdown::Both));
        is_crowded
    }

    /// Ends the sessions of deleted users, which would keep their places while they are idle. It
    /// never returns.
    pub(super) async fn watch_users(&self) {
        loop {
            tokio::time::sleep(Owners::INTERVAL).await;

            // Rules from before a login may lack its user, so later sessions wait for the next turn.
            let watched: Vec<CancelKey> = {
                let all = self.all.lock();
                all.iter()
                    .filter(|it| it.owner().is_some())
                    .map(|it| it.key)
                    .collect()
            };
            let applications = self.server.components.queries.applications();
            let Some(applications) = applications.filter(|_| !watched.is_empty()) else {
                continue;
            };
            let Ok(rules) = applications.owners().fresh_rules().await else {
                continue;
            };

            let is_deleted =
                |owner: &Owner| matches!(rules.check(owner, &[]), Judgement::Denied(_));
            for client in self.all.lock().iter() {
                if watched.contains(&client.key) && client.owner().is_some_and(is_deleted) {
                    // The first turn lets the thread tell its client why.
                    let is_first = client.control.stop("the user was deleted");
                    client.socket.shut_down(if is_first {
                        Shutdown::Read
                    } else {
                        Shutdown::Both
                    });
                }
            }
        }
    }

    pub(super) fn cancel(&self, key: CancelKey) {
        if let Some(client) = self.all.lock().iter().find(|client| client.key == key) {
            client.control.cancel();
        }
    }

    pub(super) fn stop(&self, how: Shutdown) {
        self.all.lock().iter().for_each(|client| client.stop(how));
    }

    pub(super) async fn all_ended(&self) {
        while !self.all.lock().is_empty() {
            self.changes.notified().await;
        }
    }

    fn announce_change(&self, all: &[Client]) {
        self.server
            .components
            .adhoc
            .counters()
            .connections
            .store(count_sessions(all) as u64, Relaxed);
        self.changes.notify_one();
    }
}

fn count_sessions(all: &[Client]) -> usize {
    all.iter().filter(|client| !client.is_starting()).count()
}

impl Registration {
    /// Counts the connection as a session, unless there are too many.
    pub(super) fn admit(&self, user: User) -> Result<()> {
        let engine = self.clients.server.components.engine.current();
        let number =
            |setting: &str| -> Option<usize> { engine.number(&Session::default(), setting) };
        let reserve = number(RESERVED)
            .filter(|_| user.is_administrator)
            .unwrap_or(0);

        let mut all = self.clients.all.lock();
        let of_user = all
            .iter()
            .filter_map(Client::user)
            .filter(|other| user.principal.is_some() && other.principal == user.principal)
            .count();

        for (count, setting, reserve) in [
            (count_sessions(&all), MAX_CONNECTIONS, reserve),
            (of_user, MAX_OF_USER, 0),
        ] {
            if let Some(limit) = number(setting)
                && count >= limit.saturating_add(reserve)
            {
                return Err(Error::new(
                    codes::TOO_MANY_CONNECTIONS,
                    format!("too many connections: {setting} allows {limit}"),
                ));
            }
        }

        all.iter_mut()
            .find(|client| client.key == self.key)
            .expect("it is registered")
            .phase = Phase::Session(user);
        self.clients.announce_change(&all);
        Ok(())
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut all = self.clients.all.lock();
        all.retain(|client| client.key != self.key);
        self.clients.announce_change(&all);
    }
}
