//! Interactive queries: reads the stores of a running application, on whichever instance has them.
//!
//! ```text
//! QueryStore, Scan   types, and the merge of all partitions in order
//!   └─ routing       finds an instance for one page of one partition, and tries again during a rebalance
//!        ├─ local    reads the page from the committed state here; it never waits for a task
//!        └─ http     asks another instance for it
//! ```
//!
//! Everything is read in pages of bounded size, and no instance keeps anything between two pages.
//! So a scan goes on when its partition moves.

mod error;
mod http;
mod local;
mod local_store;
mod routing;
mod scan;
mod store;

pub use error::QueryError;
pub use http::{PageFuture, PageTransport, QueryServer};
pub use local_store::LocalStore;
pub use scan::{Scan, StoreEntry};
pub use store::{KeyLocation, QueryStore, StoreType};

use crate::{
    instance::{health::Status, shared::Shared},
    model::{
        record::Datum,
        serde::{Raw, Serde},
    },
    state::store::Format,
};
use bytes::Bytes;
use local::QueriedStore;
use std::{
    fmt,
    sync::{Arc, Weak},
    time::Duration,
};

/// Reads the stores of all instances of an application. Made by
/// [`Handle::queries`](crate::Handle::queries); clones are cheap.
///
/// A query sees what was committed, so it is up to a commit interval behind. To be reached by the
/// others, an instance needs [`Config::host`](crate::Config::host), and must [`serve`](Self::serve)
/// or mount the [`router`](Self::router) there.
///
/// ```no_run
/// # use mainstem_streams::{Application, serde::{I64, Str}};
/// # async fn read(application: &Application) -> Result<(), Box<dyn std::error::Error>> {
/// let queries = application.queries();
/// let _server = queries.serve().await?;
/// let counts = queries.store("counts", Str, I64)?;
/// println!("{:?}", counts.get(&"kafka".to_owned()).await?);
/// let mut words = counts.prefix("ka");
/// while let Some(entry) = words.next().await? {
///     println!("{}: {}", entry.key, entry.value);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Queries {
    /// A router that outlives the application must not keep its state folder in use.
    shared: Weak<Shared>,
    timeout: Duration,
    secret: Option<Arc<str>>,
    tls: Option<web::ServerTls>,
    transport: Option<Arc<dyn PageTransport>>,
}

impl Queries {
    pub(crate) fn new(shared: Weak<Shared>) -> Self {
        Self {
            shared,
            timeout: Duration::from_secs(10),
            secret: None,
            tls: None,
            transport: None,
        }
    }

    /// Sets how long a read waits for a partition that no instance serves, as during a rebalance.
    /// It then fails with [`QueryError::Unavailable`]. The default is 10 seconds; zero makes one
    /// attempt.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self {
            timeout: timeout.min(transport::FOREVER),
            ..self
        }
    }

    /// Sets a secret that all instances share. It is sent with each request to another instance,
    /// and the [`router`](Self::router) refuses requests without it. Without
    /// [`with_tls`](Self::with_tls), it travels unencrypted.
    #[must_use]
    pub fn with_secret(self, secret: &str) -> Self {
        Self {
            secret: Some(http::authorization(secret).into()),
            ..self
        }
    }

    /// Encrypts the requests between instances. [`serve`](Self::serve) then shows the identity of
    /// `tls`, and requests to other instances trust its roots and show that identity, too. Changed
    /// files take effect without a restart.
    pub fn with_tls(
        self,
        tls: client::Tls,
        client_auth: client::tls::ClientAuth,
    ) -> Result<Self, client::tls::Error> {
        Ok(Self {
            tls: Some(web::ServerTls::new(tls, client_auth, Default::default())?),
            ..self
        })
    }

    /// Sends requests to other instances through a program's own client. The program hands them to
    /// [`respond`](Self::respond) there, and protects them itself.
    #[must_use]
    pub fn with_transport(self, transport: Arc<dyn PageTransport>) -> Self {
        Self {
            transport: Some(transport),
            ..self
        }
    }

    /// Opens a store of any type, with the serdes that the topology uses for it.
    pub fn store<K: Datum, V: Datum>(
        &self,
        name: &str,
        keys: impl Serde<K>,
        values: impl Serde<V>,
    ) -> Result<QueryStore<K, V>, QueryError> {
        let store = QueriedStore::find(&*self.shared()?, name)?;
        let format = Format {
            name: name.into(),
            keys: Arc::new(keys),
            values: Arc::new(values),
        };
        Ok(QueryStore::new(self.clone(), store, format))
    }

    /// Opens a store without serdes. Keys and values are the bytes that its serdes wrote.
    pub fn raw_store(&self, name: &str) -> Result<QueryStore<Bytes, Bytes>, QueryError> {
        self.store(name, Raw, Raw)
    }

    fn shared(&self) -> Result<Arc<Shared>, QueryError> {
        let runs = |shared: &Arc<Shared>| shared.lifecycle.health().status() != Status::NotRunning;
        self.shared
            .upgrade()
            .filter(runs)
            .ok_or(QueryError::Stopped)
    }
}

impl fmt::Debug for Queries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Queries")
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}
