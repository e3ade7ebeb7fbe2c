// Raw sockets of the underlay, for an IP protocol without ports (ESP is 50), bound to one address of this host.
//
// The kernel writes the outer IP header of sent datagrams. An IPv4 socket delivers received datagrams with their IP header, and an
// IPv6 socket without it.

use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd};

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use super::{bind, open_ip, receive_outer_header, set_buffers};
use crate::node::descriptor::hand_out;
use crate::node::error::{SystemError, SystemResult};
use crate::node::visit::{Netns, in_namespace};

#[napi(object, use_nullable = true)]
pub struct RawOptions {
    pub namespace: Option<String>,
    pub address: String,
    /// The IP protocol number.
    pub protocol: u32,
    pub receive_buffer_bytes: u32,
    pub send_buffer_bytes: u32,
}

/// Opens and binds a socket. Its descriptor is non-blocking and close-on-exec.
#[napi(catch_unwind)]
pub fn open_raw(env: &Env, options: RawOptions) -> napi::Result<Object<'_>> {
    in_namespace(env, options.namespace.clone(), move |place| open(place, &options).map(hand_out))
}

fn open(place: &Netns, options: &RawOptions) -> SystemResult<OwnedFd> {
    let object = place.object(&format!("{} protocol {}", options.address, options.protocol));
    let refuse = |call| SystemError::new(call, &object, Errno::EINVAL);
    let address: IpAddr = options.address.parse().map_err(|_| refuse("bind"))?;
    let protocol = u8::try_from(options.protocol).map_err(|_| refuse("socket"))?;
    let socket = open_ip(address, libc::SOCK_RAW, protocol.into(), &object)?;
    let fd = socket.as_raw_fd();
    receive_outer_header(fd, address.is_ipv4(), &object)?;
    set_buffers(fd, options.receive_buffer_bytes, options.send_buffer_bytes, &object)?;
    bind(fd, SocketAddr::new(address, 0), &object)?;
    Ok(socket)
}
