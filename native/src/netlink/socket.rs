// A blocking rtnetlink socket, in the namespace of the thread that opened it. Each request waits for its acknowledgement. An interface
// needs some ten requests of a few microseconds each.

use std::mem::{size_of, zeroed};
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};
use std::thread;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, poll};

use super::wire::{Request, messages, u32_at};
use crate::node::error::{SystemError, SystemResult};
use crate::sockets::{self, bind_name, set_option};

/// The kernel puts at most 32 KiB into a datagram of a dump.
const RECEIVE_BYTES: usize = 64 * 1024;
/// For threads that wait for notifications.
const STACK_BYTES: usize = 64 * 1024;
/// If the tables change during a dump, it is repeated, but no more often than this.
const DUMP_ATTEMPTS: usize = 4;
/// linux/netlink.h
const NETLINK_GET_STRICT_CHK: libc::c_int = 12;

pub struct Netlink {
    fd: OwnedFd,
    sequence: u32,
    buffer: Vec<u8>,
}

/// One object of a dump.
pub struct Entry {
    pub kind: u16,
    pub body: Vec<u8>,
}

impl Netlink {
    pub fn open() -> SystemResult<Self> {
        Self::open_for(libc::NETLINK_ROUTE, "NETLINK_ROUTE")
    }

    pub fn open_netfilter() -> SystemResult<Self> {
        Self::open_for(libc::NETLINK_NETFILTER, "NETLINK_NETFILTER")
    }

    pub fn open_ipsec() -> SystemResult<Self> {
        Self::open_for(libc::NETLINK_XFRM, "NETLINK_XFRM")
    }

    pub fn open_diagnostics() -> SystemResult<Self> {
        Self::open_for(libc::NETLINK_SOCK_DIAG, "NETLINK_SOCK_DIAG")
    }

    pub fn open_generic() -> SystemResult<Self> {
        Self::open_for(libc::NETLINK_GENERIC, "NETLINK_GENERIC")
    }

    fn open_for(protocol: libc::c_int, name: &str) -> SystemResult<Self> {
        let fd = sockets::open(libc::AF_NETLINK, libc::SOCK_RAW, protocol, name)?;
        Ok(Self { fd, sequence: 0, buffer: vec![0; RECEIVE_BYTES] })
    }

    /// Makes the kernel filter dumps by the fields of the request. Kernels before Linux 4.20 return all objects.
    pub fn filter_dumps(&self) {
        let _ =
            set_option(self.as_raw_fd(), libc::SOL_NETLINK, NETLINK_GET_STRICT_CHK, &1, "NETLINK_GET_STRICT_CHK", "");
    }

    /// Subscribes to multicast groups. Binds first, because the kernel sends nothing to a socket without an address.
    pub fn join(&self, groups: &[libc::c_int], object: &str) -> SystemResult<()> {
        bind_name(self.as_raw_fd(), &any(), size_of::<libc::sockaddr_nl>() as libc::socklen_t, object)?;
        let call = "NETLINK_ADD_MEMBERSHIP";
        groups.iter().try_for_each(|group| {
            set_option(self.as_raw_fd(), libc::SOL_NETLINK, libc::NETLINK_ADD_MEMBERSHIP, group, call, object)
        })
    }

    /// Sends a request and waits for its acknowledgement. Errors name `call` and `object`.
    pub fn change(&mut self, request: Request, call: &'static str, object: &str) -> SystemResult<()> {
        let sequence = self.send(request, call, object)?;
        loop {
            let length = self.receive(call, object)?;
            for message in messages(&self.buffer[..length]) {
                if message.sequence == sequence && i32::from(message.kind) == libc::NLMSG_ERROR {
                    return acknowledged(message.body, call, object);
                }
            }
        }
    }

    pub fn ask(&mut self, request: Request, call: &'static str, object: &str) -> SystemResult<Entry> {
        let sequence = self.send(request, call, object)?;
        loop {
            let length = self.receive(call, object)?;
            let Some(message) = messages(&self.buffer[..length]).find(|message| message.sequence == sequence) else {
                continue;
            };
            if i32::from(message.kind) == libc::NLMSG_ERROR {
                acknowledged(message.body, call, object)?;
                return Err(SystemError::new(call, object, Errno::EBADMSG));
            }
            return Ok(Entry { kind: message.kind, body: message.body.to_vec() });
        }
    }

    /// Sends requests in one datagram, which netfilter treats as one transaction. Waits for the acknowledgements of requests that ask for
    /// one. Returns the first error.
    pub fn transact(&mut self, requests: Vec<Request>, call: &'static str, object: &str) -> SystemResult<()> {
        let mut awaited = requests.iter().filter(|request| request.is_acknowledged()).count();
        let mut bytes = Vec::new();
        for request in requests {
            self.sequence += 1;
            bytes.extend(request.finish(self.sequence));
        }
        self.send_bytes(&bytes, call, object)?;
        while awaited > 0 {
            let length = self.receive(call, object)?;
            for message in messages(&self.buffer[..length]) {
                if i32::from(message.kind) == libc::NLMSG_ERROR {
                    acknowledged(message.body, call, object)?;
                    awaited = awaited.saturating_sub(1);
                }
            }
        }
        Ok(())
    }

    /// Returns all objects of a kind.
    pub fn dump(
        &mut self,
        request: impl Fn() -> Request,
        call: &'static str,
        object: &str,
    ) -> SystemResult<Vec<Entry>> {
        let mut entries = Vec::new();
        for _ in 0..DUMP_ATTEMPTS {
            let consistent;
            (entries, consistent) = self.dump_once(request(), call, object)?;
            if consistent {
                break;
            }
        }
        Ok(entries)
    }

    fn dump_once(&mut self, request: Request, call: &'static str, object: &str) -> SystemResult<(Vec<Entry>, bool)> {
        let sequence = self.send(request, call, object)?;
        let mut entries = Vec::new();
        let mut consistent = true;
        loop {
            let length = self.receive(call, object)?;
            for message in messages(&self.buffer[..length]).filter(|message| message.sequence == sequence) {
                consistent &= i32::from(message.flags) & libc::NLM_F_DUMP_INTR == 0;
                match i32::from(message.kind) {
                    libc::NLMSG_DONE => return whole(message.body, call, object).map(|()| (entries, consistent)),
                    libc::NLMSG_ERROR => {
                        return acknowledged(message.body, call, object).map(|()| (entries, consistent));
                    }
                    _ => entries.push(Entry { kind: message.kind, body: message.body.to_vec() }),
                }
            }
        }
    }

    /// Waits until notifications have arrived or the time is over, and discards them.
    pub fn await_any(&mut self, timeout_ms: u16) {
        let _ = poll(&mut [PollFd::new(self.fd.as_fd(), PollFlags::POLLIN)], timeout_ms);
        let (fd, buffer) = (self.fd.as_raw_fd(), &mut self.buffer);
        // SAFETY: the kernel writes at most the buffer's length.
        while unsafe { libc::recv(fd, buffer.as_mut_ptr().cast(), buffer.len(), libc::MSG_DONTWAIT) } > 0 {}
    }

    /// Calls `hear` with each datagram of notifications, and with None after some were lost. A thread with this name waits for them until
    /// the process ends. It doesn't keep an event loop alive.
    pub fn follow(
        mut self,
        thread_name: &str,
        object: &'static str,
        mut hear: impl FnMut(Option<&[u8]>) + Send + 'static,
    ) -> SystemResult<()> {
        let follow = move || {
            loop {
                match self.receive("recv", object) {
                    Ok(length) => hear(Some(&self.buffer[..length])),
                    Err(error) if matches!(error.errno, Errno::ENOBUFS | Errno::EMSGSIZE) => hear(None),
                    Err(_) => return,
                }
            }
        };
        thread::Builder::new()
            .name(thread_name.to_owned())
            .stack_size(STACK_BYTES)
            .spawn(follow)
            .map(drop)
            .map_err(|error| SystemError::io("pthread_create", "", &error))
    }

    fn send(&mut self, request: Request, call: &'static str, object: &str) -> SystemResult<u32> {
        self.sequence += 1;
        self.send_bytes(&request.finish(self.sequence), call, object)?;
        Ok(self.sequence)
    }

    fn send_bytes(&self, bytes: &[u8], call: &'static str, object: &str) -> SystemResult<()> {
        let kernel = any();
        // SAFETY: pointers and lengths are those of `bytes` and `kernel`, which outlive the call.
        let sent = unsafe {
            libc::sendto(
                self.fd.as_raw_fd(),
                bytes.as_ptr().cast(),
                bytes.len(),
                0,
                (&raw const kernel).cast(),
                size_of::<libc::sockaddr_nl>() as libc::socklen_t,
            )
        };
        if sent == -1 { Err(SystemError::last(call, object)) } else { Ok(()) }
    }

    /// Waits for a datagram, and returns its length.
    fn receive(&mut self, call: &'static str, object: &str) -> SystemResult<usize> {
        loop {
            // SAFETY: the kernel writes at most `len` bytes into the buffer; MSG_TRUNC only changes the return value.
            let received = unsafe {
                libc::recv(self.fd.as_raw_fd(), self.buffer.as_mut_ptr().cast(), self.buffer.len(), libc::MSG_TRUNC)
            };
            match usize::try_from(received) {
                Ok(length) if length <= self.buffer.len() => return Ok(length),
                // The datagram was truncated, and the rest is lost.
                Ok(_) => return Err(SystemError::new(call, object, Errno::EMSGSIZE)),
                Err(_) if Errno::last() == Errno::EINTR => {}
                Err(_) => return Err(SystemError::last(call, object)),
            }
        }
    }
}

/// As a destination, this is the kernel. As the socket's own address, it lets the kernel choose one.
fn any() -> libc::sockaddr_nl {
    // SAFETY: sockaddr_nl is integers only.
    let mut address: libc::sockaddr_nl = unsafe { zeroed() };
    address.nl_family = libc::AF_NETLINK as libc::sa_family_t;
    address
}

impl From<Netlink> for OwnedFd {
    fn from(netlink: Netlink) -> Self {
        netlink.fd
    }
}

impl AsRawFd for Netlink {
    fn as_raw_fd(&self) -> RawFd {
        self.fd.as_raw_fd()
    }
}

/// Reads NLMSG_DONE of a dump: a negated errno if the dump ended early, else 0 or nothing.
fn whole(body: &[u8], call: &'static str, object: &str) -> SystemResult<()> {
    if body.is_empty() { Ok(()) } else { acknowledged(body, call, object) }
}

/// Reads NLMSG_ERROR: a negated errno, or 0 for success.
fn acknowledged(body: &[u8], call: &'static str, object: &str) -> SystemResult<()> {
    match u32_at(body, 0).map(|code| code as i32) {
        Some(0) => Ok(()),
        Some(code) => Err(SystemError::new(call, object, Errno::from_raw(-code))),
        None => Err(SystemError::new(call, object, Errno::EBADMSG)),
    }
}
