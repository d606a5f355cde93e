//! Pure: finds the address of a client behind proxies.
//!
//! Each proxy appends the address of its own client to `X-Forwarded-For`. So the list is read from
//! its end, as long as the sender is trusted. What lies before that is the client's own text.

use core::net::{IpAddr, SocketAddr};
use security::acl::Hosts;

/// The header in which a server that passes a request on names its [caller's
/// address](crate::Caller::address).
pub const FORWARDED_FOR: &str = "x-forwarded-for";

#[derive(Clone, Debug, Default)]
pub(crate) struct TrustedProxies(Vec<Hosts>);

impl TrustedProxies {
    /// Parses addresses and networks such as `10.0.0.0/8`. The error is the item that is neither.
    pub(crate) fn parse(items: &[String]) -> Result<Self, &str> {
        items
            .iter()
            .map(|item| network(item).ok_or(item.as_str()))
            .collect::<Result<_, _>>()
            .map(Self)
    }

    /// Returns the first address that is not trusted. `headers` are the values of
    /// [`FORWARDED_FOR`], in their order.
    pub(crate) fn client<'a>(
        &self,
        peer: IpAddr,
        headers: impl DoubleEndedIterator<Item = &'a [u8]>,
    ) -> IpAddr {
        let mut hops = headers
            .flat_map(|value| value.split(|&byte| byte == b','))
            .rev();
        let mut client = peer;
        while self.contains(client)
            && let Some(address) = hops.next().and_then(hop)
        {
            client = address;
        }
        client.to_canonical()
    }

    fn contains(&self, address: IpAddr) -> bool {
        self.0.iter().any(|hosts| hosts.contains(address))
    }
}

/// With `*`, every client could choose its address.
fn network(text: &str) -> Option<Hosts> {
    Hosts::parse(text).filter(|hosts| *hosts != Hosts::Any)
}

/// Some load balancers add the port.
fn hop(text: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(text).ok()?.trim();
    text.parse()
        .map(|address: SocketAddr| address.ip())
        .or_else(|_| text.trim_matches(['[', ']']).parse())
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_trusted_proxies_name_the_client() {
        let proxies = TrustedProxies::parse(&["10.0.0.0/8", "::1"].map(String::from)).unwrap();
        for (peer, headers, expected) in [
            ("192.0.2.1", "192.0.2.7", "192.0.2.1"),
            ("10.1.1.1", "", "10.1.1.1"),
            ("::ffff:10.1.1.1", "é, 192.0.2.6, 192.0.2.7", "192.0.2.7"),
            ("::1", "192.0.2.6|192.0.2.7:80, 10.2.2.2", "192.0.2.7"),
            ("::1", "192.0.2.7, unknown, 10.2.2.2", "10.2.2.2"),
            ("::1", "[2001:db8::1]:80", "2001:db8::1"),
        ] {
            let client =
                proxies.client(peer.parse().unwrap(), headers.split('|').map(str::as_bytes));
            assert_eq!(client.to_string(), expected, "{peer} {headers}");
        }
        assert_eq!(["proxy", "10.0.0.0/33", "*"].map(network), [None; 3]);
    }
}
