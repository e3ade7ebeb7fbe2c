// Pairs of veth interfaces. One end is in a sandbox, the other in the namespace that has all veths.
//
// The kernel tells where an interface's other end is, so nothing has to be stored, and it doesn't matter who has renamed or moved the
// sandbox's end.

use std::fs::File;
use std::os::fd::AsRawFd;

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use super::links::{self, IFLA_INFO_DATA, IFLA_INFO_KIND};
use super::socket::Netlink;
use super::wire::{Request, attribute, attributes, messages, nested, text_of, u16_at, u32_at};
use crate::node::error::SystemResult;
use crate::node::visit::in_namespace;

const VETH: &str = "veth";
/// linux/veth.h
const VETH_INFO_PEER: u16 = 1;
/// linux/if_link.h
const IFLA_LINKMODE: u16 = 17;
const IFLA_LINK_NETNSID: u16 = 37;
/// linux/net_namespace.h
const RTM_GETNSID: u16 = 90;
const NETNSA_NSID: u16 = 1;
const NETNSA_FD: u16 = 3;
const NOT_ASSIGNED: u32 = u32::MAX;
/// struct rtgenmsg, padded.
const NAMESPACE_BODY_BYTES: usize = 4;
/// linux/rtnetlink.h: RTNLGRP_LINK
const LINKS: libc::c_int = 1;
/// The most that the kernel accepts. An end that accepts less than the sandbox's would drop frames.
const MTU_BYTES: u32 = 65535;
/// The kernel adds a number.
const NAMES: &str = "cable%d";

/// What a sandbox has at an interface's name.
pub enum End {
    Missing,
    /// The index of the veth's other end.
    Veth(u32),
    Other,
}

/// Looks for an interface in the namespace of the calling thread. `veths`: the namespace of all veths.
pub fn find(netlink: &mut Netlink, name: &str, veths: &File, object: &str) -> SystemResult<End> {
    let request = Request::new(libc::RTM_GETLINK, 0, &links::body(0, 0, 0)).text(libc::IFLA_IFNAME, name);
    end_of(netlink, request, veths, object)
}

/// The same by the interface's index.
pub fn find_numbered(netlink: &mut Netlink, index: u32, veths: &File, object: &str) -> SystemResult<End> {
    end_of(netlink, Request::new(libc::RTM_GETLINK, 0, &links::body(index, 0, 0)), veths, object)
}

fn end_of(netlink: &mut Netlink, request: Request, veths: &File, object: &str) -> SystemResult<End> {
    let entry = match netlink.ask(request, "RTM_GETLINK", object) {
        Err(error) if error.errno == Errno::ENODEV => return Ok(End::Missing),
        answer => answer?,
    };
    let find = |wanted| attributes(&entry.body, links::BODY_BYTES).find(|(kind, _)| *kind == wanted);
    let kind = find(libc::IFLA_LINKINFO)
        .and_then(|(_, info)| attributes(info, 0).find(|(kind, _)| *kind == IFLA_INFO_KIND))
        .map(|(_, kind)| text_of(kind));
    let number = |wanted| find(wanted).and_then(|(_, value)| u32_at(value, 0));
    let (Some(VETH), Some(index), Some(place)) = (kind.as_deref(), number(libc::IFLA_LINK), number(IFLA_LINK_NETNSID))
    else {
        return Ok(End::Other);
    };
    Ok(if number_of(netlink, veths, object)? == Some(place) { End::Veth(index) } else { End::Other })
}

/// Reports whether a namespace has a number for one of the others, by which netlink requests there can name it.
#[napi(catch_unwind)]
pub fn has_namespace_id(env: &Env, namespace: String, others: Vec<String>) -> napi::Result<Object<'_>> {
    in_namespace(env, Some(namespace), move |place| {
        let netlink = &mut Netlink::open()?;
        let files = others.iter().filter_map(|path| File::open(path).ok());
        // The file of a namespace that is gone is an ordinary one, which the kernel refuses.
        let mut numbers = files.filter_map(|file| number_of(netlink, &file, &place.object("")).ok().flatten());
        Ok(numbers.any(|number| number != NOT_ASSIGNED))
    })
}

/// The number by which the calling thread's namespace knows another one.
fn number_of(netlink: &mut Netlink, namespace: &File, object: &str) -> SystemResult<Option<u32>> {
    let request =
        Request::new(RTM_GETNSID, 0, &[0; NAMESPACE_BODY_BYTES]).number(NETNSA_FD, namespace.as_raw_fd() as u32);
    let entry = netlink.ask(request, "RTM_GETNSID", object)?;
    let found = attributes(&entry.body, NAMESPACE_BODY_BYTES).find(|(kind, _)| *kind == NETNSA_NSID);
    Ok(found.and_then(|(_, value)| u32_at(value, 0)))
}

/// Creates a veth with one end in the namespace of the calling thread. Both ends are down. `indexes`: of this end and the other one; 0:
/// the kernel chooses.
pub fn create(netlink: &mut Netlink, name: &str, indexes: (u32, u32), veths: &File, object: &str) -> SystemResult<()> {
    // By default, each end has a queue for each processor, which takes memory and brings nothing here.
    let one_queue = |kind| attribute(kind, &1_u32.to_ne_bytes());
    let peer = [
        links::body(indexes.1, 0, 0).to_vec(),
        attribute(libc::IFLA_IFNAME, format!("{NAMES}\0").as_bytes()),
        attribute(libc::IFLA_MTU, &MTU_BYTES.to_ne_bytes()),
        one_queue(libc::IFLA_NUM_TX_QUEUES),
        one_queue(libc::IFLA_NUM_RX_QUEUES),
        attribute(libc::IFLA_NET_NS_FD, &veths.as_raw_fd().to_ne_bytes()),
    ];
    let pair = nested(IFLA_INFO_DATA, &[attribute(VETH_INFO_PEER, &peer.concat())]);
    let kind = attribute(IFLA_INFO_KIND, format!("{VETH}\0").as_bytes());
    let flags = libc::NLM_F_ACK | libc::NLM_F_CREATE | libc::NLM_F_EXCL;
    let request = Request::new(libc::RTM_NEWLINK, flags, &links::body(indexes.0, 0, 0))
        .text(libc::IFLA_IFNAME, name)
        .number(libc::IFLA_MTU, MTU_BYTES)
        .number(libc::IFLA_NUM_TX_QUEUES, 1)
        .number(libc::IFLA_NUM_RX_QUEUES, 1)
        .nested(libc::IFLA_LINKINFO, &[kind, pair].concat());
    netlink.change(request, "RTM_NEWLINK", object)
}

/// Brings an interface up by its index.
pub fn set_up(netlink: &mut Netlink, index: u32, object: &str) -> SystemResult<()> {
    let up = libc::IFF_UP as u32;
    netlink.change(Request::new(libc::RTM_NEWLINK, libc::NLM_F_ACK, &links::body(index, up, up)), "RTM_NEWLINK", object)
}

/// Switches an interface off by its index.
pub fn set_down(netlink: &mut Netlink, index: u32, object: &str) -> SystemResult<()> {
    let body = links::body(index, 0, libc::IFF_UP as u32);
    netlink.change(Request::new(libc::RTM_NEWLINK, libc::NLM_F_ACK, &body), "RTM_NEWLINK", object)
}

/// Creates a VXLAN device in the namespace `veths`, which is down. Its socket is in the namespace of `netlink`.
pub fn create_vxlan(
    netlink: &mut Netlink,
    name: &str,
    index: u32,
    port: u16,
    veths: &File,
    object: &str,
) -> SystemResult<()> {
    // linux/if_link.h
    const IFLA_VXLAN_ID: u16 = 1;
    const IFLA_VXLAN_LEARNING: u16 = 7;
    const IFLA_VXLAN_PORT: u16 = 15;
    // Other devices may share the port. They are least likely to want this VNI.
    const VNI: u32 = 0;
    let data = [
        attribute(IFLA_VXLAN_ID, &VNI.to_ne_bytes()),
        attribute(IFLA_VXLAN_LEARNING, &[0]),
        attribute(IFLA_VXLAN_PORT, &port.to_be_bytes()),
    ];
    let info = [attribute(IFLA_INFO_KIND, b"vxlan\0"), nested(IFLA_INFO_DATA, &data)];
    let flags = libc::NLM_F_ACK | libc::NLM_F_CREATE | libc::NLM_F_EXCL;
    let request = Request::new(libc::RTM_NEWLINK, flags, &links::body(index, 0, 0))
        .text(libc::IFLA_IFNAME, name)
        .number(libc::IFLA_NET_NS_FD, veths.as_raw_fd() as u32)
        .nested(libc::IFLA_LINKINFO, &info.concat());
    netlink.change(request, "RTM_NEWLINK", object)
}

/// Hides an interface from programs that configure whatever has a carrier, such as dhcpcd: it is up for the kernel, but not ready for use.
pub fn hide(netlink: &mut Netlink, index: u32, object: &str) -> SystemResult<()> {
    const DORMANT: u8 = 1;
    let request = Request::new(libc::RTM_NEWLINK, libc::NLM_F_ACK, &links::body(index, 0, 0))
        .attribute(IFLA_LINKMODE, &[DORMANT]);
    netlink.change(request, "RTM_NEWLINK", object)
}

/// Sets the alias that `ip link` and node_exporter show.
pub fn describe(netlink: &mut Netlink, index: u32, alias: &str, object: &str) -> SystemResult<()> {
    let request = Request::new(libc::RTM_NEWLINK, libc::NLM_F_ACK, &links::body(index, 0, 0))
        .attribute(libc::IFLA_IFALIAS, alias.as_bytes());
    netlink.change(request, "RTM_NEWLINK", object)
}

/// Reports whether the interface with this name has counted a received packet.
pub fn has_received(netlink: &mut Netlink, name: &str, object: &str) -> SystemResult<bool> {
    let request = Request::new(libc::RTM_GETLINK, 0, &links::body(0, 0, 0)).text(libc::IFLA_IFNAME, name);
    let entry = netlink.ask(request, "RTM_GETLINK", object)?;
    let counters = attributes(&entry.body, links::BODY_BYTES).find(|(kind, _)| *kind == libc::IFLA_STATS);
    Ok(counters.and_then(|(_, counters)| u32_at(counters, 0)).is_some_and(|packets| packets > 0))
}

/// The name of the interface with this index. None if it doesn't exist.
pub fn name_of(netlink: &mut Netlink, index: u32, object: &str) -> SystemResult<Option<String>> {
    match netlink.ask(Request::new(libc::RTM_GETLINK, 0, &links::body(index, 0, 0)), "RTM_GETLINK", object) {
        Err(error) if error.errno == Errno::ENODEV => Ok(None),
        Ok(entry) => Ok(attributes(&entry.body, links::BODY_BYTES)
            .find(|(kind, _)| *kind == libc::IFLA_IFNAME)
            .map(|(_, name)| text_of(name))),
        Err(error) => Err(error),
    }
}

/// The index of the TAP with this name. None if it is missing or an interface of another kind.
pub fn tap_index(netlink: &mut Netlink, name: &str, object: &str) -> SystemResult<Option<u32>> {
    match links::find(netlink, name, object) {
        Err(error) if error.errno == Errno::ENODEV => Ok(None),
        found => found.map(|link| (link.kind == links::TUN).then_some(link.index)),
    }
}

/// Deletes an interface by its index, if it exists.
pub fn delete(netlink: &mut Netlink, index: u32, object: &str) -> SystemResult<()> {
    let request = Request::new(libc::RTM_DELLINK, libc::NLM_F_ACK, &links::body(index, 0, 0));
    match netlink.change(request, "RTM_DELLINK", object) {
        Err(error) if error.errno == Errno::ENODEV => Ok(()),
        answer => answer,
    }
}

/// Deletes the interface if it is a veth with this MAC, and reports whether it was.
pub fn delete_with_mac(netlink: &mut Netlink, name: &str, mac: &str, object: &str) -> SystemResult<bool> {
    let link = links::find(netlink, name, object)?;
    if link.kind != VETH || link.mac != mac {
        return Ok(false);
    }
    delete(netlink, link.index, object).map(|()| true)
}

/// Reports whether the interface has an Ethernet link to other hosts.
pub fn is_ethernet(netlink: &mut Netlink, index: u32, object: &str) -> SystemResult<bool> {
    let entry = netlink.ask(Request::new(libc::RTM_GETLINK, 0, &links::body(index, 0, 0)), "RTM_GETLINK", object)?;
    Ok(u16_at(&entry.body, 2) == Some(libc::ARPHRD_ETHER))
}

/// The indexes of all interfaces in the namespace of the calling thread.
pub fn indexes(netlink: &mut Netlink, object: &str) -> SystemResult<Vec<u32>> {
    Ok(links::list(netlink, object)?.into_iter().map(|link| link.index).collect())
}

/// Calls `gone` with the index of each interface that is deleted in the namespace of the calling thread, and with None if some may have
/// been missed. A thread of the process does this until it ends.
pub fn watch(object: &'static str, mut gone: impl FnMut(Option<u32>) + Send + 'static) -> SystemResult<()> {
    let netlink = Netlink::open()?;
    netlink.join(&[LINKS], object)?;
    netlink.follow("weft-cables", object, move |datagram| match datagram {
        None => gone(None),
        Some(bytes) => messages(bytes)
            // The kernel also reports an interface that leaves a bridge so, with the family of bridges.
            .filter(|message| message.kind == libc::RTM_DELLINK && message.body.first() == Some(&0))
            .filter_map(|message| u32_at(message.body, 4))
            .for_each(|index| gone(Some(index))),
    })
}
