// What programs in a sandbox may do on the host: as which user they run, and whether they could get around what limits the sandbox's network.
//
// A program without capabilities can't enter another network namespace, and can't unmount what hides the sockets of the host's services. These would
// start programs outside of the sandbox for it.

use std::io;
use std::os::unix::fs::FileTypeExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};

use crate::fault::{SystemError, SystemResult};

const RUN: &str = "/run";
/// linux/capability.h; libc lacks these.
const CAPABILITY_VERSION_3: u32 = 0x2008_0522;
/// linux/socket.h; libc lacks it for musl.
const AF_VSOCK: u32 = 40;

#[derive(Clone, Copy, Default)]
pub struct Privileges {
    /// User and group. None: the caller's, with all its groups.
    pub user: Option<(u32, u32)>,
    /// Whether the program has no capabilities, and can never gain any.
    pub confined: bool,
}

impl Privileges {
    /// Makes the child drop its privileges just before it executes the program.
    pub fn give(self, command: &mut Command) {
        if self.user.is_none() && !self.confined {
            return;
        }
        // SAFETY: between fork and exec, this only makes system calls, and none of them allocates.
        unsafe {
            command.pre_exec(move || self.take());
        }
    }

    fn take(self) -> io::Result<()> {
        if let Some((uid, gid)) = self.user {
            // SAFETY: the kernel reads one group. The order keeps each call permitted.
            let results =
                unsafe { [libc::setgroups(1, &gid), libc::setresgid(gid, gid, gid), libc::setresuid(uid, uid, uid)] };
            if results.contains(&-1) {
                return Err(io::Error::last_os_error());
            }
        }
        if self.confined {
            give_up_capabilities()?;
        }
        Ok(())
    }
}

/// From then on, root's programs and those whose files have capabilities don't get any either (prctl(2), PR_SET_NO_NEW_PRIVS).
pub fn give_up_capabilities() -> io::Result<()> {
    let header = [CAPABILITY_VERSION_3, 0];
    let none = [0u32; 6];
    // SAFETY: the kernel reads both arrays, which have the lengths of version 3; the other calls have no pointers.
    let results = unsafe {
        [
            libc::syscall(libc::SYS_capset, header.as_ptr(), none.as_ptr()),
            libc::c_long::from(libc::prctl(libc::PR_CAP_AMBIENT, libc::PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0)),
            libc::c_long::from(libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)),
        ]
    };
    if results.contains(&-1) {
        return Err(io::Error::last_os_error());
    }
    refuse_vsock();
    Ok(())
}

#[cfg(target_arch = "x86_64")]
const AUDIT_ARCH: u32 = 0xc000_003e;
#[cfg(target_arch = "aarch64")]
const AUDIT_ARCH: u32 = 0xc000_00b7;

const fn step(code: u32, k: u32, jump_if: u8, jump_else: u8) -> libc::sock_filter {
    libc::sock_filter { code: code as u16, jt: jump_if, jf: jump_else, k }
}

const LOAD: u32 = libc::BPF_LD | libc::BPF_W | libc::BPF_ABS;
const IS: u32 = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;
const RETURN: u32 = libc::BPF_RET | libc::BPF_K;

/// Reads struct seccomp_data: the call's number, its architecture at 4, and its first argument at 16.
static NO_VSOCK: [libc::sock_filter; 8] = [
    step(LOAD, 4, 0, 0),
    step(IS, AUDIT_ARCH, 0, 5),
    step(LOAD, 0, 0, 0),
    step(IS, libc::SYS_socket as u32, 0, 3),
    step(LOAD, 16, 0, 0),
    step(IS, AF_VSOCK, 0, 1),
    step(RETURN, libc::SECCOMP_RET_ERRNO | libc::EAFNOSUPPORT as u32, 0, 0),
    step(RETURN, libc::SECCOMP_RET_ALLOW, 0, 0),
];

/// Sockets of this family connect a virtual machine to its host. The kernel has a single table of them for all network namespaces
/// (af_vsock.c). Container engines refuse them too. A filter can't see calls of 32-bit programs and io_uring, so those remain possible.
fn refuse_vsock() {
    let program = libc::sock_fprog { len: NO_VSOCK.len() as u16, filter: NO_VSOCK.as_ptr().cast_mut() };
    // Without this flag, kernels before 5.16 slow the program down on some processors. Kernels without filters refuse it, and the program
    // runs anyway.
    let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    // SAFETY: the kernel copies the program, whose length is that of the array, and doesn't write to it.
    unsafe { libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &raw const program) };
}

/// Hides the sockets of the host's services: everything in /run, and these sockets along with Weft's others next to them. The calling
/// thread has its own mount namespace.
pub fn hide_sockets(paths: &[String]) -> SystemResult<()> {
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    let failed = |path: &str, errno| SystemError::new("mount", path, errno);
    match mount(Some("weft"), RUN, Some("tmpfs"), flags, Some("mode=755,size=1m")) {
        Ok(()) | Err(Errno::ENOENT) => {}
        Err(errno) => return Err(failed(RUN, errno)),
    }
    for path in paths.iter().map(Path::new) {
        // If Weft doesn't have its own folder, unrelated files may be next to it.
        let machines = std::fs::read_dir(path.with_file_name("vm")).into_iter().flatten().flatten();
        let beside = [path.to_owned(), path.with_file_name("cni.sock")].into_iter();
        for socket in beside.chain(machines.map(|entry| entry.path())).filter(|socket| is_socket(socket)) {
            mount(Some("/dev/null"), &socket, None::<&str>, MsFlags::MS_BIND, None::<&str>)
                .map_err(|errno| failed(&socket.to_string_lossy(), errno))?;
        }
    }
    Ok(())
}

fn is_socket(path: &Path) -> bool {
    std::fs::metadata(path).is_ok_and(|found| found.file_type().is_socket())
}
