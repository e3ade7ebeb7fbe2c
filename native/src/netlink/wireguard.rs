// Lists the peers of a WireGuard interface (generic netlink, linux/wireguard.h). The kernel's answer also has the keys, which are skipped.
// A message's body is a struct genlmsghdr: command u8 · version u8 · reserved u16.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use super::socket::Netlink;
use super::wire::{Request, attributes, u16_at};
use crate::node::error::{SystemError, SystemResult};
use crate::node::visit::in_namespace;

const BODY_BYTES: usize = 4;
const GET_DEVICE: [u8; BODY_BYTES] = [0, 1, 0, 0];
const DEVICE_NAME: u16 = 2;
const DEVICE_LISTEN_PORT: u16 = 6;
const DEVICE_PEERS: u16 = 8;
const PEER_ENDPOINT: u16 = 4;
const PEER_RECEIVED_BYTES: u16 = 7;
const PEER_SENT_BYTES: u16 = 8;

#[napi(object)]
pub struct WireguardPeer {
    pub address: String,
    pub port: u32,
    pub local_port: u32,
    pub sent_bytes: f64,
    pub received_bytes: f64,
}

/// Returns the peers that have an endpoint.
#[napi(catch_unwind)]
pub fn wireguard_peers(env: &Env, namespace: String, name: String) -> napi::Result<Object<'_>> {
    in_namespace(env, Some(namespace), move |place| {
        let object = place.object(&name);
        let mut netlink = Netlink::open_generic()?;
        let family = family(&mut netlink, &object)?;
        let request = || Request::new(family, libc::NLM_F_DUMP, &GET_DEVICE).text(DEVICE_NAME, &name);
        let entries = netlink.dump(request, "WG_CMD_GET_DEVICE", &object)?;
        // Only the first message has the port.
        let port = entries.first().and_then(|entry| u16_at(member(&entry.body, BODY_BYTES, DEVICE_LISTEN_PORT)?, 0));
        let lists = entries.iter().filter_map(|entry| member(&entry.body, BODY_BYTES, DEVICE_PEERS));
        let peers = lists.flat_map(|list| attributes(list, 0));
        Ok(peers.filter_map(|(_, one)| peer(one, port.unwrap_or(0))).collect::<Vec<_>>())
    })
}

fn family(netlink: &mut Netlink, object: &str) -> SystemResult<u16> {
    let call = "CTRL_CMD_GETFAMILY";
    let request = Request::new(libc::GENL_ID_CTRL as u16, 0, &[libc::CTRL_CMD_GETFAMILY as u8, 1, 0, 0]);
    let answer = netlink.ask(request.text(libc::CTRL_ATTR_FAMILY_NAME as u16, "wireguard"), call, object)?;
    let id = member(&answer.body, BODY_BYTES, libc::CTRL_ATTR_FAMILY_ID as u16).and_then(|value| u16_at(value, 0));
    id.ok_or_else(|| SystemError::new(call, object, Errno::ENOENT))
}

fn member(body: &[u8], skip: usize, wanted: u16) -> Option<&[u8]> {
    attributes(body, skip).find(|(kind, _)| *kind == wanted).map(|(_, value)| value)
}

fn peer(fields: &[u8], local_port: u16) -> Option<WireguardPeer> {
    let count = |kind: u16| Some(u64::from_ne_bytes(member(fields, 0, kind)?.try_into().ok()?) as f64);
    // A struct sockaddr_in or sockaddr_in6.
    let endpoint = member(fields, 0, PEER_ENDPOINT)?;
    let address: IpAddr = if i32::from(u16_at(endpoint, 0)?) == libc::AF_INET {
        Ipv4Addr::from(<[u8; 4]>::try_from(endpoint.get(4..8)?).ok()?).into()
    } else {
        Ipv6Addr::from(<[u8; 16]>::try_from(endpoint.get(8..24)?).ok()?).to_canonical()
    };
    Some(WireguardPeer {
        address: address.to_string(),
        port: u16::from_be(u16_at(endpoint, 2)?).into(),
        local_port: local_port.into(),
        sent_bytes: count(PEER_SENT_BYTES)?,
        received_bytes: count(PEER_RECEIVED_BYTES)?,
    })
}
