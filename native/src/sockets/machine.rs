// The unix sockets by which a virtual machine's NIC reaches its port: one for datagrams, and one that listens for streams. The
// program that runs the machine chooses one of them (poller/machine.rs).
//
//   db/eth0.datagram   ours     db/eth0.stream   ours, listens     db/eth0.machine   the machine's own, for datagrams
//
// They belong to the machine's owner, and so may the folder. So that the daemon does there only what he could do himself, it creates them
// with his user id as that of the thread (setfsuid).

use std::fs;
use std::mem::{size_of, zeroed};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use super::{bind_name, open, set_buffers};
use crate::node::descriptor::hand_out;
use crate::node::error::{SystemError, SystemResult, check};
use crate::node::visit::in_namespace;

/// How many datagrams may wait on a socket. systemd sets the same value; the kernel's default is 11.
const QUEUED_DATAGRAMS: &str = "512";
const QUEUE_SETTING: &str = "/proc/sys/net/unix/max_dgram_qlen";
const MODE: libc::mode_t = 0o660;
/// Large enough for a burst, and small enough to keep delays short on a slow machine.
pub const BUFFER_BYTES: u32 = 1024 * 1024;

#[napi(object)]
pub struct MachineOptions {
    /// The machine's network namespace. The queue length of a socket is a setting of the namespace in which it was opened.
    pub namespace: String,
    pub path: String,
    pub owner_uid: u32,
}

/// Opens the socket for datagrams. It replaces a socket that an earlier daemon left at its path.
#[napi(catch_unwind)]
pub fn open_machine(env: &Env, options: MachineOptions) -> napi::Result<Object<'_>> {
    in_namespace(env, Some(options.namespace.clone()), move |_| {
        // User namespaces don't have the setting, and containers may not be allowed to write it. Bursts then lose more.
        let _ = fs::write(QUEUE_SETTING, QUEUED_DATAGRAMS);
        bound(libc::SOCK_DGRAM, Path::new(&options.path), options.owner_uid).map(hand_out)
    })
}

/// Creates a non-blocking socket at `path` that belongs to this user.
pub fn bound(kind: libc::c_int, path: &Path, owner_uid: u32) -> SystemResult<OwnedFd> {
    let object = &*path.to_string_lossy();
    let (name, length) = unix_name(path).ok_or_else(|| SystemError::new("bind", object, Errno::ENAMETOOLONG))?;
    let socket = open(libc::AF_UNIX, kind | libc::SOCK_NONBLOCK, 0, object)?;
    let fd = socket.as_raw_fd();
    set_buffers(fd, BUFFER_BYTES, BUFFER_BYTES, object)?;
    // The socket's file gets this mode, minus the umask.
    // SAFETY: no pointers; the descriptor is open.
    check(unsafe { libc::fchmod(fd, MODE) }, "fchmod", object)?;
    as_user(owner_uid, || {
        if fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket()) {
            fs::remove_file(path).map_err(|error| SystemError::io("unlink", object, &error))?;
        }
        bind_name(fd, &name, length, object)
    })?;
    Ok(socket)
}

/// Runs `work` with this user's file access rights. They only apply to the calling thread.
pub fn as_user<T>(uid: u32, work: impl FnOnce() -> T) -> T {
    // SAFETY: no pointers.
    let before = unsafe { libc::setfsuid(uid) };
    let result = work();
    // SAFETY: as above.
    unsafe { libc::setfsuid(before as libc::uid_t) };
    result
}

/// The path as a socket address, and its length. None if it is too long.
pub fn unix_name(path: &Path) -> Option<(libc::sockaddr_un, libc::socklen_t)> {
    // SAFETY: integers and bytes; all zero is valid.
    let mut name: libc::sockaddr_un = unsafe { zeroed() };
    name.sun_family = libc::AF_UNIX as libc::sa_family_t;
    let bytes = path.as_os_str().as_bytes();
    // One byte after it stays zero.
    if bytes.len() >= name.sun_path.len() {
        return None;
    }
    for (to, from) in name.sun_path.iter_mut().zip(bytes) {
        *to = *from as libc::c_char;
    }
    Some((name, size_of::<libc::sockaddr_un>() as libc::socklen_t))
}
