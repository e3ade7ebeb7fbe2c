// Which clients a port accepts. That is limited while it leads to a service that sleeps, because any relayed client would wake it.

use std::net::{IpAddr, Ipv6Addr};

/// IPv6 subnets, as their first addresses and masks. None: all clients are accepted.
#[derive(Default)]
pub struct Admitted(Option<Vec<(u128, u128)>>);

impl Admitted {
    /// `subnets`: "fd00::/8". Anything else admits nobody.
    pub fn of(subnets: Option<&[String]>) -> Self {
        let parse = |text: &String| {
            let (address, length) = text.split_once('/')?;
            let mask = !u128::MAX.checked_shr(length.parse().ok()?).unwrap_or(0);
            Some((u128::from(address.parse::<Ipv6Addr>().ok()?) & mask, mask))
        };
        Self(subnets.map(|all| all.iter().filter_map(parse).collect()))
    }

    /// `asked`: the address that the client has used. The host's own programs send from that same address.
    pub fn has(&self, client: IpAddr, asked: Option<IpAddr>) -> bool {
        let (Some(subnets), IpAddr::V6(address)) = (&self.0, client) else { return true };
        Some(client) == asked || subnets.iter().any(|(first, mask)| u128::from(address) & mask == *first)
    }
}
