// Takes over the TAPs of the daemon that this one replaces, by duplicating its descriptors while it still runs. A TAP without a descriptor
// loses its carrier, and opening thousands of TAPs takes longer than all other steps before the daemon forwards packets.
//
// The kernel allows this to processes that may trace the other one (pidfd_getfd, Linux 5.6). If it fails, the daemon opens the TAPs itself.

use std::ffi::CStr;
use std::fs::{read_dir, read_link};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use crate::node::descriptor::hand_out;
use crate::node::error::{SystemError, SystemResult, check};
use crate::node::promise::on_thread;

// linux/if_tun.h
const TUNGETIFF: libc::Ioctl = 0x8004_54d2;
const TUNGETDEVNETNS: libc::Ioctl = 0x54e3;

#[napi(object)]
pub struct AdoptedTap {
    pub fd: i32,
    pub name: String,
    /// The inode of the interface's network namespace.
    pub namespace: f64,
}

/// Duplicates the TAPs that the process `pid` has open. The process keeps its own descriptors.
#[napi(catch_unwind)]
pub fn adopt_taps(env: &Env, pid: i32) -> napi::Result<Object<'_>> {
    on_thread(env, move || {
        let process = open_process(pid)?;
        let folder = format!("/proc/{pid}/fd");
        let entries = read_dir(&folder).map_err(|error| SystemError::io("readdir", &folder, &error))?;
        let mut taps = Vec::new();
        for entry in entries.flatten() {
            let is_tun = read_link(entry.path()).is_ok_and(|target| target.ends_with("net/tun"));
            let Some(theirs) =
                entry.file_name().to_str().and_then(|name| name.parse::<RawFd>().ok()).filter(|_| is_tun)
            else {
                continue;
            };
            let fd = match duplicate_from(&process, theirs) {
                Ok(fd) => fd,
                Err(error) if error.errno == Errno::EBADF => continue, // closed in the meantime
                Err(error) if taps.is_empty() => return Err(error),
                Err(_) => break, // the daemon opens the rest itself
            };
            // A descriptor without an interface belongs to a deleted interface.
            if let Some((name, namespace)) = describe(&fd) {
                taps.push(AdoptedTap { fd: hand_out(fd), name, namespace });
            }
        }
        Ok(taps)
    })
}

pub(super) fn open_process(pid: i32) -> SystemResult<OwnedFd> {
    // SAFETY: no pointers.
    let raw = unsafe { libc::syscall(libc::SYS_pidfd_open, pid, 0) } as libc::c_int;
    check(raw, "pidfd_open", &format!("process {pid}"))?;
    // SAFETY: the kernel has just created it, and nothing else uses it.
    Ok(unsafe { OwnedFd::from_raw_fd(raw) })
}

pub(super) fn duplicate_from(process: &OwnedFd, theirs: RawFd) -> SystemResult<OwnedFd> {
    // SAFETY: no pointers.
    let raw = unsafe { libc::syscall(libc::SYS_pidfd_getfd, process.as_raw_fd(), theirs, 0) } as libc::c_int;
    check(raw, "pidfd_getfd", &format!("descriptor {theirs}"))?;
    // SAFETY: as above.
    Ok(unsafe { OwnedFd::from_raw_fd(raw) })
}

/// Returns the interface's name and the inode of its namespace.
fn describe(fd: &OwnedFd) -> Option<(String, f64)> {
    // SAFETY: ifreq is integers, arrays and pointers; all zero bytes are a valid value of it.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    // SAFETY: the kernel fills a whole ifreq.
    if unsafe { libc::ioctl(fd.as_raw_fd(), TUNGETIFF, &mut request) } != 0 {
        return None;
    }
    // SAFETY: the kernel has written a terminated name.
    let name = unsafe { CStr::from_ptr(request.ifr_name.as_ptr()) }.to_str().ok()?.to_owned();
    // SAFETY: no pointers.
    let raw = unsafe { libc::ioctl(fd.as_raw_fd(), TUNGETDEVNETNS) };
    if raw < 0 {
        return None;
    }
    // SAFETY: the kernel has just created it, and nothing else uses it.
    let namespace = std::fs::File::from(unsafe { OwnedFd::from_raw_fd(raw) });
    let inode = std::os::unix::fs::MetadataExt::ino(&namespace.metadata().ok()?);
    Some((name, inode as f64))
}
