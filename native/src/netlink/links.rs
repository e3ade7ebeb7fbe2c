// Interfaces. The body of a link message, struct ifinfomsg:
//
//   family u8 · pad u8 · type u16 · index i32 · flags u32 · change u32 (which flags to change)

use std::ffi::CString;

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use super::socket::{Entry, Netlink};
use super::wire::{Request, attributes, text_of, u16_at, u32_at};
use crate::node::error::{SystemError, SystemResult};
use crate::node::promise::on_thread;
use crate::node::visit::{Netns, enter, in_namespace};

pub const BODY_BYTES: usize = 16;
pub const IFLA_INFO_KIND: u16 = 1;
pub const IFLA_INFO_DATA: u16 = 2;
/// linux/if_link.h
const IFLA_VLAN_ID: u16 = 1;
const IFLA_TUN_TYPE: u16 = 3;
const IFLA_TUN_VNET_HDR: u16 = 5;
const IFLA_TUN_PERSIST: u16 = 6;
/// The kind of both TUN and TAP interfaces.
pub const TUN: &str = "tun";
/// Omits statistics, a third of each answer's size.
const RTEXT_FILTER_SKIP_STATS: u32 = 1 << 3;

#[napi(object)]
#[derive(Clone)]
pub struct LinkInfo {
    pub index: u32,
    pub name: String,
    pub mac: String,
    pub mtu_bytes: u32,
    pub tx_queue_length: u32,
    pub up: bool,
    pub running: bool,
    pub kind: String,
    /// Index of the bridge, bond or VRF that the interface belongs to.
    pub master: Option<u32>,
    /// For macvlan and macvtap: the index of the parent, if that is in the same namespace.
    pub parent: Option<u32>,
    /// For VLAN interfaces: the same, and the VLAN.
    pub trunk: Option<u32>,
    pub vid: Option<u32>,
    /// For veths: the index of the other end, in that end's namespace.
    pub peer: Option<u32>,
}

#[napi(catch_unwind)]
pub fn links(env: &Env, namespace: Option<String>) -> napi::Result<Object<'_>> {
    in_namespace(env, namespace, |place| list(&mut Netlink::open()?, &place.object("all")))
}

/// Deletes an interface. Succeeds if the interface or its namespace doesn't exist.
#[napi(catch_unwind)]
pub fn delete_link(env: &Env, namespace: Option<String>, name: String) -> napi::Result<Object<'_>> {
    on_thread(env, move || {
        if let Some(path) = &namespace {
            match enter(path) {
                Err(error) if error.errno == Errno::ENOENT => return Ok(()),
                entered => entered?,
            }
        }
        let object = Netns::new(namespace).object(&name);
        let request = Request::new(libc::RTM_DELLINK, libc::NLM_F_ACK, &body(0, 0, 0)).text(libc::IFLA_IFNAME, &name);
        match Netlink::open()?.change(request, "RTM_DELLINK", &object) {
            Err(error) if error.errno == Errno::ENODEV => Ok(()),
            answer => answer,
        }
    })
}

pub fn list(netlink: &mut Netlink, object: &str) -> SystemResult<Vec<LinkInfo>> {
    let request = || {
        Request::new(libc::RTM_GETLINK, libc::NLM_F_DUMP, &body(0, 0, 0))
            .number(libc::IFLA_EXT_MASK, RTEXT_FILTER_SKIP_STATS)
    };
    Ok(netlink.dump(request, "RTM_GETLINK", object)?.iter().filter_map(parse).collect())
}

/// Finds an interface by name, without reading all others.
pub fn find(netlink: &mut Netlink, name: &str, object: &str) -> SystemResult<LinkInfo> {
    let request = Request::new(libc::RTM_GETLINK, 0, &body(0, 0, 0))
        .number(libc::IFLA_EXT_MASK, RTEXT_FILTER_SKIP_STATS)
        .text(libc::IFLA_IFNAME, name);
    let entry = netlink.ask(request, "RTM_GETLINK", object)?;
    // The kernel also finds interfaces by alternative names, which don't count here.
    let found = parse(&entry).filter(|link| link.name == name);
    found.ok_or_else(|| SystemError::new("RTM_GETLINK", object, Errno::ENODEV))
}

/// Finds an interface by index.
pub fn at(netlink: &mut Netlink, index: u32, object: &str) -> SystemResult<LinkInfo> {
    let entry = netlink.ask(Request::new(libc::RTM_GETLINK, 0, &body(index, 0, 0)), "RTM_GETLINK", object)?;
    parse(&entry).ok_or_else(|| SystemError::new("RTM_GETLINK", object, Errno::ENODEV))
}

/// The kind of the interface with this index: "tun", "veth"; empty for hardware.
pub fn kind_of(netlink: &mut Netlink, index: u32, object: &str) -> SystemResult<String> {
    at(netlink, index, object).map(|link| link.kind)
}

/// Reports whether the interface is a TAP like those that Weft creates: persistent, with virtio-net headers. TUN and TAP interfaces of VPNs
/// differ in at least one of these. Kernels before Linux 4.18 don't report this, so there every one counts.
pub fn is_own_tap(netlink: &mut Netlink, index: u32, object: &str) -> SystemResult<bool> {
    let entry = netlink.ask(Request::new(libc::RTM_GETLINK, 0, &body(index, 0, 0)), "RTM_GETLINK", object)?;
    let info = attributes(&entry.body, BODY_BYTES).find(|(kind, _)| *kind == libc::IFLA_LINKINFO).map(|(_, info)| info);
    let find = |wanted| attributes(info?, 0).find(|(kind, _)| *kind == wanted).map(|(_, value)| value);
    if find(IFLA_INFO_KIND).map(text_of).as_deref() != Some(TUN) {
        return Ok(false);
    }
    let Some(data) = find(IFLA_INFO_DATA) else { return Ok(true) };
    let has = |(wanted, value): (u16, u8)| {
        attributes(data, 0).any(|(kind, found)| kind == wanted && found.first() == Some(&value))
    };
    Ok([(IFLA_TUN_TYPE, libc::IFF_TAP as u8), (IFLA_TUN_VNET_HDR, 1), (IFLA_TUN_PERSIST, 1)].into_iter().all(has))
}

/// The index of an interface in the daemon's own namespace, by name or alternative name. None if it doesn't exist.
#[napi(catch_unwind)]
pub fn link_index(name: String) -> Option<u32> {
    let name = CString::new(name).ok()?;
    // SAFETY: the name is terminated.
    let index = unsafe { libc::if_nametoindex(name.as_ptr()) };
    (index != 0).then_some(index)
}

/// Settings that can be changed in one message.
#[napi(object)]
pub struct LinkSettings {
    pub mac: Option<String>,
    pub mtu_bytes: Option<u32>,
    pub tx_queue_length: Option<u32>,
}

/// Applies the settings that differ from the current ones, in one message.
pub fn apply(netlink: &mut Netlink, link: &LinkInfo, settings: &LinkSettings, object: &str) -> SystemResult<()> {
    let mtu_bytes = settings.mtu_bytes.filter(|bytes| *bytes != link.mtu_bytes);
    let length = settings.tx_queue_length.filter(|length| *length != link.tx_queue_length);
    let mac = settings.mac.as_deref().filter(|text| !text.eq_ignore_ascii_case(&link.mac));
    let mac = mac.map(|text| mac_bytes(text).ok_or_else(|| SystemError::new("IFLA_ADDRESS", object, Errno::EINVAL)));
    let mac = mac.transpose()?;
    if mtu_bytes.is_none() && length.is_none() && mac.is_none() {
        return Ok(());
    }
    set(
        netlink,
        link,
        |mut request| {
            if let Some(bytes) = mtu_bytes {
                request = request.number(libc::IFLA_MTU, bytes);
            }
            if let Some(length) = length {
                request = request.number(libc::IFLA_TXQLEN, length);
            }
            match &mac {
                Some(mac) => request.attribute(libc::IFLA_ADDRESS, mac),
                None => request,
            }
        },
        object,
    )
}

pub fn set_up(netlink: &mut Netlink, link: &LinkInfo, up: bool, object: &str) -> SystemResult<()> {
    let flag = libc::IFF_UP as u32;
    change(netlink, link, if up { flag } else { 0 }, flag, |request| request, object)
}

/// Changes an interface, using the attributes added by `with`.
pub fn set(
    netlink: &mut Netlink,
    link: &LinkInfo,
    with: impl FnOnce(Request) -> Request,
    object: &str,
) -> SystemResult<()> {
    change(netlink, link, 0, 0, with, object)
}

fn change(
    netlink: &mut Netlink,
    link: &LinkInfo,
    flags: u32,
    mask: u32,
    with: impl FnOnce(Request) -> Request,
    object: &str,
) -> SystemResult<()> {
    let request = Request::new(libc::RTM_NEWLINK, libc::NLM_F_ACK, &body(link.index, flags, mask));
    netlink.change(with(request), "RTM_NEWLINK", object)
}

pub fn body(index: u32, flags: u32, mask: u32) -> [u8; BODY_BYTES] {
    let mut bytes = [0; BODY_BYTES];
    bytes[4..8].copy_from_slice(&index.to_ne_bytes());
    bytes[8..12].copy_from_slice(&flags.to_ne_bytes());
    bytes[12..16].copy_from_slice(&mask.to_ne_bytes());
    bytes
}

fn parse(entry: &Entry) -> Option<LinkInfo> {
    if entry.kind != libc::RTM_NEWLINK {
        return None;
    }
    let flags = u32_at(&entry.body, 8)? as i32;
    let mut link = LinkInfo {
        index: u32_at(&entry.body, 4)?,
        name: String::new(),
        mac: String::new(),
        mtu_bytes: 0,
        tx_queue_length: 0,
        up: flags & libc::IFF_UP != 0,
        running: flags & libc::IFF_RUNNING != 0,
        kind: String::new(),
        master: None,
        parent: None,
        trunk: None,
        vid: None,
        peer: None,
    };
    let mut is_parent_elsewhere = false;
    for (kind, value) in attributes(&entry.body, BODY_BYTES) {
        match kind {
            libc::IFLA_IFNAME => link.name = text_of(value),
            libc::IFLA_ADDRESS => link.mac = mac_text(value),
            libc::IFLA_MTU => link.mtu_bytes = u32_at(value, 0)?,
            libc::IFLA_MASTER => link.master = u32_at(value, 0),
            libc::IFLA_LINK => link.parent = u32_at(value, 0),
            libc::IFLA_LINK_NETNSID => is_parent_elsewhere = true,
            libc::IFLA_TXQLEN => link.tx_queue_length = u32_at(value, 0)?,
            // The flag lags by up to a second.
            libc::IFLA_CARRIER => link.running &= value.first().is_some_and(|carrier| *carrier != 0),
            libc::IFLA_LINKINFO => {
                let found = attributes(value, 0).find(|(kind, _)| *kind == IFLA_INFO_KIND);
                link.kind = found.map(|(_, name)| text_of(name)).unwrap_or_default();
                let data = attributes(value, 0).find(|(kind, _)| *kind == IFLA_INFO_DATA && link.kind == "vlan");
                let id = data.and_then(|(_, data)| attributes(data, 0).find(|(kind, _)| *kind == IFLA_VLAN_ID));
                link.vid = id.and_then(|(_, id)| u16_at(id, 0)).map(u32::from);
            }
            _ => {}
        }
    }
    link.peer = link.parent.filter(|_| link.kind == "veth");
    link.trunk = link.parent.filter(|_| !is_parent_elsewhere && link.vid.is_some());
    link.parent = link.parent.filter(|_| !is_parent_elsewhere && matches!(&*link.kind, "macvlan" | "macvtap"));
    Some(link)
}

fn mac_text(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(":")
}

/// Parses a MAC like "02:42:ac:11:00:02".
pub fn mac_bytes(text: &str) -> Option<Vec<u8>> {
    let bytes: Option<Vec<u8>> =
        text.split(':').map(|part| if part.len() == 2 { u8::from_str_radix(part, 16).ok() } else { None }).collect();
    bytes.filter(|bytes| bytes.len() == 6)
}

/// An ifreq with the interface's name. Rejects names that the kernel would reject, or would replace, as with '%'.
pub fn interface_request(name: &str) -> Result<libc::ifreq, Errno> {
    let bytes = name.as_bytes();
    if bytes.len() >= libc::IFNAMSIZ {
        return Err(Errno::ENAMETOOLONG);
    }
    if bytes.is_empty()
        || name == "."
        || name == ".."
        || bytes.iter().any(|byte| b"/:%\0".contains(byte) || byte.is_ascii_whitespace())
    {
        return Err(Errno::EINVAL);
    }
    // SAFETY: ifreq is integers, arrays and pointers; all zero bytes are a valid value of it.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    for (to, from) in request.ifr_name.iter_mut().zip(bytes) {
        *to = *from as libc::c_char;
    }
    Ok(request)
}
