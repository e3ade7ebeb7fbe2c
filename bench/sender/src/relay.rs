//! A tunnel that does as little as one in user space can: it copies frames between a TAP and a UDP socket. Each datagram has the room of a
//! VXLAN header and the inner ones, and nothing in it is looked at. So it shows what the system calls and copies cost by themselves.

use std::fs::File;
use std::io::{Error, Result};
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::{AsRawFd, RawFd};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::{namespace, tap, until};

/// The virtio-net header of a TAP.
const VNET: usize = 10;
/// VXLAN, and the inner Ethernet, IPv4 and TCP headers.
const HEADERS: usize = 8 + 14 + 20 + 32;
/// With the outer IPv4 and UDP headers this makes a packet of 1500 bytes.
const DATAGRAM: usize = 1472;
const PAYLOAD: usize = DATAGRAM - HEADERS;
/// The maximum that the kernel accepts in one message.
const DATAGRAMS_MAX: usize = 44;
const SPIN: Duration = Duration::from_micros(100);
const SLEEP_MS: i32 = 50;

fn check<T: PartialOrd + From<i8>>(result: T) -> Result<T> {
    if result < T::from(0) {
        Err(Error::last_os_error())
    } else {
        Ok(result)
    }
}

/// Creates a TAP in another namespace for frames of up to 64 KB in both directions.
fn open_tap(netns: &str, interface: &str) -> Result<File> {
    let tap = namespace::within(netns, || tap::open(interface, libc::IFF_VNET_HDR))?;
    let offloads = libc::c_ulong::from(libc::TUN_F_CSUM | libc::TUN_F_TSO4 | libc::TUN_F_TSO6);
    // SAFETY: this request takes an integer.
    check(unsafe { libc::ioctl(tap.as_raw_fd(), libc::TUNSETOFFLOAD, offloads) })?;
    Ok(tap)
}

fn set(socket: &UdpSocket, level: i32, option: i32, value: i32) -> Result<()> {
    let length = size_of::<i32>() as libc::socklen_t;
    // SAFETY: `value` is an int of `length` bytes.
    check(unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            level,
            option,
            (&raw const value).cast(),
            length,
        )
    })
    .map(|_| ())
}

struct Relay {
    tap: RawFd,
    socket: RawFd,
    frame: Box<[u8]>,
    headers: Box<[[u8; HEADERS]]>,
    iovecs: Vec<libc::iovec>,
}

impl Relay {
    fn push(&mut self, bytes: *mut u8, length: usize) {
        self.iovecs.push(libc::iovec {
            iov_base: bytes.cast(),
            iov_len: length,
        });
    }

    /// Sends the next frame of the TAP. Reports whether there was one.
    fn send(&mut self) -> bool {
        // SAFETY: the buffer has this length.
        let read =
            unsafe { libc::read(self.tap, self.frame.as_mut_ptr().cast(), self.frame.len()) };
        let Ok(length @ 1..) = usize::try_from(read) else {
            return false;
        };
        self.headers[0][..4].copy_from_slice(&(length as u32).to_ne_bytes());
        self.iovecs.clear();
        for (index, at) in (0..length).step_by(PAYLOAD).enumerate().take(DATAGRAMS_MAX) {
            let header = self.headers[index].as_mut_ptr();
            self.push(header, HEADERS);
            // SAFETY: `at` is within the buffer.
            let payload = unsafe { self.frame.as_mut_ptr().add(at) };
            self.push(payload, PAYLOAD.min(length - at));
        }
        let mut control = [0_u64; 3];
        // SAFETY: msghdr is plain data; iovecs and control outlive the call, and a u16's message fits into 24 bytes.
        unsafe {
            let mut message: libc::msghdr = std::mem::zeroed();
            message.msg_iov = self.iovecs.as_mut_ptr();
            message.msg_iovlen = self.iovecs.len();
            if self.iovecs.len() > 2 {
                message.msg_control = control.as_mut_ptr().cast();
                message.msg_controllen = libc::CMSG_SPACE(2) as usize;
                let segment = libc::CMSG_FIRSTHDR(&raw const message);
                (*segment).cmsg_level = libc::SOL_UDP;
                (*segment).cmsg_type = libc::UDP_SEGMENT;
                (*segment).cmsg_len = libc::CMSG_LEN(2) as usize;
                libc::CMSG_DATA(segment)
                    .cast::<u16>()
                    .write_unaligned(DATAGRAM as u16);
            }
            // Anything that doesn't fit is lost, as on a wire.
            libc::sendmsg(self.socket, &raw const message, 0);
        }
        true
    }

    /// Writes the frames of the next train to the TAP. Reports whether there was one.
    fn receive(&mut self) -> bool {
        // SAFETY: the buffer has this length.
        let read = unsafe {
            libc::recv(
                self.socket,
                self.frame.as_mut_ptr().cast(),
                self.frame.len(),
                0,
            )
        };
        let Ok(received @ 1..) = usize::try_from(read) else {
            return false;
        };
        let mut at = 0;
        while at + HEADERS < received {
            let Ok(length) = self.frame[at..at + 4].try_into().map(u32::from_ne_bytes) else {
                break;
            };
            self.iovecs.clear();
            let mut rest = length as usize;
            while rest > 0 && at + HEADERS < received {
                let bytes = rest.min(PAYLOAD).min(received - at - HEADERS);
                // SAFETY: the piece is within what was received.
                let payload = unsafe { self.frame.as_mut_ptr().add(at + HEADERS) };
                self.push(payload, bytes);
                rest -= bytes;
                at += HEADERS + bytes;
            }
            // SAFETY: the iovecs point into the buffer. The kernel refuses anything that isn't a frame.
            unsafe { libc::writev(self.tap, self.iovecs.as_ptr(), self.iovecs.len() as i32) };
        }
        true
    }
}

/// Relays until stdin ends.
pub fn run(
    namespace: &str,
    interface: &str,
    local: SocketAddr,
    remote: SocketAddr,
) -> Result<String> {
    let ended = until::stdin_ends();
    let tap = open_tap(namespace, interface)?;
    let socket = UdpSocket::bind(local)?;
    socket.connect(remote)?;
    socket.set_nonblocking(true)?;
    set(&socket, libc::SOL_UDP, libc::UDP_GRO, 1)?;
    for option in [libc::SO_RCVBUFFORCE, libc::SO_SNDBUFFORCE] {
        set(&socket, libc::SOL_SOCKET, option, 16 << 20)?;
    }
    let mut relay = Relay {
        tap: tap.as_raw_fd(),
        socket: socket.as_raw_fd(),
        frame: vec![0; VNET + (1 << 16)].into_boxed_slice(),
        headers: vec![[0; HEADERS]; DATAGRAMS_MAX].into_boxed_slice(),
        iovecs: Vec::new(),
    };
    until::say_ready()?;
    let mut last = Instant::now();
    while !ended.load(Ordering::Relaxed) {
        let (sent, received) = (relay.send(), relay.receive());
        if sent || received {
            last = Instant::now();
        } else if last.elapsed() < SPIN {
            std::thread::yield_now();
        } else {
            let watch = |fd| libc::pollfd {
                fd,
                events: libc::POLLIN,
                revents: 0,
            };
            let mut both = [watch(relay.tap), watch(relay.socket)];
            // SAFETY: two pollfds that outlive the call.
            unsafe { libc::poll(both.as_mut_ptr(), 2, SLEEP_MS) };
            last = Instant::now();
        }
    }
    Ok("{}".to_owned())
}
