// Creates, deletes and identifies network namespaces.
//
// A namespace is known by the path of an nsfs file. A bind mount keeps it alive without processes, as `ip netns` does. Creating one moves
// the calling thread into it for good, so this runs on a thread of its own (node/promise.rs). The mount is that of /proc/thread-self,
// because /proc/self is the main thread's namespace.

use std::collections::HashMap;
use std::fs::{self, OpenOptions};
use std::io::ErrorKind;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::statfs::{NSFS_MAGIC, statfs};

use super::sysctl;
use crate::netlink;
use crate::node::error::{SystemError, SystemResult, check};
use crate::node::promise::on_thread;
use crate::node::visit::Netns;

/// ioctl_ns(2): returns the type of namespace of an nsfs file.
const NS_GET_NSTYPE: libc::Ioctl = 0xb703;

/// Creates a network namespace, brings its loopback interface up, and applies those sysctls that the kernel has. A bind mount at `path`
/// keeps it alive.
#[napi(catch_unwind)]
pub fn create_namespace(env: &Env, path: String, sysctls: Option<HashMap<String, String>>) -> napi::Result<Object<'_>> {
    on_thread(env, move || create(&path, &sysctls.unwrap_or_default()))
}

fn create(path: &str, sysctls: &HashMap<String, String>) -> SystemResult<()> {
    if let Some(parent) = Path::new(path).parent() {
        fs::create_dir_all(parent).map_err(|error| SystemError::io("mkdir", parent.to_string_lossy(), &error))?;
    }
    // A crash between open and mount leaves an empty, unmounted file. So does a reboot, unless the file system is a tmpfs. Such a file is
    // reused, but not a file with content.
    match OpenOptions::new().write(true).create_new(true).mode(0o444).open(path) {
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::AlreadyExists && is_leftover(path) => {}
        Err(error) => return Err(SystemError::io("open", path, &error)),
    }
    let made = unshare(CloneFlags::CLONE_NEWNET)
        .map_err(|errno| SystemError::new("unshare", path, errno))
        .and_then(|()| netlink::loopback_up().map(drop))
        .and_then(|()| sysctl::write_known(sysctls, &Netns::new(Some(path.to_owned()))))
        .and_then(|()| {
            mount(Some("/proc/thread-self/ns/net"), path, None::<&str>, MsFlags::MS_BIND, None::<&str>)
                .map_err(|errno| SystemError::new("mount", path, errno))
        });
    if made.is_err() {
        let _ = fs::remove_file(path);
    }
    made
}

fn is_leftover(path: &str) -> bool {
    inode(path).is_none() && fs::symlink_metadata(path).is_ok_and(|found| found.is_file() && found.len() == 0)
}

/// Unmounts and deletes the file. A process or a TAP's descriptor may keep the namespace alive for longer.
#[napi(catch_unwind)]
pub fn delete_namespace(env: &Env, path: String) -> napi::Result<Object<'_>> {
    on_thread(env, move || delete(&path))
}

fn delete(path: &str) -> SystemResult<()> {
    // There may be several mounts: from two daemons at the same time, or from `ip netns`.
    while inode(path).is_some() {
        match umount2(path, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW) {
            Ok(()) => {}
            Err(Errno::ENOENT) => return Ok(()),
            Err(errno) => return Err(SystemError::new("umount", path, errno)),
        }
    }
    if !Path::new(path).exists() && fs::symlink_metadata(path).is_err() {
        return Ok(());
    }
    if !is_leftover(path) {
        return Err(SystemError::new("unlink", format!("{path}, which is not a network namespace"), Errno::EINVAL));
    }
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(SystemError::io("unlink", path, &error)),
        _ => Ok(()),
    }
}

/// The inode of the network namespace at `path`, which identifies it. None if there is no such namespace.
#[napi(catch_unwind)]
pub fn namespace_inode(path: String) -> Option<f64> {
    inode(&path).map(|number| number as f64)
}

fn inode(path: &str) -> Option<u64> {
    // The path may name a FIFO, on which a normal open would block.
    let file = match OpenOptions::new().read(true).custom_flags(libc::O_NONBLOCK).open(path) {
        Ok(file) => file,
        Err(error) if matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE)) => {
            return inode_without_descriptor(path);
        }
        Err(_) => return None,
    };
    // SAFETY: the ioctl takes no argument and the descriptor is open; other kinds of file answer ENOTTY.
    let kind = unsafe { libc::ioctl(file.as_raw_fd(), NS_GET_NSTYPE) };
    if check(kind, "NS_GET_NSTYPE", path).ok()? != libc::CLONE_NEWNET {
        return None;
    }
    file.metadata().ok().map(|found| found.ino())
}

/// Can't tell the kinds of namespaces apart. That is the lesser harm, because containers are removed when their namespaces seem gone.
fn inode_without_descriptor(path: &str) -> Option<u64> {
    if statfs(path).ok()?.filesystem_type() != NSFS_MAGIC {
        return None;
    }
    fs::metadata(path).ok().map(|found| found.ino())
}
