// Interfaces, addresses and routes by rtnetlink, connections and rules by netfilter's netlink. No programs are executed.
//
//   wire       messages as bytes
//   socket     requests and answers
//   links      lists, changes and deletes interfaces
//   addresses  lists and sets addresses
//   routes     lists, adds and deletes routes
//   return_routes  makes answers leave by the interface of their source address
//   lookup     on which route packets to an address leave
//   routing    where packets go: rules, routes and addresses
//   configure  configures an interface by one call
//   containers changes the interfaces and default routes that a container engine has set up
//   closing    keeps a container closed until then
//   veths      connects sandboxes with the namespace of all veths
//   filters    runs programs for what interfaces receive
//   flows      deletes tracked connections
//   unanswered lists the clients that wait for an answer
//   aborting   ends connections to peers that are gone
//   ipsec      whether the host has policies for IPsec
//   wireguard  lists the peers of a WireGuard interface
//   nftables   redirects ports of a loopback address
//   rule_watch reports changes that other programs make to a table of rules
//   host_watch reports changes of interfaces, addresses, routes and rules
//   sandbox_watch  reports changes of interfaces and addresses in a sandbox

mod aborting;
mod addresses;
mod closing;
mod configure;
mod containers;
pub mod filters;
mod flows;
mod host_watch;
pub mod ipsec;
pub mod links;
pub mod lookup;
pub mod nftables;
mod return_routes;
mod routes;
mod routing;
pub mod rule_watch;
mod sandbox_watch;
pub mod socket;
mod unanswered;
pub mod veths;
pub mod wire;
mod wireguard;

pub use links::{LinkSettings, interface_request};

use std::net::{IpAddr, Ipv6Addr};

use nix::errno::Errno;

use crate::node::error::{SystemError, SystemResult};

/// Applies settings to an interface in the namespace of the calling thread.
pub fn set_link(name: &str, settings: &LinkSettings, object: &str) -> SystemResult<()> {
    let mut netlink = socket::Netlink::open()?;
    let link = links::find(&mut netlink, name, object)?;
    links::apply(&mut netlink, &link, settings, object)
}

/// Gives an interface of the calling thread's namespace this address, such as 192.0.2.1/24, and brings it up.
pub fn bring_up(name: &str, prefix: &str, object: &str) -> SystemResult<()> {
    let mut netlink = socket::Netlink::open()?;
    let link = links::find(&mut netlink, name, object)?;
    addresses::set(&mut netlink, &link, &[addresses::parse_prefix(prefix, "RTM_NEWADDR", object)?], object)?;
    links::set_up(&mut netlink, &link, true, object)
}

/// What an interface's neighbours may learn about it.
pub struct Station {
    pub index: u32,
    pub mac: [u8; 6],
    pub addresses: Vec<IpAddr>,
}

/// Describes an interface in the namespace of the calling thread.
pub fn station(name: &str, object: &str) -> SystemResult<Station> {
    let mut netlink = socket::Netlink::open()?;
    let link = links::find(&mut netlink, name, object)?;
    let mac = links::mac_bytes(&link.mac).and_then(|bytes| bytes.try_into().ok());
    let mac = mac.ok_or_else(|| SystemError::new("IFLA_ADDRESS", object, Errno::EINVAL))?;
    Ok(Station { index: link.index, mac, addresses: addresses::held(&mut netlink, &link, object)? })
}

/// Brings `lo` up in the namespace of the calling thread. Reports whether it has ::1.
pub fn loopback_up() -> SystemResult<bool> {
    let netlink = &mut socket::Netlink::open()?;
    let loopback = links::find(netlink, "lo", "lo")?;
    if !loopback.up {
        links::set_up(netlink, &loopback, true, "lo")?;
    }
    Ok(addresses::held(netlink, &loopback, "lo")?.contains(&IpAddr::V6(Ipv6Addr::LOCALHOST)))
}

/// Fails if the kernel has no netfilter.
pub fn require_netfilter() -> SystemResult<()> {
    socket::Netlink::open_netfilter().map(drop)
}
