// Sends transmit descriptors.
//
// A descriptor of a TAP is one write. Datagrams, and frames for packet sockets, are collected as long as they are for the same socket, and
// sent by one sendmmsg. Writes to TAPs in between don't matter, since only the order within a socket counts. If the segment size of a
// descriptor is smaller than its bytes, it is a train of datagrams (UDP_SEGMENT).
//
// If a descriptor fails, it gets the errno and is counted, and sending continues: a switch drops what it can't deliver. After EAGAIN the
// socket's buffer is full, so all its other datagrams fail too. refused_trains.rs sends trains that the kernel refuses or would break.

use std::mem::{size_of, zeroed};
use std::net::SocketAddrV4;
use std::os::fd::RawFd;
use std::time::{Duration, Instant};

use nix::errno::Errno;

use super::IOVECS_PER_MESSAGE;
use super::delayed::{Delayed, Frame};
use super::layout::PollerLayout;
use super::machine::Machine;
use super::ports::{Kind, Port, Ports, State};
use super::refused_trains::RefusedTrains;
use super::stats::Stats;
use crate::node::layout::{
    IOVEC_BYTES, IOVEC_LENGTH, IOVEC_OFFSET, TX_DELAY_MS, TX_DESCRIPTOR_LENGTH, TX_DESTINATION, TX_DESTINATION_PORT,
    TX_ERRNO, TX_IOVEC, TX_IOVECS, TX_PORT, TX_SEGMENT, TX_SOCKET, TX_TOS, VNET_HEADER_LENGTH,
};
use crate::node::memory::Memory;
use crate::sockets::address::Peer;
use crate::sockets::departures::{self, Sent};
use crate::sockets::packet::SENDER_INDEX;

const MESSAGES: usize = 64;
const IOVECS: usize = 4096;

/// Room for three control messages: UDP_SEGMENT, the TOS or traffic class, and SO_TIMESTAMPING.
#[repr(C, align(8))]
#[derive(Clone, Copy)]
struct Control([u8; 72]);

pub struct Transmitter {
    headers: Box<[libc::mmsghdr]>,
    iovecs: Box<[libc::iovec]>,
    peers: Box<[Peer]>,
    controls: Box<[Control]>,
    /// The datagram size of each message that is a train, else 0.
    segments: Box<[u16]>,
    /// Whether each message is a train of equally long datagrams that the kernel would mishandle.
    cut: Box<[bool]>,
    /// Whether such trains exist. All their datagrams are sent individually, because leaving out the last one would result in another such
    /// train.
    pub cuts_equal: bool,
    /// The offset of each message's descriptor.
    descriptors: Box<[u32]>,
    run: Run,
    refused: RefusedTrains,
    /// Machines that haven't accepted all of their last frame.
    pub stalled: Vec<u16>,
    pub delayed: Delayed,
    /// The next datagram to this address asks the kernel how it leaves the host, and is noted in `sent`.
    pub observed: Option<SocketAddrV4>,
    pub sent: Option<Sent>,
}

/// Datagrams collected but not sent yet.
#[derive(Clone, Copy, Default)]
struct Run {
    fd: RawFd,
    messages: usize,
    iovecs: usize,
}

/// The state of a flush, with the number of failed descriptors.
struct Batch<'a> {
    memory: &'a Memory,
    layout: &'a PollerLayout,
    stats: &'a mut Stats,
    refused: u32,
}

impl Batch<'_> {
    fn done(&self, descriptor: u32) {
        self.memory.write(descriptor + TX_ERRNO as u32, 0_u16);
    }

    fn refuse(&mut self, descriptor: u32, errno: Errno) {
        self.memory.write(descriptor + TX_ERRNO as u32, errno as u16);
        self.stats.send_errors.add(errno);
        self.refused += 1;
    }

    fn field<T: crate::node::memory::Integer>(&self, descriptor: u32, field: i32) -> Result<T, Errno> {
        self.memory.read(descriptor + field as u32).ok_or(Errno::EFAULT)
    }
}

impl Transmitter {
    pub fn new() -> Self {
        // SAFETY: mmsghdr and iovec are integers and pointers; all zero bytes are valid.
        let (header, iovec) = unsafe { (zeroed::<libc::mmsghdr>(), zeroed::<libc::iovec>()) };
        Self {
            headers: vec![header; MESSAGES].into_boxed_slice(),
            iovecs: vec![iovec; IOVECS].into_boxed_slice(),
            peers: vec![Peer::empty(); MESSAGES].into_boxed_slice(),
            controls: vec![Control([0; 72]); MESSAGES].into_boxed_slice(),
            segments: vec![0; MESSAGES].into_boxed_slice(),
            cut: vec![false; MESSAGES].into_boxed_slice(),
            cuts_equal: false,
            descriptors: vec![0; MESSAGES].into_boxed_slice(),
            run: Run::default(),
            refused: RefusedTrains::new(),
            stalled: Vec::new(),
            delayed: Delayed::default(),
            observed: None,
            sent: None,
        }
    }

    /// Sends the first `count` descriptors. Returns how many failed.
    pub fn flush(
        &mut self,
        count: u32,
        ports: &Ports,
        memory: &Memory,
        layout: &PollerLayout,
        stats: &mut Stats,
    ) -> u32 {
        let batch = &mut Batch { memory, layout, stats, refused: 0 };
        for index in 0..count.min(layout.tx_ring_count) {
            let descriptor = layout.tx_ring + index * TX_DESCRIPTOR_LENGTH as u32;
            if let Err(errno) = self.take(descriptor, ports, batch) {
                batch.refuse(descriptor, errno);
            }
        }
        self.send_run(batch);
        batch.refused
    }

    #[inline]
    fn take(&mut self, descriptor: u32, ports: &Ports, batch: &mut Batch) -> Result<(), Errno> {
        let iovecs: u32 = batch.field(descriptor, TX_IOVECS)?;
        if iovecs == 0 {
            return Ok(());
        }
        let port = ports.get(batch.field(descriptor, TX_PORT)?).ok_or(Errno::ENXIO)?;
        if port.state == State::Muted {
            return Err(Errno::ENODEV);
        }
        let first: u32 = batch.field(descriptor, TX_IOVEC)?;
        if first.checked_add(iovecs).is_none_or(|end| end > batch.layout.iovec_count) {
            return Err(Errno::EINVAL);
        }
        if iovecs > IOVECS_PER_MESSAGE {
            return Err(Errno::EMSGSIZE);
        }
        if matches!(port.kind, Kind::Tap | Kind::Machine(_)) {
            let delay_ms: u16 = batch.field(descriptor, TX_DELAY_MS)?;
            if delay_ms > 0 {
                return self.hold(descriptor, delay_ms, first, iovecs, batch);
            }
        }
        match &port.kind {
            Kind::Tap => self.write(descriptor, port, first, iovecs, batch),
            Kind::Udp { ipv6 } => self.gather(descriptor, port, Some(*ipv6), first, iovecs, batch),
            Kind::Packet => self.gather(descriptor, port, None, first, iovecs, batch),
            Kind::Machine(machine) => self.send_frames(descriptor, port, machine, first, iovecs, batch),
            Kind::Handover => Err(Errno::EOPNOTSUPP),
        }
    }

    /// Keeps the descriptor's frames until they are due.
    fn hold(&mut self, descriptor: u32, delay_ms: u16, first: u32, count: u32, batch: &mut Batch) -> Result<(), Errno> {
        if self.run.iovecs + count as usize > IOVECS {
            self.send_run(batch);
        }
        let at = self.run.iovecs;
        let bytes = self.translate(at, first, count, batch)?;
        let segment: u32 = batch.field(descriptor, TX_SEGMENT)?;
        let segment = if segment == 0 { bytes } else { segment as usize };
        let (port, sender) = (batch.field(descriptor, TX_PORT)?, batch.field(descriptor, TX_SOCKET)?);
        let pieces = &self.iovecs[at..at + count as usize];
        self.delayed.hold(port, sender, Duration::from_millis(delay_ms.into()), segment, pieces)?;
        batch.done(descriptor);
        Ok(())
    }

    /// Sends the frames that have waited long enough.
    pub fn send_due(&mut self, ports: &Ports, stats: &mut Stats) {
        let now = Instant::now();
        while let Some(frame) = self.delayed.take_due(now) {
            // The engine has counted it as sent. If the kernel refuses it, it is lost, as on a slow, unreliable network.
            if let Some(Err(errno)) = ports.get(frame.port).map(|port| self.send_late(&frame, port, stats)) {
                stats.send_errors.add(errno);
            }
        }
    }

    fn send_late(&mut self, frame: &Frame, port: &Port, stats: &mut Stats) -> Result<(), Errno> {
        let piece = libc::iovec { iov_base: frame.bytes.as_ptr().cast_mut().cast(), iov_len: frame.bytes.len() };
        if let Kind::Machine(machine) = &port.kind {
            machine.send(port.receiver(), &mut [piece], frame.segment, &mut self.refused, &mut stats.send_calls)?;
            if machine.stalled().is_some() {
                self.stalled.push(frame.port);
            }
            return Ok(());
        }
        stats.send_calls += 1;
        // SAFETY: the piece is all of the frame's bytes, which the kernel only reads.
        match unsafe { libc::write(port.receiver(), piece.iov_base, piece.iov_len) } {
            -1 => Err(Errno::last()),
            _ => Ok(()),
        }
    }

    /// Converts `count` iovecs of the engine, and stores them starting at `at`. Returns their total length.
    #[inline]
    fn translate(&mut self, at: usize, first: u32, count: u32, batch: &Batch) -> Result<usize, Errno> {
        let mut bytes = 0;
        let source = batch.layout.iovecs + first * IOVEC_LENGTH as u32;
        for (index, target) in self.iovecs[at..at + count as usize].iter_mut().enumerate() {
            let entry = source + index as u32 * IOVEC_LENGTH as u32;
            let length: u32 = batch.field(entry, IOVEC_BYTES)?;
            let pointer = batch.memory.pointer(batch.field(entry, IOVEC_OFFSET)?, length).ok_or(Errno::EFAULT)?;
            *target = libc::iovec { iov_base: pointer.cast(), iov_len: length as usize };
            bytes += length as usize;
        }
        Ok(bytes)
    }

    #[inline]
    fn write(&mut self, descriptor: u32, port: &Port, first: u32, count: u32, batch: &mut Batch) -> Result<(), Errno> {
        // These go after the iovecs that are still waiting for their sendmmsg.
        if self.run.iovecs + count as usize > IOVECS {
            self.send_run(batch);
        }
        let at = self.run.iovecs;
        let bytes = self.translate(at, first, count, batch)?;
        let fd = port.receiver();
        port.moderation.note_sent();
        batch.stats.send_calls += 1;
        let written = match &self.iovecs[at..at + count as usize] {
            // SAFETY: the iovec was translated from checked offsets of the engine's memory.
            [only] => unsafe { libc::write(fd, only.iov_base, only.iov_len) },
            // SAFETY: as above, for each; the slice has `count` of them.
            several => unsafe { libc::writev(fd, several.as_ptr(), count as libc::c_int) },
        };
        match usize::try_from(written) {
            Ok(length) if length == bytes => {
                batch.done(descriptor);
                Ok(())
            }
            Ok(_) => Err(Errno::EIO),
            Err(_) => Err(Errno::last()),
        }
    }

    /// Sends the frames of one descriptor to a virtual machine.
    fn send_frames(
        &mut self,
        descriptor: u32,
        port: &Port,
        machine: &Machine,
        first: u32,
        count: u32,
        batch: &mut Batch,
    ) -> Result<(), Errno> {
        if self.run.iovecs + count as usize > IOVECS {
            self.send_run(batch);
        }
        let at = self.run.iovecs;
        let bytes = self.translate(at, first, count, batch)?;
        let segment: u32 = batch.field(descriptor, TX_SEGMENT)?;
        let segment = if segment == 0 { bytes } else { segment as usize };
        let pieces = &mut self.iovecs[at..at + count as usize];
        machine.send(port.receiver(), pieces, segment, &mut self.refused, &mut batch.stats.send_calls)?;
        if machine.stalled().is_some() {
            self.stalled.push(batch.field(descriptor, TX_PORT)?);
        }
        batch.done(descriptor);
        Ok(())
    }

    #[inline]
    fn gather(
        &mut self,
        descriptor: u32,
        port: &Port,
        ipv6: Option<bool>,
        first: u32,
        count: u32,
        batch: &mut Batch,
    ) -> Result<(), Errno> {
        // A parent's second socket sends its untagged frames (network/siblings.rs).
        let has_sender = ipv6.is_none() && port.fds.len() > 1;
        let untagged = if has_sender { untagged_type(first, count, batch)? } else { None };
        let fd = match (ipv6, untagged) {
            (Some(_), _) => port.sender(batch.field(descriptor, TX_SOCKET)?),
            (None, Some(_)) => port.sender(0),
            (None, None) => port.receiver(),
        };
        let is_full = self.run.messages == MESSAGES || self.run.iovecs + count as usize > IOVECS;
        if self.run.messages > 0 && (is_full || self.run.fd != fd) {
            self.send_run(batch);
        }
        let bytes = self.translate(self.run.iovecs, first, count, batch)?;
        let segment: u32 = batch.field(descriptor, TX_SEGMENT)?;
        let segment = u16::try_from(segment).map_err(|_| Errno::EMSGSIZE)?;

        let at = self.run.messages;
        self.descriptors[at] = descriptor;
        let header = &mut self.headers[at].msg_hdr;
        if let Some(ipv6) = ipv6 {
            let address = batch.memory.read(batch.field(descriptor, TX_DESTINATION)?).ok_or(Errno::EFAULT)?;
            let udp_port = batch.field(descriptor, TX_DESTINATION_PORT)?;
            (self.peers[at], header.msg_namelen) = Peer::to(address, udp_port, ipv6).ok_or(Errno::EAFNOSUPPORT)?;
            header.msg_name = (&raw mut self.peers[at]).cast();
        } else if let Some(ethertype) = untagged {
            (self.peers[at], header.msg_namelen) = Peer::link(SENDER_INDEX, ethertype);
            header.msg_name = (&raw mut self.peers[at]).cast();
        } else {
            // A packet socket is bound to its interface.
            header.msg_name = std::ptr::null_mut();
            header.msg_namelen = 0;
        }
        header.msg_iov = &raw mut self.iovecs[self.run.iovecs];
        header.msg_iovlen = count as usize;
        header.msg_flags = 0;
        if segment > 0 && usize::from(segment) < bytes {
            self.segments[at] = segment;
            self.cut[at] = self.cuts_equal && bytes.is_multiple_of(segment.into());
            write_segment(header, &mut self.controls[at], segment);
        } else {
            self.segments[at] = 0;
            header.msg_control = std::ptr::null_mut();
            header.msg_controllen = 0;
        }
        let tos: u8 = batch.field(descriptor, TX_TOS)?;
        if let (Some(ipv6), 1..) = (ipv6, tos) {
            let (level, kind) =
                if ipv6 { (libc::IPPROTO_IPV6, libc::IPV6_TCLASS) } else { (libc::IPPROTO_IP, libc::IP_TOS) };
            add_control(header, &mut self.controls[at], (level, kind), tos.into());
        }
        if let Some(to) = self.observed
            && ipv6 == Some(false)
            && self.peers[at].from() == (to.ip().to_ipv6_mapped().octets(), to.port())
        {
            departures::forget(fd);
            add_control(header, &mut self.controls[at], departures::CONTROL, departures::REPORT);
            (self.observed, self.sent) = (None, Some(Sent { fd, tos }));
        }
        self.run = Run { fd, messages: at + 1, iovecs: self.run.iovecs + count as usize };
        Ok(())
    }

    #[inline]
    fn goes_singly(&mut self, index: usize) -> bool {
        self.segments[index] > 0 && (self.cut[index] || self.refused.has(&self.peers[index]))
    }

    fn send_run(&mut self, batch: &mut Batch) {
        let Run { fd, messages, .. } = std::mem::take(&mut self.run);
        let mut at = 0;
        while at < messages {
            let end = (at..messages).find(|index| self.goes_singly(*index)).unwrap_or(messages);
            if end == at {
                let (train, segment) = (&self.headers[at].msg_hdr, usize::from(self.segments[at]));
                match self.refused.send(fd, train, segment, &mut batch.stats.send_calls) {
                    Ok(()) => batch.done(self.descriptors[at]),
                    Err(errno) => batch.refuse(self.descriptors[at], errno),
                }
                at += 1;
                continue;
            }
            batch.stats.send_calls += 1;
            let headers = self.headers[at..end].as_mut_ptr();
            // SAFETY: the headers at..end were set up by `gather`; names, iovecs and controls point into this object's boxed arrays, the
            // iovecs at checked bytes of the engine's memory. The kernel only writes msg_len.
            let sent = unsafe { libc::sendmmsg(fd, headers, (end - at) as libc::c_uint, libc::MSG_DONTWAIT) };
            if let Ok(sent) = usize::try_from(sent) {
                self.descriptors[at..at + sent].iter().for_each(|descriptor| batch.done(*descriptor));
                at += sent;
                continue;
            }
            let errno = Errno::last();
            let refused = match errno {
                Errno::EINTR => 0,
                Errno::EAGAIN => messages - at,
                // The train is immediately resent in single datagrams.
                Errno::EIO if self.segments[at] > 0 => {
                    self.refused.remember(&self.peers[at]);
                    0
                }
                _ => 1,
            };
            self.descriptors[at..at + refused].iter().for_each(|descriptor| batch.refuse(*descriptor, errno));
            at += refused;
        }
    }
}

/// The type of the frame in `count` iovecs of the engine. None: it has a VLAN tag, or a length instead of a type.
#[inline]
fn untagged_type(first: u32, count: u32, batch: &Batch) -> Result<Option<u16>, Errno> {
    let mut at = VNET_HEADER_LENGTH as u32 + 12;
    for index in first..first + count {
        let entry = batch.layout.iovecs + index * IOVEC_LENGTH as u32;
        let length: u32 = batch.field(entry, IOVEC_BYTES)?;
        if at < length {
            let start: u32 = batch.field(entry, IOVEC_OFFSET)?;
            let kind = start.checked_add(at).and_then(|offset| batch.memory.read(offset)).ok_or(Errno::EFAULT)?;
            let kind = u16::from_be(kind);
            let is_tag = matches!(i32::from(kind), libc::ETH_P_8021Q | libc::ETH_P_8021AD);
            return Ok((!is_tag && i32::from(kind) >= libc::ETH_P_802_3_MIN).then_some(kind));
        }
        at -= length;
    }
    Ok(None)
}

#[inline]
fn write_segment(header: &mut libc::msghdr, control: &mut Control, segment: u16) {
    header.msg_control = (&raw mut *control).cast();
    // SAFETY: a u16's control message takes CMSG_SPACE(2) = 24 bytes, the size of the aligned buffer it is written to.
    unsafe {
        header.msg_controllen = libc::CMSG_SPACE(size_of::<u16>() as u32) as usize;
        let message = libc::CMSG_FIRSTHDR(header);
        (*message).cmsg_level = libc::IPPROTO_UDP;
        (*message).cmsg_type = libc::UDP_SEGMENT;
        (*message).cmsg_len = libc::CMSG_LEN(size_of::<u16>() as u32) as usize;
        libc::CMSG_DATA(message).cast::<u16>().write_unaligned(segment);
    }
}

/// Adds a control message with an int, after any others.
#[inline]
fn add_control(
    header: &mut libc::msghdr,
    control: &mut Control,
    (level, kind): (libc::c_int, libc::c_int),
    value: libc::c_int,
) {
    let used = header.msg_controllen;
    header.msg_control = (&raw mut *control).cast();
    // SAFETY: an int's control message takes CMSG_SPACE(4) = 24 bytes; `used` is at most 48 of the aligned buffer's 72.
    unsafe {
        header.msg_controllen = used + libc::CMSG_SPACE(size_of::<libc::c_int>() as u32) as usize;
        let message = (&raw mut *control).cast::<u8>().add(used).cast::<libc::cmsghdr>();
        (*message).cmsg_level = level;
        (*message).cmsg_type = kind;
        (*message).cmsg_len = libc::CMSG_LEN(size_of::<libc::c_int>() as u32) as usize;
        libc::CMSG_DATA(message).cast::<libc::c_int>().write_unaligned(value);
    }
}
