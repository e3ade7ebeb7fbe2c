// Sends the segments of trains (UDP_SEGMENT) one by one if the kernel refuses trains, or would break them.
//
// EIO says that the kernel accepts single datagrams to a peer, but no trains. That is so if an IPsec policy applies and, before Linux 6.11,
// if the interface's card computes no checksums (udp_send_skb in net/ipv4/udp.c, udp_v6_send_skb in net/ipv6/udp.c). Such peers are
// remembered for a while, so their trains aren't refused each time.
//
// Linux 7.0 to 7.1.4 break trains whose datagrams are all equally long (src/base/kernel.ts). Such trains are also sent one by one. Dropping
// the last datagram wouldn't help, because the rest is such a train again, and a short extra datagram, as Tailscale adds it, would reach
// kernels that expect VXLAN or ESP.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::zeroed;
use std::os::fd::RawFd;
use std::time::{Duration, Instant};

use nix::errno::Errno;

use super::cut::Train;
use crate::sockets::address::Peer;

/// Policies and cards rarely change, and another attempt only costs one call.
const REMEMBERED: Duration = Duration::from_secs(30);
/// Peers are found by their hash. If two share a hash, only the later one is remembered.
const PEERS_MAX: usize = 256;
const MESSAGES: usize = 64;

/// A peer's address and port. A policy may depend on both.
type Netns = ([u8; 16], u16);

pub struct RefusedTrains {
    /// Peers that get no trains, and until when.
    peers: Box<[Option<(Netns, Instant)>]>,
    /// Whether there are any.
    in_use: bool,
    headers: Box<[libc::mmsghdr]>,
    iovecs: Vec<libc::iovec>,
}

/// The train's control messages after the first, UDP_SEGMENT. They give each datagram the train's traffic class.
fn behind_segment(train: &libc::msghdr) -> (*mut libc::c_void, usize) {
    // SAFETY: it computes a size.
    let first = unsafe { libc::CMSG_SPACE(size_of::<u16>() as u32) } as usize;
    match train.msg_controllen.checked_sub(first) {
        // SAFETY: the buffer has `msg_controllen` bytes, more than `first`.
        Some(rest @ 1..) => (unsafe { train.msg_control.byte_add(first) }, rest),
        _ => (std::ptr::null_mut(), 0),
    }
}

impl RefusedTrains {
    pub fn new() -> Self {
        // SAFETY: an mmsghdr is integers and pointers; all zero bytes are valid.
        let header = unsafe { zeroed::<libc::mmsghdr>() };
        Self {
            peers: vec![None; PEERS_MAX].into_boxed_slice(),
            in_use: false,
            headers: vec![header; MESSAGES].into_boxed_slice(),
            // A message's own iovecs, plus one for each segment that ends inside an iovec.
            iovecs: Vec::with_capacity(super::IOVECS_PER_MESSAGE as usize + MESSAGES),
        }
    }

    fn slot(&mut self, place: Netns) -> &mut Option<(Netns, Instant)> {
        let mut hasher = DefaultHasher::new();
        place.hash(&mut hasher);
        &mut self.peers[hasher.finish() as usize % PEERS_MAX]
    }

    /// Remembers that the kernel refused a train to `peer`.
    pub fn remember(&mut self, peer: &Peer) {
        let place = peer.from();
        *self.slot(place) = Some((place, Instant::now() + REMEMBERED));
        self.in_use = true;
    }

    /// Reports whether trains to `peer` are sent segment by segment.
    #[inline]
    pub fn has(&mut self, peer: &Peer) -> bool {
        self.in_use && self.is_remembered(peer.from())
    }

    fn is_remembered(&mut self, place: Netns) -> bool {
        let slot = self.slot(place);
        let Some((_, until)) = slot.filter(|(known, _)| *known == place) else { return false };
        if Instant::now() < until {
            return true;
        }
        *slot = None;
        self.in_use = self.peers.iter().any(Option::is_some);
        false
    }

    /// Sends the contents of `train` in datagrams of `segment` bytes. Stops at the first error.
    pub fn send(&mut self, fd: RawFd, train: &libc::msghdr, segment: usize, calls: &mut u64) -> Result<(), Errno> {
        // SAFETY: `gather` pointed the header to as many iovecs of the transmitter's.
        let mut rest = Train::new(unsafe { std::slice::from_raw_parts(train.msg_iov, train.msg_iovlen) }, segment);
        while !rest.is_empty() {
            self.iovecs.clear();
            let mut lengths = [0_usize; MESSAGES];
            let mut messages = 0;
            while messages < MESSAGES && !rest.is_empty() {
                let before = self.iovecs.len();
                rest.take(&mut self.iovecs);
                lengths[messages] = self.iovecs.len() - before;
                messages += 1;
            }
            let mut first = 0;
            for (header, length) in self.headers.iter_mut().zip(&lengths[..messages]) {
                header.msg_hdr.msg_name = train.msg_name;
                header.msg_hdr.msg_namelen = train.msg_namelen;
                (header.msg_hdr.msg_control, header.msg_hdr.msg_controllen) = behind_segment(train);
                header.msg_hdr.msg_iov = &raw mut self.iovecs[first];
                header.msg_hdr.msg_iovlen = *length;
                first += length;
            }
            self.send_all(fd, messages, calls)?;
        }
        Ok(())
    }

    fn send_all(&mut self, fd: RawFd, messages: usize, calls: &mut u64) -> Result<(), Errno> {
        let mut at = 0;
        while at < messages {
            *calls += 1;
            let headers = self.headers[at..messages].as_mut_ptr();
            // SAFETY: the headers at..messages were set up by `send`; the name is the train's, the iovecs belong to this object and point
            // to parts of the train's. The kernel only writes msg_len.
            let sent = unsafe { libc::sendmmsg(fd, headers, (messages - at) as libc::c_uint, libc::MSG_DONTWAIT) };
            match usize::try_from(sent) {
                Ok(sent) => at += sent,
                Err(_) if Errno::last() == Errno::EINTR => {}
                Err(_) => return Err(Errno::last()),
            }
        }
        Ok(())
    }
}
