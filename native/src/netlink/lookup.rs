// Asks the kernel on which route packets would leave the namespace, as `ip route get` does. Rules and all tables are taken into account.

use std::net::{IpAddr, Ipv4Addr};

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use super::addresses::{family_of, ip_of, octets_of};
use super::routes::RouteHeader;
use super::socket::Netlink;
use super::wire::{Request, attributes, u32_at};
use crate::node::error::{SystemError, SystemResult};
use crate::node::visit::in_namespace;

/// linux/rtnetlink.h
const RTA_IP_PROTO: u16 = 27;

#[napi(object, use_nullable = true)]
pub struct NextHop {
    pub interface_index: u32,
    /// None: the address is on the interface's link.
    pub gateway: Option<String>,
    /// The source address that the kernel would choose.
    pub source: Option<String>,
}

/// Returns how packets to each address leave; None: the kernel has no route.
#[napi(catch_unwind)]
pub fn next_hops(env: &Env, namespace: Option<String>, addresses: Vec<String>) -> napi::Result<Object<'_>> {
    in_namespace(env, namespace, move |place| {
        let mut netlink = Netlink::open()?;
        addresses
            .iter()
            .map(|address| next_hop(&mut netlink, address, &place.object(address)))
            .collect::<SystemResult<Vec<_>>>()
    })
}

/// The MAC to which bpf_redirect_neigh sends UDP from `source` by this interface of the calling thread's namespace. None: there is no route,
/// or the next hop's MAC isn't known.
pub fn next_mac(
    netlink: &mut Netlink,
    address: Ipv4Addr,
    source: Ipv4Addr,
    interface: u32,
) -> SystemResult<Option<[u8; 6]>> {
    let object = address.to_string();
    let Some(hop) = next_hop_from(netlink, Some((source, interface)), &object, &object)? else { return Ok(None) };
    let neighbor = hop.gateway.and_then(|gateway| gateway.parse().ok()).unwrap_or(address);
    // struct ndmsg: family u8 · pad 3 · index i32 · state u16 · flags u8 · type u8
    let body = [[libc::AF_INET as u8, 0, 0, 0], interface.to_ne_bytes(), [0; 4]].concat();
    let request = Request::new(libc::RTM_GETNEIGH, 0, &body).attribute(libc::NDA_DST, &neighbor.octets());
    let entry = match netlink.ask(request, "RTM_GETNEIGH", &object) {
        Err(error) if error.errno == Errno::ENOENT => return Ok(None),
        answer => answer?,
    };
    let mac = attributes(&entry.body, body.len()).find(|(kind, _)| *kind == libc::NDA_LLADDR);
    Ok(mac.and_then(|(_, mac)| mac.try_into().ok()))
}

fn next_hop(netlink: &mut Netlink, address: &str, object: &str) -> SystemResult<Option<NextHop>> {
    next_hop_from(netlink, None, address, object)
}

/// `source`: the address and the interface of UDP datagrams, for which rules may choose another routing table.
fn next_hop_from(
    netlink: &mut Netlink,
    source: Option<(Ipv4Addr, u32)>,
    address: &str,
    object: &str,
) -> SystemResult<Option<NextHop>> {
    let address: IpAddr = address.parse().map_err(|_| SystemError::new("RTM_GETROUTE", object, Errno::EINVAL))?;
    let octets = octets_of(&address);
    let header = RouteHeader {
        family: family_of(&address),
        destination_length: (octets.len() * 8) as u8,
        source_length: if source.is_some() { Ipv4Addr::BITS as u8 } else { 0 },
        ..RouteHeader::default()
    };
    let request = Request::new(libc::RTM_GETROUTE, 0, &header.bytes()).attribute(libc::RTA_DST, &octets);
    let request = match source {
        Some((source, interface)) => request
            .attribute(libc::RTA_SRC, &source.octets())
            .number(libc::RTA_OIF, interface)
            .attribute(RTA_IP_PROTO, &[libc::IPPROTO_UDP as u8]),
        None => request,
    };
    let answer = match netlink.ask(request, "RTM_GETROUTE", object) {
        Err(error)
            if matches!(error.errno, Errno::ENETUNREACH | Errno::EHOSTUNREACH | Errno::EACCES | Errno::EINVAL) =>
        {
            return Ok(None);
        }
        answer => answer?,
    };
    let find =
        |wanted| attributes(&answer.body, RouteHeader::BYTES).find(|(kind, _)| *kind == wanted).map(|(_, value)| value);
    let address_of = |kind| find(kind).and_then(ip_of).map(|address| address.to_string());
    let index = find(libc::RTA_OIF).and_then(|value| u32_at(value, 0));
    Ok(index.map(|interface_index| NextHop {
        interface_index,
        gateway: address_of(libc::RTA_GATEWAY),
        source: address_of(libc::RTA_PREFSRC),
    }))
}
