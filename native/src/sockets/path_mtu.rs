// The engine decides about path MTUs, not the kernel. One socket here receives ICMP errors about long packets, and an option makes sockets
// ignore the kernel's path MTU.
//
// The kernel believes any ICMP error that names two addresses and ports of a flow, which are easily guessed, for ten minutes and for
// all sockets to that destination. With IP_PMTUDISC_PROBE a socket sends whatever its interface takes, unfragmented.

use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use super::filter::{ACCEPT, DROP, attach, if_equal, statement};
use super::{bind, is_ipv6, open_ip, set_buffers, set_option};
use crate::node::descriptor::hand_out;
use crate::node::error::{SystemError, SystemResult};
use crate::node::visit::{Netns, in_namespace};

/// "Destination unreachable, fragmentation needed": type and code as one number.
const FRAGMENTATION_NEEDED: u32 = 0x0304;
/// linux/icmpv6.h
const ICMPV6_FILTER: libc::c_int = 1;
const PACKET_TOO_BIG: usize = 2;

#[napi(object, use_nullable = true)]
pub struct TooBigOptions {
    pub namespace: Option<String>,
    pub address: String,
    pub receive_buffer_bytes: u32,
}

/// Opens a raw socket, bound to the address, that only receives ICMP "too big" messages. It is non-blocking and close-on-exec.
#[napi(catch_unwind)]
pub fn open_too_big(env: &Env, options: TooBigOptions) -> napi::Result<Object<'_>> {
    in_namespace(env, options.namespace.clone(), move |place| open(place, &options).map(hand_out))
}

fn open(place: &Netns, options: &TooBigOptions) -> SystemResult<OwnedFd> {
    let object = place.object(&format!("{} ICMP", options.address));
    let address: IpAddr = options.address.parse().map_err(|_| SystemError::new("bind", &object, Errno::EINVAL))?;
    let protocol = if address.is_ipv4() { libc::IPPROTO_ICMP } else { libc::IPPROTO_ICMPV6 };
    let socket = open_ip(address, libc::SOCK_RAW, protocol, &object)?;
    let fd = socket.as_raw_fd();
    if address.is_ipv4() {
        only_fragmentation_needed(fd, &object)?
    } else {
        only_packet_too_big(fd, &object)?
    }
    set_buffers(fd, options.receive_buffer_bytes, 0, &object)?;
    bind(fd, SocketAddr::new(address, 0), &object)?;
    Ok(socket)
}

/// ICMP_FILTER only distinguishes types, and there are many other "unreachable" messages.
fn only_fragmentation_needed(fd: RawFd, object: &str) -> SystemResult<()> {
    let code = [
        // X: length of the IP header.
        statement(libc::BPF_LDX | libc::BPF_B | libc::BPF_MSH, 0),
        statement(libc::BPF_LD | libc::BPF_H | libc::BPF_IND, 0),
        if_equal(FRAGMENTATION_NEEDED),
        ACCEPT,
        DROP,
    ];
    attach(fd, &code, object)
}

fn only_packet_too_big(fd: RawFd, object: &str) -> SystemResult<()> {
    // There is one bit per type, which blocks the type (RFC 3542 section 3.2).
    let mut blocked = [u32::MAX; 8];
    blocked[0] &= !(1 << PACKET_TOO_BIG);
    set_option(fd, libc::IPPROTO_ICMPV6, ICMPV6_FILTER, &blocked, "ICMP6_FILTER", object)
}

/// Makes the socket send anything that its interface accepts, unfragmented, whatever path MTU the kernel assumes.
#[napi(catch_unwind)]
pub fn ignore_path_mtu(env: &Env, fd: i32) -> napi::Result<()> {
    ignore(fd, &format!("descriptor {fd}")).map_err(|error| error.into_js(env))
}

/// Limits the TCP segments of a listening socket's connections, in both directions, because the kernel also announces this as its MSS.
#[napi(catch_unwind)]
pub fn limit_segments(env: &Env, fd: i32, bytes: i32) -> napi::Result<()> {
    set_option(fd, libc::IPPROTO_TCP, libc::TCP_MAXSEG, &bytes, "TCP_MAXSEG", &format!("descriptor {fd}"))
        .map_err(|error| error.into_js(env))
}

pub fn ignore(fd: RawFd, object: &str) -> SystemResult<()> {
    let (level, name, value, call) = if is_ipv6(&fd)? {
        (libc::IPPROTO_IPV6, libc::IPV6_MTU_DISCOVER, libc::IPV6_PMTUDISC_PROBE, "IPV6_MTU_DISCOVER")
    } else {
        (libc::IPPROTO_IP, libc::IP_MTU_DISCOVER, libc::IP_PMTUDISC_PROBE, "IP_MTU_DISCOVER")
    };
    set_option(fd, level, name, &value, call, object)
}
