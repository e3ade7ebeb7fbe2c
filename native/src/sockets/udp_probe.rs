// Finds out on which UDP ports two hosts can reach each other, although other sockets already have these ports. Both hosts do this at the
// same time: each sends a word to the other's ports again and again, because datagrams get lost, and listens for the same word on its own
// ports.
//
// A raw socket gets a copy of each datagram that the host's firewall lets in, whichever socket has the port.

use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::time::{Duration, Instant};

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::address::Peer;
use super::{bind, open_ip, path_mtu, set_option};
use crate::node::error::{SystemError, SystemResult, check};
use crate::node::promise::on_thread;

const AGAIN: Duration = Duration::from_millis(50);
const HEADER_BYTES: usize = 8;
/// Where an IPv6 socket has the checksum, which the kernel computes.
const CHECKSUM_OFFSET: libc::c_int = 6;
/// An empty VXLAN header before an empty Ethernet header. Any program on a VXLAN port drops that, and an ESP port drops anything that
/// starts with zeros.
const NOTHING_BYTES: usize = 8 + 14;
const RECEIVED_BYTES_MAX: usize = 256;

#[napi(object, use_nullable = true)]
pub struct UdpProbeOptions {
    /// This host's address.
    pub from: String,
    /// The other host's address.
    pub to: String,
    pub word: String,
    /// The other host's ports, and the source port for each.
    pub ports: Vec<u32>,
    pub source_ports: Vec<u32>,
    /// The ports on this host where the word is expected.
    pub own_ports: Vec<u32>,
    /// How long to keep sending the word even after everything has arrived, because the other host may still need it.
    pub least_ms: u32,
    pub most_ms: u32,
}

/// Resolves with those of `own_ports` where the word has arrived. Rejects with EPERM if the process isn't allowed to open raw sockets.
#[napi(catch_unwind)]
pub fn probe_udp_ports(env: &Env, options: UdpProbeOptions) -> napi::Result<Object<'_>> {
    on_thread(env, move || UdpProbe::open(&options)?.run(&options))
}

struct UdpProbe {
    socket: OwnedFd,
    is_ipv4: bool,
    datagrams: Vec<Vec<u8>>,
    said: Vec<u8>,
    object: String,
}

impl UdpProbe {
    fn open(options: &UdpProbeOptions) -> SystemResult<Self> {
        let object = format!("{} UDP", options.to);
        let refuse = |call| SystemError::new(call, &object, Errno::EINVAL);
        let from: IpAddr = options.from.parse().map_err(|_| refuse("bind"))?;
        let to: IpAddr = options.to.parse().map_err(|_| refuse("connect"))?;
        let is_ipv4 = to.is_ipv4();
        let socket = open_ip(to, libc::SOCK_RAW, libc::IPPROTO_UDP, &object)?;
        let fd = socket.as_raw_fd();
        if !is_ipv4 {
            set_option(fd, libc::IPPROTO_IPV6, libc::IPV6_CHECKSUM, &CHECKSUM_OFFSET, "IPV6_CHECKSUM", &object)?;
        }
        // A padded word must be lost where the engine's packets are, and these aren't fragmented.
        path_mtu::ignore(fd, &object)?;
        bind(fd, SocketAddr::new(from, 0), &object)?;
        let (name, length) = Peer::of(SocketAddr::new(to, 0));
        // SAFETY: the kernel reads `length` bytes from `name`, which has at least as many.
        check(unsafe { libc::connect(fd, (&raw const name).cast(), length) }, "connect", &object)?;
        let said = [&[0; NOTHING_BYTES], options.word.as_bytes()].concat();
        let pairs = options.source_ports.iter().zip(&options.ports);
        let datagrams = pairs.map(|(&source, &port)| datagram(source as u16, port as u16, &said)).collect();
        Ok(Self { socket, is_ipv4, datagrams, said, object })
    }

    fn run(&self, options: &UdpProbeOptions) -> SystemResult<Vec<u32>> {
        let start = Instant::now();
        let least = start + Duration::from_millis(options.least_ms.into());
        let end = start + Duration::from_millis(options.most_ms.into());
        let mut next = start;
        let mut heard: Vec<u32> = Vec::new();
        loop {
            let now = Instant::now();
            if now >= end || (now >= least && heard.len() == options.own_ports.len()) {
                return Ok(heard);
            }
            if now >= next {
                for datagram in &self.datagrams {
                    // SAFETY: the kernel reads the datagram, whose length is given. If it can't be sent, it is lost, as others may be.
                    unsafe { libc::send(self.socket.as_raw_fd(), datagram.as_ptr().cast(), datagram.len(), 0) };
                }
                next = now + AGAIN;
            }
            self.wait(next.min(end).saturating_duration_since(now))?;
            while let Some(port) = self.receive() {
                if options.own_ports.contains(&port) && !heard.contains(&port) {
                    heard.push(port);
                }
            }
        }
    }

    fn wait(&self, time: Duration) -> SystemResult<()> {
        let mut events = [PollFd::new(self.socket.as_fd(), PollFlags::POLLIN)];
        let ms = PollTimeout::try_from(time.as_millis() + 1).unwrap_or(PollTimeout::ZERO);
        match poll(&mut events, ms) {
            Ok(_) | Err(Errno::EINTR) => Ok(()),
            Err(errno) => Err(SystemError::new("poll", &self.object, errno)),
        }
    }

    /// The next port where the word has arrived. None: nothing at the moment.
    fn receive(&self) -> Option<u32> {
        let mut buffer = [0u8; RECEIVED_BYTES_MAX];
        loop {
            // SAFETY: the kernel writes at most the buffer's length.
            let got = unsafe { libc::recv(self.socket.as_raw_fd(), buffer.as_mut_ptr().cast(), buffer.len(), 0) };
            let received = buffer.get(..usize::try_from(got).ok()?)?;
            // Only IPv4 sockets deliver the IP header.
            let start = if self.is_ipv4 { usize::from(received.first().copied().unwrap_or(0) & 15) * 4 } else { 0 };
            let Some(datagram) = received.get(start..) else { continue };
            // Several datagrams may have been merged into one, which starts like the first.
            if datagram.get(HEADER_BYTES..).is_some_and(|data| data.starts_with(&self.said)) {
                return Some(u16::from_be_bytes([datagram[2], datagram[3]]).into());
            }
        }
    }
}

/// With IPv4, a checksum of zero means that there is none (RFC 768).
fn datagram(source: u16, port: u16, data: &[u8]) -> Vec<u8> {
    let length = (HEADER_BYTES + data.len()) as u16;
    [&source.to_be_bytes()[..], &port.to_be_bytes(), &length.to_be_bytes(), &[0, 0], data].concat()
}
