// Steers new connections among the listeners that share a port with SO_REUSEPORT.
//
// The kernel keeps them in an array, in the order in which they began to listen. A BPF program of the group may return an index, and the
// kernel falls back to a hash if there is no such listener (net/core/sock_reuseport.c). So a program that always returns 1 changes nothing
// while a server has one listener. When it opens a second one, that gets all new connections. The program stays as long as the group does.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsRawFd;

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use crate::node::error::{SystemResult, check};
use crate::node::visit::in_namespace;
use crate::sockets::filter::statement;
use crate::sockets::{bind, open_ip, set_option};

/// Gives new connections to the newer of two listeners at all addresses of these TCP ports. `uid`: their owner, if that is another user.
#[napi(catch_unwind)]
pub fn prefer_newer_listener(
    env: &Env,
    namespace: String,
    ports: Vec<u16>,
    uid: Option<u32>,
) -> napi::Result<Object<'_>> {
    in_namespace(env, Some(namespace), move |place| {
        let object = place.object("listener");
        ports.iter().try_for_each(|&port| match steer(Ipv6Addr::UNSPECIFIED.into(), port, uid, &object) {
            Err(error) if error.errno == Errno::EAFNOSUPPORT => steer(Ipv4Addr::UNSPECIFIED.into(), port, uid, &object),
            outcome => outcome,
        })
    })
}

/// Joins the group just long enough to attach the program.
fn steer(address: IpAddr, port: u16, uid: Option<u32>, object: &str) -> SystemResult<()> {
    let socket = open_ip(address, libc::SOCK_STREAM, 0, object)?;
    let fd = socket.as_raw_fd();
    if let Some(uid) = uid {
        // SAFETY: no pointers; the descriptor is open.
        check(unsafe { libc::fchown(fd, uid, libc::gid_t::MAX) }, "fchown", object)?;
    }
    if address.is_ipv6() {
        set_option(fd, libc::SOL_IPV6, libc::IPV6_V6ONLY, &0, "IPV6_V6ONLY", object)?;
    }
    set_option(fd, libc::SOL_SOCKET, libc::SO_REUSEADDR, &1, "SO_REUSEADDR", object)?;
    set_option(fd, libc::SOL_SOCKET, libc::SO_REUSEPORT, &1, "SO_REUSEPORT", object)?;
    bind(fd, SocketAddr::new(address, port), object)?;
    // SAFETY: no pointers; the descriptor is open.
    check(unsafe { libc::listen(fd, libc::SOMAXCONN) }, "listen", object)?;
    let mut code = [statement(libc::BPF_RET | libc::BPF_K, 1)];
    let program = libc::sock_fprog { len: 1, filter: code.as_mut_ptr() };
    set_option(fd, libc::SOL_SOCKET, libc::SO_ATTACH_REUSEPORT_CBPF, &program, "SO_ATTACH_REUSEPORT_CBPF", object)
}
