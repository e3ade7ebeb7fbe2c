// UDP sockets of the underlay, opened and bound inside a namespace.
//
// An IPv6 socket does not accept IPv4, so "0.0.0.0" and "::" can be bound to the same port.

use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd};

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use super::{bind, open_ip, receive_outer_header, set_buffers, set_option};
use crate::node::descriptor::hand_out;
use crate::node::error::{SystemError, SystemResult};
use crate::node::visit::{Netns, in_namespace};

#[napi(object, use_nullable = true)]
pub struct UdpOptions {
    pub namespace: Option<String>,
    pub address: String,
    pub port: u32,
    pub gro: bool,
    pub packet_info: bool,
    pub reuse_port: bool,
    pub receive_buffer_bytes: u32,
    pub send_buffer_bytes: u32,
}

/// Opens and binds a socket. Its descriptor is non-blocking and close-on-exec.
#[napi(catch_unwind)]
pub fn open_udp(env: &Env, options: UdpOptions) -> napi::Result<Object<'_>> {
    in_namespace(env, options.namespace.clone(), move |place| open(place, &options).map(hand_out))
}

fn open(place: &Netns, options: &UdpOptions) -> SystemResult<OwnedFd> {
    let object = place.object(&format!("{} port {}", options.address, options.port));
    let refuse = |call| SystemError::new(call, &object, Errno::EINVAL);
    let address: IpAddr = options.address.parse().map_err(|_| refuse("bind"))?;
    let port = u16::try_from(options.port).map_err(|_| refuse("bind"))?;
    let socket = open_ip(address, libc::SOCK_DGRAM, 0, &object)?;
    let fd = socket.as_raw_fd();
    let enable = |level, name, call| set_option(fd, level, name, &1, call, &object);
    if address.is_ipv6() {
        enable(libc::IPPROTO_IPV6, libc::IPV6_V6ONLY, "IPV6_V6ONLY")?;
        // Tunnels may omit the outer checksum even over IPv6 (RFC 6935).
        enable(libc::IPPROTO_UDP, libc::UDP_NO_CHECK6_RX, "UDP_NO_CHECK6_RX")?;
    }
    if options.reuse_port {
        enable(libc::SOL_SOCKET, libc::SO_REUSEPORT, "SO_REUSEPORT")?;
    }
    if options.packet_info {
        receive_outer_header(fd, address.is_ipv4(), &object)?;
    }
    if options.gro {
        enable(libc::IPPROTO_UDP, libc::UDP_GRO, "UDP_GRO")?;
    }
    set_buffers(fd, options.receive_buffer_bytes, options.send_buffer_bytes, &object)?;
    bind(fd, SocketAddr::new(address, port), &object)?;
    Ok(socket)
}
