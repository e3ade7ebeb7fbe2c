// UDP sockets for mDNS and SSDP (src/discovery), each bound to one interface of the host. Node can't do that, and its sockets for IPv4 hear
// a group on all interfaces. A sender could then choose by its source address on which side it seems to be.

use std::mem::{size_of, zeroed};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};

use napi::Env;
use napi::bindgen_prelude::Uint8Array;
use napi_derive::napi;
use nix::errno::Errno;

use super::address::Peer;
use super::{bind, open_ip, set_option};
use crate::node::descriptor::hand_out;
use crate::node::error::{SystemError, SystemResult, check};

// asm-generic/socket.h
const SO_BINDTOIFINDEX: libc::c_int = 62;

/// Opens a socket that only receives from the interface with this index. Other programs may use its port too, unless the kernel chooses it.
#[napi(catch_unwind)]
pub fn open_discovery(env: &Env, index: i32, address: String, port: u16) -> napi::Result<i32> {
    open(index, &address, port).map(hand_out).map_err(|error| error.into_js(env))
}

fn open(index: i32, address: &str, port: u16) -> SystemResult<OwnedFd> {
    let object = format!("{address} port {port}");
    let address: IpAddr = address.parse().map_err(|_| SystemError::new("bind", &object, Errno::EINVAL))?;
    let socket = open_ip(address, libc::SOCK_DGRAM, 0, &object)?;
    let fd = socket.as_raw_fd();
    set_option(fd, libc::SOL_SOCKET, SO_BINDTOIFINDEX, &index, "SO_BINDTOIFINDEX", &object)?;
    if address.is_ipv6() {
        set_option(fd, libc::IPPROTO_IPV6, libc::IPV6_V6ONLY, &1, "IPV6_V6ONLY", &object)?;
    }
    if port != 0 {
        set_option(fd, libc::SOL_SOCKET, libc::SO_REUSEADDR, &1, "SO_REUSEADDR", &object)?;
    }
    bind(fd, SocketAddr::new(address, port), &object)?;
    Ok(socket)
}

/// Sends a datagram through such a socket, with a source address that this host needn't have.
#[napi(catch_unwind)]
pub fn send_discovery(
    env: &Env,
    socket: i32,
    datagram: Uint8Array,
    source: String,
    destination: String,
    port: u16,
) -> napi::Result<()> {
    send(socket, &datagram, &source, &destination, port).map_err(|error| error.into_js(env))
}

fn send(fd: RawFd, datagram: &[u8], source: &str, destination: &str, port: u16) -> SystemResult<()> {
    let object = format!("from {source} to {destination} port {port}");
    let parse = |text: &str| text.parse::<IpAddr>().map_err(|_| SystemError::new("sendmsg", &object, Errno::EINVAL));
    let to = SocketAddr::new(parse(destination)?, port);
    match parse(source)? {
        IpAddr::V4(source) => {
            set_option(fd, libc::IPPROTO_IP, libc::IP_TRANSPARENT, &1, "IP_TRANSPARENT", &object)?;
            let ipi_spec_dst = libc::in_addr { s_addr: u32::from_ne_bytes(source.octets()) };
            let info = libc::in_pktinfo { ipi_ifindex: 0, ipi_spec_dst, ipi_addr: libc::in_addr { s_addr: 0 } };
            send_with(fd, datagram, to, (libc::IPPROTO_IP, libc::IP_PKTINFO), info, &object)
        }
        IpAddr::V6(source) => {
            set_option(fd, libc::IPPROTO_IPV6, libc::IPV6_TRANSPARENT, &1, "IPV6_TRANSPARENT", &object)?;
            let info = libc::in6_pktinfo { ipi6_addr: libc::in6_addr { s6_addr: source.octets() }, ipi6_ifindex: 0 };
            send_with(fd, datagram, to, (libc::IPPROTO_IPV6, libc::IPV6_PKTINFO), info, &object)
        }
    }
}

/// A control message as CMSG_DATA lays it out: the header's size is a multiple of its alignment, so the value follows directly.
#[repr(C)]
struct Control<T> {
    header: libc::cmsghdr,
    value: T,
}

fn send_with<T>(
    fd: RawFd,
    datagram: &[u8],
    to: SocketAddr,
    (level, kind): (libc::c_int, libc::c_int),
    value: T,
    object: &str,
) -> SystemResult<()> {
    let (mut name, name_length) = Peer::of(to);
    // SAFETY: integers and pointers; all zero bytes are valid.
    let (mut header, mut message) = unsafe { (zeroed::<libc::cmsghdr>(), zeroed::<libc::msghdr>()) };
    (header.cmsg_level, header.cmsg_type) = (level, kind);
    header.cmsg_len = size_of::<libc::cmsghdr>() + size_of::<T>();
    let mut control = Control { header, value };
    let mut part = libc::iovec { iov_base: datagram.as_ptr().cast_mut().cast(), iov_len: datagram.len() };
    (message.msg_name, message.msg_namelen) = ((&raw mut name).cast(), name_length);
    (message.msg_iov, message.msg_iovlen) = (&raw mut part, 1);
    (message.msg_control, message.msg_controllen) = ((&raw mut control).cast(), size_of::<Control<T>>());
    // SAFETY: all that the message points to outlives the call and has the given length. The kernel only reads it.
    let sent = unsafe { libc::sendmsg(fd, &raw const message, libc::MSG_DONTWAIT) };
    check(if sent < 0 { -1 } else { 0 }, "sendmsg", object).map(|_| ())
}
