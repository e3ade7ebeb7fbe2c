//! Creates sockets and interfaces in another network namespace. They stay there when the thread returns.

use std::fs::File;
use std::io::{Error, Result};
use std::os::fd::AsRawFd;

fn enter(namespace: &File) -> Result<()> {
    // SAFETY: no pointers; the descriptor is open.
    match unsafe { libc::setns(namespace.as_raw_fd(), libc::CLONE_NEWNET) } {
        0 => Ok(()),
        _ => Err(Error::last_os_error()),
    }
}

/// Runs `create` in the namespace at `path`.
pub fn within<T>(path: &str, create: impl FnOnce() -> Result<T>) -> Result<T> {
    let home = File::open("/proc/self/ns/net")?;
    enter(&File::open(path)?)?;
    let created = create();
    enter(&home)?;
    created
}
