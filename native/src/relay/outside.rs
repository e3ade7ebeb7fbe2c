// Sockets of the host for a daemon in namespaces of its own. weft-shim opens them (shim/outside.rs), and hands them over by a Unix socket.
// `weft gvproxy` has all of its published ports from there; WEFT_OUTSIDE names that socket.
//
// pasta isn't used for these ports: it notices new ones only once a second, opens them at all of the host's addresses, and ignores UDP in
// Debian 12.

use std::env;
use std::ffi::OsString;
use std::io::Write;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use crate::node::descriptor::hand_out;
use crate::node::error::{SystemError, SystemResult};
use crate::node::visit::in_namespace;
use crate::sockets::passing;

const PATIENCE: Duration = Duration::from_secs(2);

/// Opens a socket of the host. None: this process is itself in the host's namespace.
pub fn open(protocol: &str, local: SocketAddr, object: &str) -> Option<SystemResult<OwnedFd>> {
    let path = env::var_os("WEFT_OUTSIDE")?;
    let request = format!("{protocol} {} {}", local.ip(), local.port());
    Some(ask(&path, &request).map_err(|errno| SystemError::new("bind", object, errno)))
}

/// Opens a socket of the host that starts to connect over "tcp", or can connect over "udp". `outside` is weft-shim's socket. An IPv6
/// address may include a zone of the host ("fe80::1%eth0"). The descriptor is non-blocking and close-on-exec.
#[napi(catch_unwind)]
pub fn connect_outside(
    env: &Env,
    outside: String,
    protocol: String,
    address: String,
    port: u32,
) -> napi::Result<Object<'_>> {
    in_namespace(env, None, move |_| {
        let request = format!("connect {protocol} {address} {port}");
        let socket = ask(&outside.into(), &request);
        socket.map(hand_out).map_err(|errno| SystemError::new("connect", format!("{address} port {port}"), errno))
    })
}

fn ask(path: &OsString, request: &str) -> Result<OwnedFd, Errno> {
    let failed = |error: std::io::Error| error.raw_os_error().map_or(Errno::EIO, Errno::from_raw);
    let mut other = UnixStream::connect(path).map_err(failed)?;
    other.set_read_timeout(Some(PATIENCE)).map_err(failed)?;
    writeln!(other, "{request}").map_err(failed)?;
    // The answer arrives in one piece.
    let mut text = [0; 64];
    let (length, mut sockets) = passing::receive(other.as_raw_fd(), &mut text, 0).map_err(failed)?;
    let (line, socket) = (String::from_utf8_lossy(&text[..length]), sockets.pop());
    let errno = || line.strip_prefix("errno ")?.trim_end().parse().ok();
    socket.ok_or_else(|| errno().map_or(Errno::EPROTO, Errno::from_raw))
}
