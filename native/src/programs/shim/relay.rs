// Copies the program's output to the log, until the program has ended and no output is left. Other processes, which the program left in the
// background, may keep its output open for longer. The shim does not wait for them.

use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::log::Log;

const CHUNK_BYTES: usize = 64 * 1024;

pub fn run(output: &OwnedFd, log: &mut Log, pid: u32) {
    // SAFETY: no pointers. The PID of a child is not reused before its parent has waited for it.
    let raw = unsafe { libc::syscall(libc::SYS_pidfd_open, pid as libc::pid_t, 0) } as libc::c_int;
    // SAFETY: it was opened just now and nothing else has it.
    let process = (raw >= 0).then(|| unsafe { OwnedFd::from_raw_fd(raw) });
    let mut open = true;
    let mut ended = process.is_none();
    let mut chunk = vec![0; CHUNK_BYTES];
    while open || !ended {
        // After the program has ended, only output that is already available is read.
        let timeout = if ended && process.is_some() { PollTimeout::ZERO } else { PollTimeout::NONE };
        let mut waited = Vec::with_capacity(2);
        if open {
            waited.push(PollFd::new(output.as_fd(), PollFlags::POLLIN));
        }
        if let (Some(fd), false) = (&process, ended) {
            waited.push(PollFd::new(fd.as_fd(), PollFlags::POLLIN));
        }
        match poll(&mut waited, timeout) {
            Ok(0) => return,
            Ok(_) => {}
            Err(Errno::EINTR) => continue,
            Err(_) => return,
        }
        let readable = |at: usize| waited.get(at).is_some_and(|fd| fd.any().unwrap_or(false));
        let (has_output, has_ended) = (open && readable(0), !ended && readable(usize::from(open)));
        if has_output {
            // SAFETY: the kernel writes at most as many bytes as the buffer has.
            let count = unsafe { libc::read(output.as_raw_fd(), chunk.as_mut_ptr().cast(), chunk.len()) };
            match usize::try_from(count) {
                Ok(0) => open = false,
                Ok(count) => log.write(&chunk[..count]),
                Err(_) if matches!(Errno::last(), Errno::EINTR | Errno::EAGAIN) => {}
                // EIO: no process has the terminal open.
                Err(_) => open = false,
            }
        } else if has_ended {
            ended = true;
        }
    }
}
