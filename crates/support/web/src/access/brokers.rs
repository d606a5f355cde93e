//! The connections of one login to the brokers of a cluster.

use parking_lot::Mutex;
use protocol::DescribeAclsRequest;
use security::acl::{IDENTITY_FILTER, Identity};
use std::{
    collections::HashMap,
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};
use transport::{Address, Connection, Dialer, Error, Sasl, Tls};
use wire::Text;

/// Maximum time to connect to a broker, and for each of its responses.
const TIMEOUT: Duration = Duration::from_secs(5);
/// It is a little longer than rights are remembered, so that the connection of a busy user stays
/// open.
const MAX_IDLE: Duration = Duration::from_secs(15);
/// In a filter of ACLs, the number that matches every value.
const ANY: i8 = 1;

/// How a cluster is reached.
#[derive(Debug)]
pub(super) struct Bootstrap {
    addresses: Vec<Address>,
    tls: Option<Tls>,
    /// The index of the address that was tried last. The next call begins there.
    current: AtomicUsize,
}

pub(super) struct Brokers {
    bootstrap: Arc<Bootstrap>,
    dialer: Dialer,
    connections: Mutex<HashMap<Address, Connection>>,
}

impl Bootstrap {
    pub(super) fn new(addresses: Vec<Address>, tls: Option<Tls>) -> Arc<Self> {
        Arc::new(Self {
            addresses,
            tls,
            current: AtomicUsize::new(0),
        })
    }

    /// Returns the address from which this machine reaches the current broker. It sends nothing.
    pub(super) async fn local_address(&self) -> Option<IpAddr> {
        let Address { host, port } = self.addresses.get(self.current.load(Relaxed))?;
        for any in ["0.0.0.0:0", "[::]:0"] {
            if let Ok(socket) = tokio::net::UdpSocket::bind(any).await
                && socket.connect((host.as_str(), *port)).await.is_ok()
            {
                return Some(socket.local_addr().ok()?.ip());
            }
        }
        None
    }

    pub(super) async fn log_in(self: &Arc<Self>, sasl: Option<Sasl>) -> Result<Brokers, Error> {
        let config = transport::Config {
            client_id: telemetry::audit::RIGHTS_CLIENT_ID.to_owned(),
            connect_timeout: TIMEOUT,
            request_timeout: TIMEOUT,
            max_idle: Some(MAX_IDLE),
            tls: self.tls.clone(),
            sasl,
            ..transport::Config::default()
        };

        // It reads and decrypts key stores.
        let dialer = tokio::task::spawn_blocking(|| Dialer::new(config)).await;
        let dialer = dialer.map_err(|_| Error::Disconnected {
            address: "the runtime".into(),
        })??;
        let brokers = Brokers {
            bootstrap: self.clone(),
            dialer,
            connections: Mutex::default(),
        };
        brokers.any_broker().await?;
        Ok(brokers)
    }
}

impl Brokers {
    pub(super) async fn any_broker(&self) -> Result<Connection, Error> {
        let Bootstrap {
            addresses, current, ..
        } = &*self.bootstrap;
        let first = current.load(Relaxed);
        let mut last = Error::Disconnected {
            address: "the cluster".into(),
        };
        for index in (0..addresses.len()).map(|step| (first + step) % addresses.len()) {
            current.store(index, Relaxed);
            match self.connection(&addresses[index]).await {
                Err(error) if error.is_connection() => last = error,
                result => return result,
            }
        }
        Err(last)
    }

    pub(super) async fn connection(&self, address: &Address) -> Result<Connection, Error> {
        if let Some(open) = self
            .connections
            .lock()
            .get(address)
            .filter(|connection| connection.is_open())
        {
            return Ok(open.clone());
        }
        let connection = self.dialer.open(address).await?;
        self.connections
            .lock()
            .insert(address.clone(), connection.clone());
        Ok(connection)
    }
}

/// Returns the request for all ACLs.
pub(super) fn all_acls() -> DescribeAclsRequest {
    DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    }
}

/// Returns whom the broker takes this connection for, and its address. `None` if the broker has no
/// groups, as Apache Kafka.
pub(super) async fn identify(broker: &Connection) -> Result<Option<(Identity, IpAddr)>, Error> {
    let request = DescribeAclsRequest {
        host_filter: Some(Text::from_static(IDENTITY_FILTER)),
        ..all_acls()
    };
    let response = broker.request(&request).await?;
    let found = response
        .resources
        .first()
        .and_then(|resource| resource.acls.first());
    Ok(found.and_then(|acl| Identity::parse(&acl.principal).zip(acl.host.parse().ok())))
}
