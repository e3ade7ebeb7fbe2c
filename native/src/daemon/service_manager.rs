// What systemd and the daemon tell each other: one datagram for each message (sd_notify(3)), and listening sockets (sd_listen_fds(3)). Node has
// neither datagrams on Unix sockets nor getsockname for them.

use std::os::fd::BorrowedFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram, UnixListener};

use napi::Env;
use napi_derive::napi;

use crate::node::error::{SystemError, SystemResult};

/// Sends a message to the socket with this path, or with this abstract name if it starts with "@". Never blocks.
#[napi(catch_unwind)]
pub fn notify_manager(env: &Env, socket: String, message: String) -> napi::Result<()> {
    send(&socket, &message).map_err(|error| error.into_js(env))
}

/// Returns the path of a Unix socket. None: the descriptor is something else, or the socket has no path.
#[napi(catch_unwind)]
pub fn unix_socket_path(fd: i32) -> Option<String> {
    // SAFETY: the descriptor is only duplicated; if it isn't open, that fails.
    let copy = unsafe { BorrowedFd::borrow_raw(fd) }.try_clone_to_owned().ok()?;
    let address = UnixListener::from(copy).local_addr().ok()?;
    address.as_pathname().and_then(|path| path.to_str()).map(str::to_owned)
}

pub fn send(socket: &str, message: &str) -> SystemResult<()> {
    let failed = |error: std::io::Error| SystemError::io("sendto", socket, &error);
    let address = match socket.strip_prefix('@') {
        Some(name) => SocketAddr::from_abstract_name(name),
        None => SocketAddr::from_pathname(socket),
    };
    let sender = UnixDatagram::unbound().map_err(failed)?;
    sender.set_nonblocking(true).map_err(failed)?;
    sender.send_to_addr(message.as_bytes(), &address.map_err(failed)?).map_err(failed)?;
    Ok(())
}
