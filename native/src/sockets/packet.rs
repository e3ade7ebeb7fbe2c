// AF_PACKET sockets on an interface of the host, the parent of macvlan and ipvlan networks.
//
// They are bound to all protocols, because a socket for one protocol never gets tagged frames of it. Frames have virtio-net headers, so
// super-frames and unfinished checksums pass in both directions, and auxiliary data, where the kernel leaves the VLAN tag that it removes.
// Frames that leave by the interface are ignored, so the host doesn't reach sandboxes through the parent itself, as with the kernel's
// macvlan. The exception is multicast of the kernel's macvlan interfaces on it (network/siblings.rs).
//
// What the socket demands of the interface (MACs to listen to, all multicast, promiscuity) is a membership of the socket. The kernel
// ends it with the socket, however this process ends. Each MAC is a membership of its own. An interface that can't filter by so many
// becomes promiscuous by itself.
//
// The interface also carries the host's own traffic, so a socket filter drops frames for others before they are copied. Its size is
// limited, among others by net.core.optmem_max. If there are more MACs than fit, it drops only frames for the host, and the engine the
// rest.

use std::mem::{size_of, zeroed};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use super::ethtool::has_feature;
use super::filter::{
    ACCEPT, DROP, SKF_AD_VLAN_TAG_PRESENT, attach, if_any_bit, if_equal, jump, statement, unless_equal,
};
use super::{bind_name, set_buffers, set_option};
use crate::node::descriptor::hand_out;
use crate::node::error::{SystemError, SystemResult};
use crate::node::visit::{Netns, in_namespace};

// linux/if_packet.h
pub const PACKET_VNET_HDR: libc::c_int = 15;
pub const PACKET_IGNORE_OUTGOING: libc::c_int = 23;
const PACKET_MR_ALLMULTI: libc::c_int = 2;
const PACKET_MR_UNICAST: libc::c_int = 3;
/// The filter compares a frame with one MAC after another, and few cards can filter this many.
const FILTERED_MACS: usize = 256;
/// A station has up to three: for IPv4, for IPv6, and for the addresses that follow from its MAC.
const FILTERED_TAILS: usize = 3 * FILTERED_MACS;
/// linux/filter.h: where a filter reads the kernel's type of a frame ...
const SKF_AD_PKTTYPE: u32 = (-0x1000_i32 + 4) as u32;
/// ... and the type of frames to the interface's own MAC (linux/if_packet.h).
const PACKET_HOST: u32 = 0;
const PACKET_OUTGOING: u32 = 4;
/// Where a filter reads the mark of a frame.
const SKF_AD_MARK: u32 = (-0x1000_i32 + 20) as u32;
/// Marks the frames of `open_sender`, which the parent's socket must not receive again.
const SENDER_MARK: u32 = 0x57;
/// The index of the interface through which such a socket sends. The kernel gives lower ones to the tunnels of a new namespace.
pub const SENDER_INDEX: u32 = 1000;

#[napi(object, use_nullable = true)]
pub struct PacketOptions {
    pub namespace: Option<String>,
    pub name: String,
    pub receive_buffer_bytes: u32,
    pub send_buffer_bytes: u32,
}

/// Opens and binds a socket that doesn't accept unicast yet. Its descriptor is non-blocking and close-on-exec.
#[napi(catch_unwind)]
pub fn open_packet(env: &Env, options: PacketOptions) -> napi::Result<Object<'_>> {
    in_namespace(env, options.namespace.clone(), move |place| open(place, &options).map(hand_out))
}

fn open(place: &Netns, options: &PacketOptions) -> SystemResult<OwnedFd> {
    let object = place.object(&options.name);
    let index = interface_index(&options.name, &object)?;
    // With protocol 0, it receives nothing until it is bound.
    let socket = super::open(libc::AF_PACKET, libc::SOCK_RAW | libc::SOCK_NONBLOCK, 0, &object)?;
    let fd = socket.as_raw_fd();
    let enable = |name, call| set_option(fd, libc::SOL_PACKET, name, &1, call, &object);
    enable(PACKET_VNET_HDR, "PACKET_VNET_HDR")?;
    enable(libc::PACKET_AUXDATA, "PACKET_AUXDATA")?;
    enable(PACKET_IGNORE_OUTGOING, "PACKET_IGNORE_OUTGOING")?;
    set_buffers(fd, options.receive_buffer_bytes, options.send_buffer_bytes, &object)?;
    filter(fd, &[], &[], &[], &object)?;
    membership(fd, libc::PACKET_ADD_MEMBERSHIP, index, PACKET_MR_ALLMULTI, None, &object)?;
    bind_to_interface(fd, index, &object)?;
    Ok(socket)
}

/// Opens a socket that receives nothing. Each message names the interface and the frame's type, because macvlan interfaces of older kernels
/// don't read the type from the frame.
pub fn open_sender(send_buffer_bytes: u32, object: &str) -> SystemResult<OwnedFd> {
    let socket = super::open(libc::AF_PACKET, libc::SOCK_RAW | libc::SOCK_NONBLOCK, 0, object)?;
    let fd = socket.as_raw_fd();
    set_option(fd, libc::SOL_PACKET, PACKET_VNET_HDR, &1, "PACKET_VNET_HDR", object)?;
    set_option(fd, libc::SOL_SOCKET, libc::SO_MARK, &SENDER_MARK, "SO_MARK", object)?;
    set_buffers(fd, 0, send_buffer_bytes, object)?;
    Ok(socket)
}

/// The index of an interface in the namespace of the calling thread.
pub fn interface_index(name: &str, object: &str) -> SystemResult<u32> {
    let name = std::ffi::CString::new(name).map_err(|_| SystemError::new("if_nametoindex", object, Errno::EINVAL))?;
    // SAFETY: a terminated string.
    match unsafe { libc::if_nametoindex(name.as_ptr()) } {
        0 => Err(SystemError::last("if_nametoindex", object)),
        index => Ok(index),
    }
}

/// Binds a packet socket to an interface, for all protocols.
pub fn bind_to_interface(fd: RawFd, index: u32, object: &str) -> SystemResult<()> {
    // SAFETY: integers and bytes; all zero is valid.
    let mut address: libc::sockaddr_ll = unsafe { zeroed() };
    address.sll_family = libc::AF_PACKET as u16;
    address.sll_protocol = (libc::ETH_P_ALL as u16).to_be();
    address.sll_ifindex = index as libc::c_int;
    bind_name(fd, &address, size_of::<libc::sockaddr_ll>() as libc::socklen_t, object)
}

#[napi(object)]
pub struct PacketListening {
    /// The MACs whose frames are accepted, such as "02:42:ac:11:00:02".
    pub macs: Vec<String>,
    /// For ipvlan: how the IP addresses end whose frames are accepted although they are for the interface's own MAC.
    pub tails: Option<Vec<u32>>,
    /// Those among `macs` that the interface doesn't listen to yet.
    pub add: Vec<String>,
    /// MACs that the interface must stop listening to.
    pub remove: Vec<String>,
    /// The interface's own MAC, if untagged multicast is accepted that leaves by the interface with another source.
    pub siblings_of: Option<String>,
    /// Whether the filter accepts all frames.
    pub everything: bool,
    /// Whether the interface receives all frames.
    pub promiscuous: bool,
    /// Whether it did so before this call.
    pub was_promiscuous: bool,
}

/// Sets which frames the socket receives. The interface starts listening to new MACs before the filter accepts them, and keeps listening to
/// old ones until the filter no longer does.
#[napi(catch_unwind)]
pub fn listen_packet(env: &Env, fd: i32, wanted: PacketListening) -> napi::Result<()> {
    listen(fd, &wanted).map_err(|error| error.into_js(env))
}

fn listen(fd: RawFd, wanted: &PacketListening) -> SystemResult<()> {
    let object = format!("descriptor {fd}");
    let index = bound_to(fd).filter(|index| *index > 0);
    let index = index.ok_or_else(|| SystemError::new("getsockname", &object, Errno::ENODEV))? as u32;
    let change = |option, kind, mac| membership(fd, option, index, kind, mac, &object);
    for mac in &wanted.add {
        change(libc::PACKET_ADD_MEMBERSHIP, PACKET_MR_UNICAST, Some(parse(mac)?))?;
    }
    if wanted.promiscuous && !wanted.was_promiscuous {
        change(libc::PACKET_ADD_MEMBERSHIP, libc::PACKET_MR_PROMISC, None)?;
    }
    let ignore_outgoing = |ignores: bool| {
        let value = libc::c_int::from(ignores);
        set_option(fd, libc::SOL_PACKET, PACKET_IGNORE_OUTGOING, &value, "PACKET_IGNORE_OUTGOING", &object)
    };
    // The socket may have no filter for a moment.
    ignore_outgoing(true)?;
    if wanted.everything {
        attach(fd, &[ACCEPT], &object)?;
    } else {
        let macs: SystemResult<Vec<[u8; 6]>> = wanted.macs.iter().map(|mac| parse(mac)).collect();
        let start = wanted.siblings_of.as_deref().map(parse).transpose()?.map_or_else(Vec::new, outgoing_filter);
        filter_or_coarse(fd, &start, &macs?, wanted.tails.as_deref().unwrap_or(&[]), &object)?;
        ignore_outgoing(start.is_empty())?;
    }
    if wanted.was_promiscuous && !wanted.promiscuous {
        change(libc::PACKET_DROP_MEMBERSHIP, libc::PACKET_MR_PROMISC, None)?;
    }
    for mac in &wanted.remove {
        change(libc::PACKET_DROP_MEMBERSHIP, PACKET_MR_UNICAST, Some(parse(mac)?))?;
    }
    Ok(())
}

fn parse(text: &str) -> SystemResult<[u8; 6]> {
    let bytes: Option<Vec<u8>> = text.split(':').map(|part| u8::from_str_radix(part, 16).ok()).collect();
    bytes.and_then(|bytes| bytes.try_into().ok()).ok_or_else(|| SystemError::new("MAC", text, Errno::EINVAL))
}

fn membership(
    fd: RawFd,
    option: libc::c_int,
    index: u32,
    kind: libc::c_int,
    mac: Option<[u8; 6]>,
    object: &str,
) -> SystemResult<()> {
    // SAFETY: integers and bytes; all zero is valid.
    let mut request: libc::packet_mreq = unsafe { zeroed() };
    request.mr_ifindex = index as libc::c_int;
    request.mr_type = kind as libc::c_ushort;
    if let Some(mac) = mac {
        request.mr_alen = 6;
        request.mr_address[..6].copy_from_slice(&mac);
    }
    set_option(fd, libc::SOL_PACKET, option, &request, "PACKET_MEMBERSHIP", object)
}

/// Reports whether the socket's interface drops frames of VLANs for which it has no VLAN device, unless it is promiscuous.
#[napi(catch_unwind)]
pub fn filters_vlans(fd: i32) -> bool {
    let mut name = [0; libc::IFNAMSIZ];
    let index = bound_to(fd).and_then(|index| u32::try_from(index).ok()).unwrap_or(0);
    // SAFETY: the kernel's name of an interface has at most IFNAMSIZ bytes, which `name` has room for.
    let found = unsafe { !libc::if_indextoname(index, name.as_mut_ptr()).is_null() };
    found && has_feature(fd, name, "rx-vlan-filter")
}

/// Makes the interface promiscuous while this socket is open, if it would drop tagged frames otherwise.
pub fn pass_vlans(fd: RawFd, index: u32, object: &str) -> SystemResult<()> {
    if !filters_vlans(fd) {
        return Ok(());
    }
    membership(fd, libc::PACKET_ADD_MEMBERSHIP, index, libc::PACKET_MR_PROMISC, None, object)
}

/// Attaches a filter with all MACs and addresses. If that would be too long, attaches a filter that only drops frames to the interface
/// itself, or none if stations share its MAC.
fn filter_or_coarse(
    fd: RawFd,
    start: &[libc::sock_filter],
    macs: &[[u8; 6]],
    tails: &[u32],
    object: &str,
) -> SystemResult<()> {
    if macs.len() <= FILTERED_MACS && tails.len() <= FILTERED_TAILS {
        match filter(fd, start, macs, tails, object) {
            Err(error) if error.errno == Errno::ENOMEM => {}
            answer => return answer,
        }
    }
    // The current filter would count towards the limit until it is replaced.
    let _ = set_option(fd, libc::SOL_SOCKET, libc::SO_DETACH_FILTER, &0, "SO_DETACH_FILTER", object);
    let own = if tails.is_empty() { DROP } else { ACCEPT };
    attach(fd, &[start, &[word(SKF_AD_PKTTYPE), if_equal(PACKET_HOST), own, ACCEPT]].concat(), object)
}

/// The start of a filter, which decides about frames that leave: it accepts untagged multicast of others than the host and this daemon.
fn outgoing_filter([_, _, a, b, c, d]: [u8; 6]) -> Vec<libc::sock_filter> {
    let leaving = [
        &[statement(libc::BPF_LD | libc::BPF_B | libc::BPF_ABS, 0), if_any_bit(1), jump(1), DROP][..],
        &[word(SKF_AD_MARK), if_equal(SENDER_MARK), DROP],
        &[word(8), if_equal(u32::from_be_bytes([a, b, c, d])), DROP],
        &[word(SKF_AD_VLAN_TAG_PRESENT), unless_equal(0), DROP],
        &[statement(libc::BPF_LD | libc::BPF_H | libc::BPF_ABS, 12)],
        &[if_equal(libc::ETH_P_8021Q as u32), DROP, if_equal(libc::ETH_P_8021AD as u32), DROP, ACCEPT],
    ]
    .concat();
    [&[word(SKF_AD_PKTTYPE), unless_equal(PACKET_OUTGOING), jump(leaving.len() as u32)][..], &leaving].concat()
}

const fn word(at: u32) -> libc::sock_filter {
    statement(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, at)
}

/// Accepts multicast, and unicast to these MACs or addresses. The filter compares their last four bytes, and the engine all of them.
fn filter(fd: RawFd, start: &[libc::sock_filter], macs: &[[u8; 6]], tails: &[u32], object: &str) -> SystemResult<()> {
    let mut code = start.to_vec();
    code.extend([statement(libc::BPF_LD | libc::BPF_B | libc::BPF_ABS, 0), if_any_bit(1), ACCEPT, word(2)]);
    for [_, _, a, b, c, d] in macs {
        code.extend([if_equal(u32::from_be_bytes([*a, *b, *c, *d])), ACCEPT]);
    }
    if !tails.is_empty() {
        // Only ARP is selected by the kernel's type of the frame. On a bridge, the host's rules may have changed that of IP packets.
        let arp = [word(SKF_AD_PKTTYPE), if_equal(PACKET_HOST), ACCEPT, DROP];
        code.push(statement(libc::BPF_LD | libc::BPF_H | libc::BPF_ABS, 12));
        code.extend([unless_equal(libc::ETH_P_ARP as u32), jump(arp.len() as u32)]);
        code.extend(arp);
        // The end of the destination address, in IPv4 or IPv6.
        code.extend([if_equal(libc::ETH_P_IPV6 as u32), jump(2), word(14 + 16), jump(1), word(14 + 36)]);
        code.extend(tails.iter().flat_map(|tail| [if_equal(*tail), ACCEPT]));
    }
    code.push(DROP);
    attach(fd, &code, object)
}

/// The index of the socket's interface, -1 if the interface was deleted. None if this isn't a packet socket.
fn bound_to(fd: RawFd) -> Option<i32> {
    // SAFETY: integers and bytes; all zero is valid.
    let mut address: libc::sockaddr_ll = unsafe { zeroed() };
    let mut length = size_of::<libc::sockaddr_ll>() as libc::socklen_t;
    // SAFETY: the kernel writes at most `length` bytes, the size of `address`.
    let result = unsafe { libc::getsockname(fd, (&raw mut address).cast(), &mut length) };
    (result == 0 && i32::from(address.sll_family) == libc::AF_PACKET).then_some(address.sll_ifindex)
}

/// Reports whether the socket's interface was deleted. The socket will never receive anything again.
pub fn is_orphan(fd: RawFd) -> bool {
    bound_to(fd).is_none_or(|index| index <= 0)
}

/// Reports whether the socket still has its interface.
#[napi(catch_unwind)]
pub fn packet_has_interface(fd: i32) -> bool {
    !is_orphan(fd)
}
