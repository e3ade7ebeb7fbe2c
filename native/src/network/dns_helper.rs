// Passes the resolvers' sockets to the DNS helper (programs/shim/dns), and takes over those of the helper that an earlier daemon left.
//
// That helper still has the ports to which the rules in sandboxes lead. Its descriptors are duplicated as in adopt.rs, and recognised by
// their namespace and address, so two versions of Weft need no protocol for this. If the kernel refuses it, loopback.rs opens other ports.

use std::collections::BTreeMap;
use std::fs::{File, metadata, read_dir};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use napi::Env;
use napi::bindgen_prelude::{Object, Uint8Array};
use napi_derive::napi;
use nix::errno::Errno;

use super::adopt::{duplicate_from, open_process};
use crate::netlink::nftables::Ports;
use crate::node::descriptor::hand_out;
use crate::node::error::{SystemError, SystemResult};
use crate::node::promise::on_thread;
use crate::sockets::passing;

/// linux/sockios.h
const SIOCGSKNS: libc::Ioctl = 0x894c;
/// How long the daemon waits for a helper that doesn't take sockets.
const PATIENCE: Duration = Duration::from_secs(2);

/// The inode of the namespace, the local address, and the type of the socket.
type Place = (u64, SocketAddr, libc::c_int);

static ADOPTED: Mutex<BTreeMap<Place, OwnedFd>> = Mutex::new(BTreeMap::new());

fn all_adopted() -> MutexGuard<'static, BTreeMap<Place, OwnedFd>> {
    ADOPTED.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

/// Returns both ends of a channel for `send_descriptors`, the sender's first.
#[napi(catch_unwind)]
pub fn open_descriptor_channel(env: &Env) -> napi::Result<Vec<i32>> {
    let opened = passing::pair().and_then(|(own, other)| {
        let own = UnixStream::from(own);
        own.set_write_timeout(Some(PATIENCE))?;
        Ok(vec![hand_out(own.into()), hand_out(other)])
    });
    opened.map_err(|error| SystemError::io("socketpair", "channel", &error).into_js(env))
}

/// Sends a message with duplicates of `fds`. It only waits if hundreds of earlier messages are unread.
#[napi(catch_unwind)]
pub fn send_descriptors(env: &Env, channel: i32, message: Uint8Array, fds: Vec<i32>) -> napi::Result<()> {
    passing::send(channel, &message, &fds).map_err(|error| SystemError::io("sendmsg", "channel", &error).into_js(env))
}

/// Duplicates the sockets at which process `pid` serves, for `open_loopback_service`.
#[napi(catch_unwind)]
pub fn adopt_loopback_sockets(env: &Env, pid: i32) -> napi::Result<Object<'_>> {
    on_thread(env, move || -> SystemResult<()> {
        let process = open_process(pid)?;
        let folder = format!("/proc/{pid}/fd");
        for entry in read_dir(&folder).map_err(|error| SystemError::io("readdir", &folder, &error))?.flatten() {
            let Some(theirs) = entry.file_name().to_str().and_then(|name| name.parse::<RawFd>().ok()) else { continue };
            let socket = match duplicate_from(&process, theirs) {
                Err(error) if error.errno == Errno::EBADF => continue, // closed in the meantime
                duplicated => UdpSocket::from(duplicated?),
            };
            if let Some(place) = place_of(&socket) {
                all_adopted().insert(place, socket.into());
            }
        }
        Ok(())
    })
}

/// Closes the adopted sockets that no service has used.
#[napi(catch_unwind)]
pub fn drop_adopted_sockets() {
    all_adopted().clear();
}

/// The adopted UDP and TCP sockets with these ports, in the namespace of the calling thread.
pub fn adopted(address: IpAddr, ports: Ports) -> Option<(OwnedFd, OwnedFd)> {
    let namespace = metadata("/proc/thread-self/ns/net").ok()?.ino();
    let mut all = all_adopted();
    let mut take = |port, kind| all.remove(&(namespace, SocketAddr::new(address, port), kind));
    take(ports.udp, libc::SOCK_DGRAM).zip(take(ports.tcp, libc::SOCK_STREAM))
}

/// None: the descriptor isn't an IP socket, or it is connected. Its type doesn't matter for the calls of `UdpSocket` here.
fn place_of(socket: &UdpSocket) -> Option<Place> {
    let local = socket.local_addr().ok().filter(|_| socket.peer_addr().is_err())?;
    let (mut kind, mut length) = (0 as libc::c_int, size_of::<libc::c_int>() as libc::socklen_t);
    // SAFETY: the kernel writes at most `length` bytes to `kind`. The ioctl has no pointers.
    let namespace = unsafe {
        libc::getsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, libc::SO_TYPE, (&raw mut kind).cast(), &mut length);
        libc::ioctl(socket.as_raw_fd(), SIOCGSKNS)
    };
    // SAFETY: the kernel has just created it, and nothing else uses it.
    let namespace = (namespace >= 0).then(|| unsafe { File::from_raw_fd(namespace) })?;
    Some((namespace.metadata().ok()?.ino(), local, kind))
}
