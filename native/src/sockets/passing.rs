// Messages with file descriptors between two processes (unix(7), SCM_RIGHTS). weft-shim includes this file too.

use std::io;
use std::mem::{size_of, size_of_val, zeroed};
use std::os::fd::{FromRawFd, OwnedFd, RawFd};

const DESCRIPTORS_MAX: usize = 4;
const CONTROL_BYTES: usize = size_of::<libc::cmsghdr>() + DESCRIPTORS_MAX * size_of::<RawFd>();

#[repr(C, align(8))]
struct Control([u8; CONTROL_BYTES]);

/// Two connected sockets that keep the boundaries of messages. They block, and are close-on-exec.
pub fn pair() -> io::Result<(OwnedFd, OwnedFd)> {
    let mut fds = [0; 2];
    // SAFETY: the kernel writes two descriptors.
    if unsafe { libc::socketpair(libc::AF_UNIX, libc::SOCK_SEQPACKET | libc::SOCK_CLOEXEC, 0, fds.as_mut_ptr()) } < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the kernel has just created them, and nothing else uses them.
    Ok(unsafe { (OwnedFd::from_raw_fd(fds[0]), OwnedFd::from_raw_fd(fds[1])) })
}

/// The receiver gets duplicates of `fds`.
pub fn send(channel: RawFd, bytes: &[u8], fds: &[RawFd]) -> io::Result<()> {
    if fds.len() > DESCRIPTORS_MAX {
        return Err(io::Error::from_raw_os_error(libc::EINVAL));
    }
    let mut control = Control([0; CONTROL_BYTES]);
    let mut part = libc::iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
    let length = size_of_val(fds) as libc::c_uint;
    // SAFETY: all zero is a valid message. The control buffer has room for the descriptors, and everything that the message points to
    // outlives the call, which only reads it.
    retried(|| unsafe {
        let mut message: libc::msghdr = zeroed();
        message.msg_iov = &raw mut part;
        message.msg_iovlen = 1;
        if !fds.is_empty() {
            message.msg_control = control.0.as_mut_ptr().cast();
            message.msg_controllen = libc::CMSG_SPACE(length) as usize;
            let first = libc::CMSG_FIRSTHDR(&message);
            (*first).cmsg_level = libc::SOL_SOCKET;
            (*first).cmsg_type = libc::SCM_RIGHTS;
            (*first).cmsg_len = libc::CMSG_LEN(length) as usize;
            libc::CMSG_DATA(first).copy_from_nonoverlapping(fds.as_ptr().cast(), length as usize);
        }
        libc::sendmsg(channel, &raw const message, libc::MSG_NOSIGNAL)
    })
    .map(|_| ())
}

/// Returns the length of the message, which is 0 if the other side has closed, and its descriptors. `flags` are those of recvmsg(2).
pub fn receive(channel: RawFd, bytes: &mut [u8], flags: libc::c_int) -> io::Result<(usize, Vec<OwnedFd>)> {
    let mut control = Control([0; CONTROL_BYTES]);
    let mut part = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
    // SAFETY: integers and pointers; all zero is valid.
    let mut message: libc::msghdr = unsafe { zeroed() };
    message.msg_iov = &raw mut part;
    message.msg_iovlen = 1;
    message.msg_control = control.0.as_mut_ptr().cast();
    message.msg_controllen = size_of::<Control>();
    // SAFETY: everything that the message points to outlives the call, with the lengths it gives.
    let length = retried(|| unsafe { libc::recvmsg(channel, &raw mut message, flags | libc::MSG_CMSG_CLOEXEC) })?;
    // SAFETY: the kernel has filled the control buffer, and the header says how many descriptors follow it. They are new, and nothing else
    // has them.
    let fds = unsafe {
        let first = libc::CMSG_FIRSTHDR(&message);
        if first.is_null() || (*first).cmsg_level != libc::SOL_SOCKET || (*first).cmsg_type != libc::SCM_RIGHTS {
            return Ok((length, Vec::new()));
        }
        let count = ((*first).cmsg_len - libc::CMSG_LEN(0) as usize) / size_of::<RawFd>();
        let data = libc::CMSG_DATA(first).cast::<RawFd>();
        (0..count).map(|index| OwnedFd::from_raw_fd(data.add(index).read_unaligned())).collect()
    };
    Ok((length, fds))
}

/// A call on a socket with a timeout is interrupted when the process is stopped and continued.
fn retried(mut call: impl FnMut() -> isize) -> io::Result<usize> {
    loop {
        match usize::try_from(call()).map_err(|_| io::Error::last_os_error()) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            outcome => return outcome,
        }
    }
}
