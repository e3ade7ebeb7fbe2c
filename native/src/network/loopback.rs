// A UDP and TCP service at a port of a namespace's loopback address, which leaves the port free: a program in the namespace can still
// bind it on all addresses. Without rules (`direct`) it can have any address of the namespace.
//
// In Linux two sockets share a port only if both have set SO_REUSEADDR or SO_REUSEPORT, and programs usually don't. So the service's
// sockets are bound to ports that the kernel chooses, and nftables redirects the service's port to them. The rules outlive the daemon, and the next
// one binds the same ports, or takes the sockets over from the DNS helper.

use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use super::dns_helper::adopted;
use crate::netlink;
use crate::netlink::nftables::{self, Ports, Present, Redirection};
use crate::node::descriptor::hand_out;
use crate::node::error::{SystemError, SystemResult, check};
use crate::node::visit::{Netns, in_coming_namespace, in_namespace, in_namespaces};
use crate::sockets::address::Peer;
use crate::sockets::{bind, local_port, open_ip, set_option};

const BACKLOG: libc::c_int = 128;
/// The kernel chooses the ports.
const ANY: Ports = Ports { udp: 0, tcp: 0 };

#[napi(object)]
pub struct LoopbackOptions {
    pub namespace: String,
    pub address: String,
    pub port: u32,
    pub table: String,
    /// Binds the port itself instead of using rules, for kernels without nf_tables. No program can then bind it on all addresses.
    pub direct: Option<bool>,
    /// Closes all other UDP and TCP ports of the address. It needs the rules.
    pub exclusive: Option<bool>,
    /// Puts the service in front of another one, which packets from this address still reach. It needs the rules.
    pub passing: Option<String>,
}

#[napi(object)]
pub struct LoopbackService {
    pub udp: i32,
    pub tcp: i32,
    /// Whether the loopback interface has ::1.
    pub ipv6: bool,
    /// With `passing`: the socket with which the rules end.
    pub owner: Option<i32>,
}

/// Brings the loopback interface up, opens the sockets, listens on the TCP one, and sets the rules.
#[napi(catch_unwind)]
pub fn open_loopback_service(env: &Env, options: LoopbackOptions) -> napi::Result<Object<'_>> {
    in_namespace(env, Some(options.namespace.clone()), move |place| open_service(place, &options))
}

/// The same as soon as another program has mounted the namespace.
#[napi(catch_unwind)]
pub fn await_loopback_service(env: &Env, options: LoopbackOptions, timeout_ms: u32) -> napi::Result<Object<'_>> {
    let timeout = Duration::from_millis(timeout_ms.into());
    in_coming_namespace(env, options.namespace.clone(), timeout, move |place| open_service(place, &options))
}

/// The same as `open_loopback_service` for each.
#[napi(catch_unwind)]
pub fn open_loopback_services(env: &Env, services: Vec<LoopbackOptions>) -> napi::Result<Object<'_>> {
    in_namespaces(env, services, |one| Some(&one.namespace), open_service)
}

fn open_service(place: &Netns, options: &LoopbackOptions) -> SystemResult<LoopbackService> {
    let object = place.object(&format!("{} port {}", options.address, options.port));
    let refuse = || SystemError::new("bind", &object, Errno::EINVAL);
    let address: IpAddr = options.address.parse().map_err(|_| refuse())?;
    let port = u16::try_from(options.port).map_err(|_| refuse())?;
    let ipv6 = netlink::loopback_up()?;
    let service = |(udp, tcp)| LoopbackService { udp: hand_out(udp), tcp: hand_out(tcp), ipv6, owner: None };
    if options.direct.unwrap_or(false) {
        return open(address, Ports { udp: port, tcp: port }, &object).map(|(sockets, _)| service(sockets));
    }
    let IpAddr::V4(ipv4) = address else { return Err(refuse()) };
    let is_exclusive = options.exclusive.unwrap_or(false);
    let redirection = |ports| Redirection { table: &options.table, address: ipv4, port, ports, is_exclusive };
    if let Some(passing) = &options.passing {
        let passing = passing.parse().map_err(|_| refuse())?;
        let (sockets, ports) = open(address, ANY, &object)?;
        let owner = nftables::put_in_front(&redirection(ports), passing)?;
        return Ok(LoopbackService { owner: Some(hand_out(owner)), ..service(sockets) });
    }
    let present = nftables::present(&redirection(ANY))?;
    if let Present::Redirection(ports) = present
        && let Some(sockets) = adopted(address, ports).or_else(|| Some(open(address, ports, &object).ok()?.0))
    {
        return Ok(service(sockets));
    }
    let (sockets, ports) = open(address, ANY, &object)?;
    nftables::redirect(&redirection(ports), !matches!(present, Present::Nothing))?;
    Ok(service(sockets))
}

/// Deletes the rules if they exist. The caller closes the sockets.
#[napi(catch_unwind)]
pub fn remove_loopback_service(env: &Env, namespace: String, table: String) -> napi::Result<Object<'_>> {
    in_namespace(env, Some(namespace), move |_| nftables::remove(&table))
}

/// Opens a TCP connection from inside the namespace. The descriptor is non-blocking and close-on-exec.
#[napi(catch_unwind)]
pub fn connect_tcp(
    env: &Env,
    namespace: String,
    address: String,
    port: u32,
    timeout_ms: u32,
) -> napi::Result<Object<'_>> {
    in_namespace(env, Some(namespace), move |place| {
        let object = place.object(&format!("{address} port {port}"));
        let refuse = || SystemError::new("connect", &object, Errno::EINVAL);
        let peer = SocketAddr::new(address.parse().map_err(|_| refuse())?, u16::try_from(port).map_err(|_| refuse())?);
        let stream = std::net::TcpStream::connect_timeout(&peer, Duration::from_millis(timeout_ms.max(1).into()))
            .and_then(|stream| stream.set_nonblocking(true).map(|()| stream))
            .map_err(|error| match error.kind() {
                std::io::ErrorKind::TimedOut => SystemError::new("connect", &object, Errno::ETIMEDOUT),
                _ => SystemError::io("connect", &object, &error),
            })?;
        Ok(hand_out(stream.into()))
    })
}

/// Starts a TCP connection between two addresses of the namespace's loopback interface. The descriptor is as with `connect_tcp`.
#[napi(catch_unwind)]
pub fn connect_loopback(env: &Env, namespace: String, from: String, to: String, port: u16) -> napi::Result<Object<'_>> {
    in_namespace(env, Some(namespace), move |place| {
        let object = place.object(&format!("{to} port {port}"));
        let parse =
            |text: &str| text.parse::<IpAddr>().map_err(|_| SystemError::new("connect", &object, Errno::EINVAL));
        let (socket, _) = open_one(libc::SOCK_STREAM, parse(&from)?, 0, &object)?;
        let (name, length) = Peer::of(SocketAddr::new(parse(&to)?, port));
        // SAFETY: the kernel reads `length` bytes from `name`, which has as many.
        let outcome = unsafe { libc::connect(socket.as_raw_fd(), std::ptr::from_ref(&name).cast(), length) };
        match check(outcome, "connect", &object) {
            Err(error) if error.errno != Errno::EINPROGRESS => Err(error),
            _ => Ok(hand_out(socket)),
        }
    })
}

/// Opens a socket for each protocol, and listens on the TCP one. Also returns their ports.
fn open(address: IpAddr, ports: Ports, object: &str) -> SystemResult<((OwnedFd, OwnedFd), Ports)> {
    let (udp, udp_port) = open_one(libc::SOCK_DGRAM, address, ports.udp, object)?;
    let (tcp, tcp_port) = open_one(libc::SOCK_STREAM, address, ports.tcp, object)?;
    // SAFETY: no pointers; the descriptor is open.
    check(unsafe { libc::listen(tcp.as_raw_fd(), BACKLOG) }, "listen", object)?;
    Ok(((udp, tcp), Ports { udp: udp_port, tcp: tcp_port }))
}

/// Opens a socket and binds it to a port; 0 lets the kernel choose. Also returns the port.
fn open_one(kind: libc::c_int, address: IpAddr, port: u16, object: &str) -> SystemResult<(OwnedFd, u16)> {
    let socket = open_ip(address, kind, 0, object)?;
    let fd = socket.as_raw_fd();
    if port != 0 && kind == libc::SOCK_STREAM {
        // Remnants of an earlier daemon's connections must not block the port.
        set_option(fd, libc::SOL_SOCKET, libc::SO_REUSEADDR, &1, "SO_REUSEADDR", object)?;
    }
    bind(fd, SocketAddr::new(address, port), object)?;
    let port = local_port(fd, object)?;
    Ok((socket, port))
}
