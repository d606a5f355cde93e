//! The host of an ACL.
use super::WILDCARD;
use core::net::IpAddr;

/// The client addresses that an ACL is for. Names are never looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Hosts {
    /// `*`
    Any,
    /// One address, or a range such as `10.0.0.0/8`.
    Range {
        /// An address in the range.
        network: IpAddr,
        /// How many leading bits the addresses of the range share.
        prefix_length: u32,
    },
}

impl Hosts {
    /// Parses the host of an ACL. `None` if it matches no address, such as a host name.
    pub fn parse(text: &str) -> Option<Self> {
        if text == WILDCARD {
            return Some(Self::Any);
        }
        let Some((network, length)) = text.split_once('/') else {
            // Java writes the zone behind a link-local address.
            let address = text.split_once('%').map_or(text, |(address, _)| address);
            let network = address.parse::<IpAddr>().ok()?.to_canonical();
            return Some(Self::Range {
                network,
                prefix_length: width(network),
            });
        };

        let (network, prefix_length): (IpAddr, u32) = (network.parse().ok()?, length.parse().ok()?);
        // A client with an IPv4 address is never in a range of IPv6 addresses, so a mapped range
        // would be empty.
        let is_valid = prefix_length <= width(network) && network == network.to_canonical();
        (is_valid && !length.starts_with('+')).then_some(Self::Range {
            network,
            prefix_length,
        })
    }

    /// Whether the address is one of them.
    pub fn contains(self, address: IpAddr) -> bool {
        let Self::Range {
            network,
            prefix_length,
        } = self
        else {
            return true;
        };
        let common_bits = match (network, address.to_canonical()) {
            (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
            (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
            _ => return false,
        };
        common_bits >= prefix_length
    }
}

fn width(address: IpAddr) -> u32 {
    if address.is_ipv4() { 32 } else { 128 }
}
