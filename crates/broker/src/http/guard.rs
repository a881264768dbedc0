//! Restricts the addresses that HTTP requests may go to, against server-side request forgery. A public address with
//! TLS is allowed, a link-local or cloud metadata address never is, and any other needs `allow_networks`.
//!
//! A direct connection uses the same address that was checked, so DNS rebinding cannot bypass the check.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use ipnet::IpNet;

/// An IP network in CIDR notation, such as `10.1.0.0/16`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network(IpNet);

const fn v4(a: u8, b: u8, c: u8, d: u8, bits: u8) -> Network {
    Network(IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(a, b, c, d)), bits))
}

/// Builds a network from the first two groups of its address and its prefix length.
const fn v6(first: u16, second: u16, bits: u8) -> Network {
    Network(IpNet::new_assert(IpAddr::V6(Ipv6Addr::new(first, second, 0, 0, 0, 0, 0, 0)), bits))
}

/// Always forbidden: link-local networks, and the other cloud metadata addresses of Azure, Alibaba and AWS.
const NEVER: [Network; 5] = [
    v4(169, 254, 0, 0, 16),
    v6(0xfe80, 0, 10),
    v4(168, 63, 129, 16, 32),
    v4(100, 100, 100, 200, 32),
    v6(0xfd00, 0xec2, 32),
];

/// NAT64's well-known prefix: the last 32 bits are the IPv4 address that is reached (RFC 6052, section 2.1).
const NAT64: Network = v6(0x64, 0xff9b, 96);

/// All of IPv4, and IPv6's global unicast range. An address is public if it is here and not in `SPECIAL`.
const PUBLIC: [Network; 2] = [v4(0, 0, 0, 0, 0), v6(0x2000, 0, 3)];

/// IANA's special-purpose address registries (RFC 6890).
const SPECIAL: [Network; 17] = [
    v4(0, 0, 0, 0, 8),
    v4(10, 0, 0, 0, 8),
    v4(100, 64, 0, 0, 10),
    v4(127, 0, 0, 0, 8),
    v4(172, 16, 0, 0, 12),
    v4(192, 0, 0, 0, 24),
    v4(192, 0, 2, 0, 24),
    v4(192, 88, 99, 0, 24),
    v4(192, 168, 0, 0, 16),
    v4(198, 18, 0, 0, 15),
    v4(198, 51, 100, 0, 24),
    v4(203, 0, 113, 0, 24),
    v4(224, 0, 0, 0, 3),
    v6(0x2001, 0, 23),
    v6(0x2001, 0xdb8, 32),
    v6(0x2002, 0, 16),
    v6(0x3fff, 0, 20),
];

impl Network {
    /// An IPv4 network contains no IPv6 address, and an IPv6 network no IPv4 address.
    pub fn contains(self, address: IpAddr) -> bool {
        self.0.contains(&address)
    }

    /// Whether the network contains every IPv4 address or every IPv6 address.
    pub fn is_everything(self) -> bool {
        self.0.prefix_len() == 0
    }
}

impl FromStr for Network {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let network = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)).map(Self);
        network.map_err(|_| format!("{text:?} is not a network: use CIDR notation, such as \"10.1.0.0/16\""))
    }
}

/// Returns an error with the reason if connections to `address` are forbidden.
pub(super) fn check(address: IpAddr, encrypted: bool, allowed: &[Network]) -> Result<(), String> {
    let address = address.to_canonical();
    let reached = match address {
        IpAddr::V6(translated) if NAT64.contains(address) => {
            let [.., a, b, c, d] = translated.octets();
            IpAddr::from([a, b, c, d])
        }
        IpAddr::V4(_) | IpAddr::V6(_) => address,
    };
    let among = |networks: &[Network]| networks.iter().any(|network| network.contains(reached));
    let why = if among(&NEVER) {
        "is a link-local or cloud metadata address, which is always forbidden: correct the url"
    } else if among(allowed) || allowed.iter().any(|network| network.contains(address)) {
        return Ok(());
    } else if !among(&PUBLIC) || among(&SPECIAL) {
        "is not public: add its network to allow_networks to allow it"
    } else if encrypted {
        return Ok(());
    } else {
        "would receive unencrypted requests: use https://, or add its network to allow_networks"
    };
    Err(format!("the address {address} {why}"))
}
