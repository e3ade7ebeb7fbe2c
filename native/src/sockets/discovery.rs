// UDP sockets for mDNS and SSDP (src/discovery), each bound to one interface of the host. Node can't do that, and its sockets for IPv4 hear
// a group on all interfaces. A sender could then choose by its source address on which side it seems to be.

use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd};

use napi::Env;
use napi_derive::napi;
use nix::errno::Errno;

use super::{bind, open_ip, set_option};
use crate::node::descriptor::hand_out;
use crate::node::error::{SystemError, SystemResult};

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
