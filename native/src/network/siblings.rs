// Connects the stations of a parent with the kernel's macvlan interfaces on it, their siblings (src/datapath/parent-links.ts).
//
// The kernel only switches between macvlan interfaces in mode bridge (drivers/net/macvlan.c). So Weft has such interfaces too:
//
//   wfsender   the stations' untagged frames leave through it. The kernel gives siblings theirs, and sends the rest by the parent
//   wfMAC      one for each station. The kernel passes a sibling's frames for it back to the parent, whose socket receives them
//
// They are in a namespace without a name, which only the sending socket holds. So the host doesn't see them, and they end with the socket,
// however this process ends. src/netns/mac-holder.ts has namespaces of its own, for the MACs that programs add.

use std::fs::File;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;
use nix::sched::{CloneFlags, setns, unshare};

use super::sysctl::disable_ipv6;
use crate::netlink::links::{self, IFLA_INFO_DATA, IFLA_INFO_KIND, LinkInfo, LinkSettings};
use crate::netlink::socket::Netlink;
use crate::netlink::wire::{Request, attribute, nested};
use crate::node::descriptor::{duplicate, hand_out};
use crate::node::error::{SystemError, SystemResult, check};
use crate::node::promise::on_thread;
use crate::sockets::packet::{SENDER_INDEX, open_sender};

const SENDER: &str = "wfsender";
const OWN_NAMESPACE: &str = "/proc/thread-self/ns/net";
/// linux/if_link.h
const IFLA_MACVLAN_MODE: u16 = 1;
const MACVLAN_MODE_VEPA: u32 = 2;
const MACVLAN_MODE_BRIDGE: u32 = 4;
/// linux/sockios.h: opens a socket's namespace.
const SIOCGSKNS: libc::Ioctl = 0x894c;

/// Returns the sending socket for a parent. EOPNOTSUPP: the kernel has no macvlan. EBUSY: the parent can't have such interfaces.
#[napi(catch_unwind)]
pub fn open_siblings(env: &Env, parent: String, send_buffer_bytes: u32) -> napi::Result<Object<'_>> {
    on_thread(env, move || {
        let host = &mut Netlink::open()?;
        let link = links::find(host, &parent, &parent)?;
        unshare(CloneFlags::CLONE_NEWNET).map_err(|errno| SystemError::new("unshare", &parent, errno))?;
        // Otherwise the interfaces would get addresses, and answer for the stations.
        disable_ipv6("default")?;
        let namespace = File::open(OWN_NAMESPACE).map_err(|error| SystemError::io("open", OWN_NAMESPACE, &error))?;
        host.change(macvlan(&link, namespace.as_raw_fd(), SENDER, SENDER_INDEX, true), "RTM_NEWLINK", &parent)?;
        open_sender(send_buffer_bytes, &parent).map(hand_out)
    })
}

/// Leaves an interface for exactly these MACs, and gives the sender the parent's MTU. Returns the MACs that another interface still has.
/// Unless `is_bridged`, the interfaces only hold their MACs, and get nothing from siblings directly.
#[napi(catch_unwind)]
pub fn set_siblings(
    env: &Env,
    parent: String,
    sender: i32,
    macs: Vec<String>,
    is_bridged: bool,
) -> napi::Result<Object<'_>> {
    // The caller may close its descriptor in the meantime.
    let sender = duplicate(sender);
    on_thread(env, move || {
        let host = &mut Netlink::open()?;
        let link = links::find(host, &parent, &parent)?;
        let namespace = namespace_of(&sender?, &parent)?;
        setns(&namespace, CloneFlags::CLONE_NEWNET).map_err(|errno| SystemError::new("setns", &parent, errno))?;
        let own = &mut Netlink::open()?;
        let mut present = links::list(own, &parent)?;
        present.retain(|one| one.kind == "macvlan");
        let mut taken = Vec::new();
        for mac in macs.iter().filter(|mac| !present.iter().any(|one| one.mac == **mac)) {
            let bytes = links::mac_bytes(mac).ok_or_else(|| SystemError::new("MAC", mac, Errno::EINVAL))?;
            let request = macvlan(&link, namespace.as_raw_fd(), &format!("wf{}", mac.replace(':', "")), 0, is_bridged);
            match host.change(request.attribute(libc::IFLA_ADDRESS, &bytes), "RTM_NEWLINK", &parent) {
                Err(error) if matches!(error.errno, Errno::EADDRINUSE | Errno::EBUSY) => taken.push(mac.clone()),
                created => created?,
            }
        }
        for one in &present {
            if one.name == SENDER {
                let settings = LinkSettings { mac: None, mtu_bytes: Some(link.mtu_bytes), tx_queue_length: None };
                links::apply(own, one, &settings, &parent)?;
            } else if !macs.contains(&one.mac) {
                let request = Request::new(libc::RTM_DELLINK, libc::NLM_F_ACK, &links::body(one.index, 0, 0));
                own.change(request, "RTM_DELLINK", &parent)?;
            }
        }
        Ok(taken)
    })
}

/// The request for an interface that is up. `index` 0: the kernel chooses.
fn macvlan(parent: &LinkInfo, namespace: RawFd, name: &str, index: u32, is_bridged: bool) -> Request {
    let mode = if is_bridged { MACVLAN_MODE_BRIDGE } else { MACVLAN_MODE_VEPA };
    let mode = nested(IFLA_INFO_DATA, &[attribute(IFLA_MACVLAN_MODE, &mode.to_ne_bytes())]);
    let (flags, up) = (libc::NLM_F_ACK | libc::NLM_F_CREATE | libc::NLM_F_EXCL, libc::IFF_UP as u32);
    Request::new(libc::RTM_NEWLINK, flags, &links::body(index, up, up))
        .text(libc::IFLA_IFNAME, name)
        .number(libc::IFLA_LINK, parent.index)
        .number(libc::IFLA_NET_NS_FD, namespace as u32)
        .nested(libc::IFLA_LINKINFO, &[attribute(IFLA_INFO_KIND, b"macvlan\0"), mode].concat())
}

fn namespace_of(socket: &OwnedFd, object: &str) -> SystemResult<OwnedFd> {
    // SAFETY: the request has no argument.
    let raw = check(unsafe { libc::ioctl(socket.as_raw_fd(), SIOCGSKNS) }, "SIOCGSKNS", object)?;
    // SAFETY: the kernel has just opened it, and nothing else has it.
    Ok(unsafe { OwnedFd::from_raw_fd(raw) })
}
