// Sockets. This file is the one place that opens them and sets their options; the others say what each kind needs.
//
//   udp       datagrams of the underlay             raw       IP protocols without ports
//   packet    frames of macvlan parents             path_mtu  ICMP errors about long packets
//   address   addresses for the kernel              filter    which packets a socket gets
//   ethtool   what NICs can do             echo      which packets reach a host whole
//   udp_probe which UDP ports let another host in
//   machine   NICs of virtual machines     pings     which of many hosts answer
//   requests  what virtual machines ask for their addresses
//   discovery mDNS and SSDP on one interface
//   workers   what the workers of the data path share
//   passing   descriptors for another process
//   departures  how a datagram has left the host

pub mod address;
pub mod departures;
mod discovery;
mod echo;
pub mod ethtool;
pub mod filter;
pub mod machine;
pub mod packet;
pub mod passing;
mod path_mtu;
mod pings;
mod raw;
pub mod requests;
mod udp;
mod udp_probe;
mod workers;

use std::mem::size_of;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

use libc::c_int;
use nix::errno::Errno;

use self::address::Peer;
use crate::node::error::{SystemError, SystemResult, check};

/// Opens a socket in the namespace of the calling thread. It is close-on-exec.
pub fn open(family: c_int, kind: c_int, protocol: c_int, object: &str) -> SystemResult<OwnedFd> {
    // SAFETY: no pointers.
    let raw = unsafe { libc::socket(family, kind | libc::SOCK_CLOEXEC, protocol) };
    check(raw, "socket", object)?;
    // SAFETY: `raw` was just opened, and nothing else has it.
    Ok(unsafe { OwnedFd::from_raw_fd(raw) })
}

/// Opens a non-blocking socket for the address's family.
pub fn open_ip(address: IpAddr, kind: c_int, protocol: c_int, object: &str) -> SystemResult<OwnedFd> {
    let family = if address.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    open(family, kind | libc::SOCK_NONBLOCK, protocol, object)
}

/// Sets an option. `T` must be the type that the option takes; `call` names it in an error.
pub fn set_option<T>(
    fd: RawFd,
    level: c_int,
    name: c_int,
    value: &T,
    call: &'static str,
    object: &str,
) -> SystemResult<()> {
    // SAFETY: the kernel reads `size_of::<T>()` bytes from `value`. A pointer in a sock_fprog is valid during the call.
    let result = unsafe {
        libc::setsockopt(fd, level, name, std::ptr::from_ref(value).cast(), size_of::<T>() as libc::socklen_t)
    };
    check(result, "setsockopt", &format!("{call} {object}")).map(|_| ())
}

/// Sets the buffer sizes, beyond the system's limit if the process is allowed to, otherwise up to it. A smaller buffer loses packets under
/// load. 0 leaves a buffer unchanged.
pub fn set_buffers(fd: RawFd, receive_bytes: u32, send_bytes: u32, object: &str) -> SystemResult<()> {
    let buffers = [
        (receive_bytes, libc::SO_RCVBUFFORCE, libc::SO_RCVBUF, "SO_RCVBUF"),
        (send_bytes, libc::SO_SNDBUFFORCE, libc::SO_SNDBUF, "SO_SNDBUF"),
    ];
    for (bytes, forced, limited, call) in buffers {
        let bytes = c_int::try_from(bytes).map_err(|_| SystemError::new(call, object, Errno::EINVAL))?;
        if bytes > 0 && set_option(fd, libc::SOL_SOCKET, forced, &bytes, call, object).is_err() {
            set_option(fd, libc::SOL_SOCKET, limited, &bytes, call, object)?;
        }
    }
    Ok(())
}

/// Asks the kernel to report each datagram's destination address, and its TOS or traffic class.
fn receive_outer_header(fd: RawFd, is_ipv4: bool, object: &str) -> SystemResult<()> {
    let (level, options) = if is_ipv4 {
        (libc::IPPROTO_IP, [(libc::IP_PKTINFO, "IP_PKTINFO"), (libc::IP_RECVTOS, "IP_RECVTOS")])
    } else {
        let options = [(libc::IPV6_RECVPKTINFO, "IPV6_RECVPKTINFO"), (libc::IPV6_RECVTCLASS, "IPV6_RECVTCLASS")];
        (libc::IPPROTO_IPV6, options)
    };
    options.into_iter().try_for_each(|(name, call)| set_option(fd, level, name, &1, call, object))
}

pub fn bind(fd: RawFd, address: SocketAddr, object: &str) -> SystemResult<()> {
    let (name, length) = Peer::of(address);
    bind_name(fd, &name, length, object)
}

/// Binds to a socket address of any family. Only the first `length` bytes count.
pub fn bind_name<T>(fd: RawFd, name: &T, length: libc::socklen_t, object: &str) -> SystemResult<()> {
    let length = length.min(size_of::<T>() as libc::socklen_t);
    // SAFETY: the kernel reads `length` bytes from `name`, which has at least as many.
    check(unsafe { libc::bind(fd, std::ptr::from_ref(name).cast(), length) }, "bind", object).map(|_| ())
}

/// The port to which an IP socket is bound.
pub fn local_port(fd: RawFd, object: &str) -> SystemResult<u16> {
    let mut name = Peer::empty();
    let mut length = Peer::LENGTH;
    // SAFETY: the kernel writes at most `length` bytes, the size of `name`.
    check(unsafe { libc::getsockname(fd, (&raw mut name).cast(), &mut length) }, "getsockname", object)?;
    Ok(name.from().1)
}

/// The IPv4 address that the socket is bound to. None if it is bound to all.
pub fn own_ipv4(fd: RawFd) -> Option<Ipv4Addr> {
    // SAFETY: sockaddr_in is integers only.
    let mut name: libc::sockaddr_in = unsafe { std::mem::zeroed() };
    let mut length = size_of::<libc::sockaddr_in>() as libc::socklen_t;
    // SAFETY: the kernel writes at most `length` bytes.
    if unsafe { libc::getsockname(fd, (&raw mut name).cast(), &mut length) } != 0 {
        return None;
    }
    let address = Ipv4Addr::from(u32::from_be(name.sin_addr.s_addr));
    (!address.is_unspecified()).then_some(address)
}

/// Reports whether an IP socket uses IPv6, and so how its peers' addresses are written.
pub fn is_ipv6(fd: &impl AsRawFd) -> SystemResult<bool> {
    let mut family: c_int = 0;
    let mut length = size_of::<c_int>() as libc::socklen_t;
    // SAFETY: the kernel writes at most `length` bytes, the size of `family`.
    let result = unsafe {
        libc::getsockopt(fd.as_raw_fd(), libc::SOL_SOCKET, libc::SO_DOMAIN, (&raw mut family).cast(), &mut length)
    };
    let object = format!("SO_DOMAIN of descriptor {}", fd.as_raw_fd());
    check(result, "getsockopt", &object)?;
    match family {
        libc::AF_INET => Ok(false),
        libc::AF_INET6 => Ok(true),
        _ => Err(SystemError::new("getsockopt", object, Errno::EAFNOSUPPORT)),
    }
}
