//! One TCP connection: a socket of smoltcp on an interface of its own. smoltcp visits all sockets of an interface for
//! each packet, and an interface has one MTU. This way idle connections cost no time, and each has its path's MTU.
//!
//! TCP is smoltcp's, except for recovery.rs. This file adjusts some segments, where smoltcp 0.14 would otherwise stall, lose data or
//! panic. Each such place gives its reason.

use crate::buffers::{self, Direction, LARGEST_BYTES};
use crate::demand::Demand;
use crate::device::{self, Device, Nic};
use crate::recovery::Recovery;
use smoltcp::iface::{Config, Interface, SocketHandle, SocketSet};
use smoltcp::phy::ChecksumCapabilities;
use smoltcp::socket::tcp::{CongestionControl, Socket, State};
use smoltcp::time::{Duration, Instant};
use smoltcp::wire::{
    HardwareAddress, IpAddress, IpEndpoint, IpProtocol, IpRepr, TCP_HEADER_LEN, TcpControl, TcpPacket, TcpRepr,
    TcpSeqNumber, checksum,
};

/// smoltcp's clock runs this much faster than time. That makes its shortest retransmission timeout 200 ms, as in Linux,
/// instead of a second. ../smoltcp.patch divides CUBIC's constant by the cube of this number.
pub const CLOCK_RATE: f64 = 5.0;
const PROBE_INTERVAL: Duration = Duration::from_secs(CLOCK_RATE as u64);
/// The first timeout for data if the handshake has measured no round trip: three seconds (RFC 6298 section 5.7).
const UNMEASURED_TIMEOUT: Duration = Duration::from_secs(3 * CLOCK_RATE as u64);
/// The shortest wait for a loss probe. A peer's event loop often pauses for less than these 10 ms.
const LOSS_PROBE_WAIT: Duration = Duration::from_millis(10 * CLOCK_RATE as u64);
/// A long batch gets several acknowledgements, so that the loss of one does no harm.
const SEGMENTS_PER_ACK: u32 = 16;
/// With more data waiting, Nagle's algorithm is always on. smoltcp has no other protection against silly windows.
const BULK_BYTES: usize = 1 << 15;

/// What connections share: the packets to send, and room to compose one for smoltcp.
#[derive(Default)]
pub struct Io {
    pub output: Vec<u8>,
    packet: Vec<u8>,
}

/// What the owner of a connection asks for.
pub struct Wishes {
    pub no_delay: bool,
    pub probe: bool,
    pub finish: bool,
    pub reset: bool,
    pub acknowledge: bool,
    pub mtu_bytes: usize,
}

pub struct Connection {
    interface: Interface,
    sockets: SocketSet<'static>,
    handle: SocketHandle,
    local: IpEndpoint,
    remote: IpEndpoint,
    nic: Nic,
    recovery: Recovery,
    demand: Demand,
    /// When data was last in flight.
    busy_at: Instant,
    pub was_established: bool,
    pub has_received_fin: bool,
    has_acknowledged_fin: bool,
    syns_sent: u32,
    segments_since_ack: u32,
    /// The numbers of the next byte that the owner reads, and of the next that it writes.
    read_seq: TcpSeqNumber,
    write_seq: TcpSeqNumber,
    /// The end of all data that has arrived, including what is out of order.
    received_end: TcpSeqNumber,
    last_ack_sent: TcpSeqNumber,
    peer_window: u16,
    peer_mss: usize,
}

fn interface(nic: Nic, seed: u64, now: Instant) -> Interface {
    let mut config = Config::new(HardwareAddress::Ip);
    config.random_seed = seed;
    let mut interface = Interface::new(config, &mut Device { input: None, output: &mut Vec::new(), nic }, now);
    interface.set_any_ip(true);
    interface
}

/// Returns how far `later` is ahead. smoltcp's own subtraction panics if that is negative.
fn distance(earlier: TcpSeqNumber, later: TcpSeqNumber) -> isize {
    later.0.wrapping_sub(earlier.0) as isize
}

impl Connection {
    /// A passive connection expects the peer's SYN as its first segment.
    pub fn new(local: IpEndpoint, remote: IpEndpoint, is_passive: bool, nic: Nic, seed: u64) -> Self {
        let mut interface = interface(nic, seed, Instant::ZERO);
        let socket = buffers::new_socket(|socket| {
            socket.set_congestion_control(CongestionControl::Cubic);
            // Batches already save acknowledgements.
            socket.set_ack_delay(None);
            // If the addresses are unusable, the socket stays closed, which its owner sees.
            if is_passive {
                socket.listen(local).ok();
            } else {
                socket.connect(interface.context(), remote, local).ok();
            }
        });
        let mut sockets = SocketSet::new(Vec::with_capacity(1));
        let handle = sockets.add(socket);
        Self {
            interface,
            sockets,
            handle,
            local,
            remote,
            nic,
            recovery: Recovery::default(),
            demand: Demand::default(),
            busy_at: Instant::ZERO,
            was_established: false,
            has_received_fin: false,
            has_acknowledged_fin: false,
            syns_sent: 0,
            segments_since_ack: 0,
            read_seq: TcpSeqNumber(0),
            write_seq: TcpSeqNumber(0),
            received_end: TcpSeqNumber(0),
            last_ack_sent: TcpSeqNumber(0),
            peer_window: 0,
            peer_mss: 536,
        }
    }

    pub fn socket(&mut self) -> &mut Socket<'static> {
        self.sockets.get_mut(self.handle)
    }

    /// The oldest byte that the peer hasn't acknowledged.
    fn unacknowledged(&mut self) -> TcpSeqNumber {
        self.write_seq - self.socket().send_queue()
    }

    /// Reports whether an ICMP error that quotes this sequence number can be about this connection.
    pub fn is_in_flight(&mut self, seq: TcpSeqNumber) -> bool {
        (-1..=self.socket().send_queue() as isize).contains(&distance(self.unacknowledged(), seq))
    }

    /// smoltcp derives the window from the buffer, so it needs one whenever it runs.
    fn borrow_receive_buffer(&mut self) {
        if self.socket().recv_capacity() == 0 {
            buffers::grow(self.sockets.get_mut(self.handle), Direction::Receive, self.demand.receive_bytes());
        }
    }

    pub fn release_empty_buffers(&mut self) {
        let has_gaps = self.received_end > self.read_seq && !self.has_received_fin;
        if self.socket().recv_queue() == 0 && !has_gaps {
            buffers::release(self.socket(), Direction::Receive);
        }
        if self.socket().send_queue() == 0 {
            buffers::release(self.socket(), Direction::Send);
        }
    }

    /// Passes a segment to smoltcp.
    fn feed(&mut self, io: &mut Io, now: Instant, segment: &TcpRepr) {
        // Options that smoltcp has no use for.
        let segment = TcpRepr { sack_ranges: [None; 3], timestamp: None, ..*segment };
        let ip = IpRepr::new(self.remote.addr, self.local.addr, IpProtocol::Tcp, segment.buffer_len(), 64);
        let unchecked = ChecksumCapabilities::ignored();
        if io.packet.len() < ip.buffer_len() {
            io.packet.resize(ip.buffer_len(), 0);
        }
        let packet = &mut io.packet[..ip.buffer_len()];
        ip.emit(&mut *packet, &unchecked);
        let mut tcp = TcpPacket::new_unchecked(&mut packet[ip.header_len()..]);
        segment.emit(&mut tcp, &self.remote.addr, &self.local.addr, &unchecked);
        let start = io.output.len();
        let mut device = Device { input: Some(packet), output: &mut io.output, nic: self.nic };
        self.interface.poll_ingress_single(now, &mut device, &mut self.sockets);
        self.note_sent(&mut io.output[start..]);
        let state = self.socket().state();
        self.has_received_fin |= matches!(state, State::CloseWait | State::LastAck | State::Closing | State::TimeWait);
    }

    fn ip_header_bytes(&self) -> usize {
        if matches!(self.local.addr, IpAddress::Ipv4(_)) { 20 } else { 40 }
    }

    /// The most data in one packet to the peer.
    fn mss(&self) -> usize {
        self.peer_mss.min(self.nic.mtu_bytes - self.ip_header_bytes() - TCP_HEADER_LEN)
    }

    /// Finishes smoltcp's packets.
    fn note_sent(&mut self, output: &mut [u8]) {
        let ip_header_bytes = self.ip_header_bytes();
        for (packet, is_large) in device::packets(output) {
            let tcp_bytes = (packet.len() - ip_header_bytes) as u32;
            let mut tcp = TcpPacket::new_unchecked(&mut packet[ip_header_bytes..]);
            if tcp.syn() {
                self.write_seq = tcp.seq_number() + 1;
                self.syns_sent += 1;
            } else if tcp.window_len() > 0 {
                // smoltcp rounds a scaled window down, so its end moves back, and data that was allowed is cut off.
                // Announcing one unit less leaves room for that.
                tcp.set_window_len(tcp.window_len() - 1);
            }
            if is_large {
                tcp.set_checksum(checksum::pseudo_header(
                    &self.local.addr,
                    &self.remote.addr,
                    IpProtocol::Tcp,
                    tcp_bytes,
                ));
            } else {
                tcp.fill_checksum(&self.local.addr, &self.remote.addr);
            }
            if tcp.ack() && !tcp.rst() {
                self.last_ack_sent = tcp.ack_number();
                self.segments_since_ack = 0;
            }
        }
    }

    fn poll_egress(&mut self, io: &mut Io, now: Instant) {
        let start = io.output.len();
        let mut device = Device { input: None, output: &mut io.output, nic: self.nic };
        self.interface.poll(now, &mut device, &mut self.sockets);
        self.note_sent(&mut io.output[start..]);
    }

    /// A segment of the peer with nothing but an acknowledgement.
    fn bare_ack(&self, seq_number: TcpSeqNumber, ack: TcpSeqNumber, window_len: u16) -> TcpRepr<'static> {
        TcpRepr {
            src_port: self.remote.port,
            dst_port: self.local.port,
            control: TcpControl::None,
            seq_number,
            ack_number: Some(ack),
            window_len,
            window_scale: None,
            max_seg_size: None,
            sack_permitted: false,
            sack_ranges: [None; 3],
            timestamp: None,
            payload: &[],
        }
    }

    /// Takes a TCP segment without its IP header. Reports whether it is well-formed. A large one has no checksum: the
    /// engine has verified those of its parts.
    pub fn receive(&mut self, io: &mut Io, now: Instant, bytes: &[u8], is_large: bool) -> bool {
        let Ok(packet) = TcpPacket::new_checked(bytes) else { return false };
        let checksums = if is_large { ChecksumCapabilities::ignored() } else { ChecksumCapabilities::default() };
        let Ok(segment) = TcpRepr::parse(&packet, &self.remote.addr, &self.local.addr, &checksums) else {
            return false;
        };
        self.borrow_receive_buffer();
        if !self.was_established {
            self.shake_hands(io, now, segment);
        } else if segment.control == TcpControl::Syn {
            // smoltcp ignores a SYN, which must be answered (RFC 5961 section 4.2). The engine sends one to end an idle
            // connection that an allowlist no longer allows.
            self.acknowledge(io, now);
        } else if segment.control == TcpControl::Rst {
            self.feed(io, now, &TcpRepr { payload: &[], ..segment });
        } else if let Some(ack) = segment.ack_number {
            self.receive_ack(io, now, segment, ack);
        }
        true
    }

    /// Sends an acknowledgement, which is smoltcp's answer to an old byte.
    fn acknowledge(&mut self, io: &mut Io, now: Instant) {
        let oldest = self.unacknowledged();
        let old_byte = self.bare_ack(self.read_seq - 1, oldest, self.peer_window);
        self.feed(io, now, &TcpRepr { payload: &[0], ..old_byte });
    }

    fn shake_hands(&mut self, io: &mut Io, now: Instant, segment: TcpRepr) {
        let before = self.socket().state();
        let has_data = matches!(segment.control, TcpControl::Psh | TcpControl::Fin) || !segment.payload.is_empty();
        let is_control = matches!(segment.control, TcpControl::Syn | TcpControl::Rst);
        let control = if is_control { segment.control } else { TcpControl::None };
        self.feed(io, now, &TcpRepr { control, payload: &[], ..segment });
        let state = self.socket().state();
        if state == before {
            return;
        }
        self.peer_window = segment.window_len;
        if matches!(before, State::Listen | State::SynSent) {
            self.read_seq = segment.seq_number + 1;
            self.received_end = self.read_seq;
            self.last_ack_sent = self.read_seq;
            self.peer_mss = usize::from(segment.max_seg_size.unwrap_or(0)).max(self.peer_mss);
        }
        match state {
            // After a reset, smoltcp would wait for another peer.
            State::Listen => self.socket().abort(),
            State::Established => {
                self.was_established = true;
                // smoltcp treats a repeated SYN as congestion, and would skip slow start.
                if self.syns_sent > 1 {
                    self.socket().forget_handshake_timeouts(UNMEASURED_TIMEOUT);
                }
                if let Some(ack) = segment.ack_number.filter(|_| has_data && !is_control) {
                    self.receive_ack(io, now, segment, ack);
                }
            }
            _ => {}
        }
    }

    fn receive_ack(&mut self, io: &mut Io, now: Instant, mut segment: TcpRepr, ack: TcpSeqNumber) {
        let recent = 1..=LARGEST_BYTES as isize;
        let is_bare = segment.payload.is_empty() && segment.control != TcpControl::Fin;
        let oldest = self.unacknowledged();
        let queued = self.socket().send_queue();
        let acknowledged = distance(oldest, ack);

        // Three duplicates while only a FIN is in flight would stop smoltcp's retransmission timer for good.
        let awaits_only_fin = queued == 0 && matches!(self.socket().state(), State::FinWait1 | State::Closing);
        if is_bare && acknowledged == 0 && awaits_only_fin {
            return;
        }
        // After a timeout, smoltcp sends acknowledgements with old sequence numbers, and it ignores such segments. Two
        // of them would wait for each other forever. A distance of 1 is a keep-alive probe.
        if is_bare && recent.contains(&distance(segment.seq_number + 1, self.last_ack_sent)) {
            segment.seq_number = self.last_ack_sent;
        }
        // smoltcp would drop the data of a segment that a newer acknowledgement has overtaken.
        if !is_bare && recent.contains(&acknowledged.wrapping_neg()) {
            segment.ack_number = Some(oldest);
            segment.window_len = self.peer_window;
        }
        // smoltcp counts no duplicate whose window has changed, even if it reports a gap (RFC 6675 section 2).
        if is_bare && acknowledged == 0 && segment.sack_ranges[0].is_some() && self.peer_window != 0 {
            segment.window_len = self.peer_window;
        }
        if (0..=queued as isize + 1).contains(&acknowledged) {
            self.peer_window = segment.window_len;
        }
        self.receive_data(io, now, segment);

        let new_oldest = self.unacknowledged();
        let offset = |seq: u32| distance(new_oldest, TcpSeqNumber(seq as i32)).max(0) as usize;
        let blocks = segment.sack_ranges.into_iter().flatten().map(|(start, end)| offset(start)..offset(end));
        let mss = self.mss();
        let taken = distance(oldest, new_oldest).max(0) as usize;
        // A first block below the acknowledgement is a D-SACK (RFC 2883).
        let reports_duplicate =
            segment.sack_ranges[0].map_or(is_bare && acknowledged == 0, |(_, end)| offset(end) == 0);
        self.recovery.judge_probe(self.sockets.get_mut(self.handle), now, taken, reports_duplicate);
        self.recovery.acknowledged(self.sockets.get_mut(self.handle), now, mss, taken, blocks);
    }

    fn receive_data(&mut self, io: &mut Io, now: Instant, mut segment: TcpRepr) {
        if segment.payload.is_empty() {
            return self.feed(io, now, &segment);
        }
        let end = segment.seq_number + segment.payload.len();
        let has_fin = segment.control == TcpControl::Fin;
        segment.control = TcpControl::None;
        // smoltcp trusts the window that it last announced, which can be larger than the buffer, and then panics.
        let room = distance(segment.seq_number, self.read_seq + self.socket().recv_capacity());
        if !(1..=4 * LARGEST_BYTES as isize).contains(&room) {
            // An old byte makes it answer with its window.
            return self.feed(io, now, &TcpRepr { seq_number: self.read_seq - 1, payload: &[0], ..segment });
        }
        segment.payload = &segment.payload[..segment.payload.len().min(room as usize)];
        // Otherwise the answer to the first segment after a gap, or to a needless probe, would be no duplicate.
        if segment.seq_number != self.received_end && self.segments_since_ack > 0 && !self.has_received_fin {
            self.poll_egress(io, now);
        }
        // The engine may have merged a needless probe with new data. Without an answer, the peer takes it for a repair.
        if segment.seq_number < self.last_ack_sent && end > self.last_ack_sent {
            self.acknowledge(io, now);
        }
        self.received_end = self.received_end.max(segment.seq_number + segment.payload.len());
        self.segments_since_ack += segment.payload.len().div_ceil(self.mss()) as u32;
        self.feed(io, now, &segment);
        // Separately, because smoltcp would accept the FIN even if it had cut off data at the end of its window.
        if has_fin {
            self.feed(io, now, &TcpRepr { control: TcpControl::Fin, seq_number: end, payload: &[], ..segment });
        }
        if self.segments_since_ack >= SEGMENTS_PER_ACK && !self.has_received_fin {
            self.poll_egress(io, now);
        }
    }

    /// Removes received bytes from the buffer. They stay in memory until the next call.
    pub fn read(&mut self, most: usize) -> &[u8] {
        let socket: &mut Socket = self.sockets.get_mut(self.handle);
        let taken = socket.recv(|bytes| (bytes.len().min(most), &bytes[..bytes.len().min(most)])).unwrap_or_default();
        self.read_seq += taken.len();
        self.demand.note_read(taken.len());
        taken
    }

    /// Appends bytes to the send buffer, which the caller has to fill before the next call.
    pub fn write(&mut self, most: usize) -> &mut [u8] {
        let socket: &mut Socket = self.sockets.get_mut(self.handle);
        let wanted = socket.send_queue() + most;
        if socket.may_send() {
            buffers::grow(socket, Direction::Send, wanted.min(self.demand.send_bytes(socket)));
        }
        let room = socket.send(|bytes| {
            let length = bytes.len().min(most);
            (length, &mut bytes[..length])
        });
        let room = room.unwrap_or_default();
        self.write_seq += room.len();
        room
    }

    /// Sends what is due. Returns when to call again.
    pub fn transmit(&mut self, io: &mut Io, now: Instant, wishes: &Wishes) -> Option<Instant> {
        if wishes.mtu_bytes != self.nic.mtu_bytes {
            self.nic.mtu_bytes = wishes.mtu_bytes;
            // The seed only matters for the first sequence number, which has been chosen.
            self.interface = interface(self.nic, 0, now);
        }
        let has_acknowledged_fin = self.has_acknowledged_fin;
        let socket = self.socket();
        // The end of TIME-WAIT would discard data that the owner hasn't read.
        if socket.state() == State::TimeWait && socket.recv_queue() > 0 && has_acknowledged_fin && !wishes.reset {
            return None;
        }
        socket.set_nagle_enabled(!wishes.no_delay || socket.send_queue() > BULK_BYTES);
        socket.set_keep_alive(wishes.probe.then_some(PROBE_INTERVAL));
        if wishes.reset {
            socket.abort();
        } else if wishes.finish && (socket.state() == State::Established || socket.send_queue() == 0) {
            // In LAST-ACK, smoltcp ignores window updates and duplicate acknowledgements, so the data goes first.
            socket.close();
        }
        self.demand.update(self.sockets.get(self.handle), now);
        // The window that this announces should follow from what the owner has just read.
        self.release_empty_buffers();
        self.borrow_receive_buffer();
        if wishes.acknowledge && self.socket().state() == State::Established {
            self.acknowledge(io, now);
        }
        if self.socket().flight_size() == 0 {
            let pause = now - self.busy_at;
            self.socket().resume_after(pause);
        }
        self.resend_lost(io, now);
        self.poll_egress(io, now);
        if self.socket().flight_size() > 0 {
            self.busy_at = now;
        }
        self.has_acknowledged_fin = self.has_received_fin;
        let mut next = self.interface.poll_at(now, &self.sockets);
        if next.is_none() && self.socket().send_queue() > 0 && self.socket().is_active() {
            self.restart_timer(io, now);
            next = self.interface.poll_at(now, &self.sockets);
        }
        let mss = self.mss();
        let socket: &mut Socket = self.sockets.get_mut(self.handle);
        let may_probe = socket.is_active() && self.peer_window != 0;
        let probe_at = self.recovery.probe_at(socket, now, mss, LOSS_PROBE_WAIT).filter(|_| may_probe);
        self.release_empty_buffers();
        next.map(|at| probe_at.map_or(at, |probe_at| at.min(probe_at)))
    }

    fn resend_lost(&mut self, io: &mut Io, now: Instant) {
        let mss = self.mss();
        if !self.socket().is_active() || self.peer_window == 0 {
            return self.recovery.abandon(self.sockets.get_mut(self.handle));
        }
        self.recovery.queue_probe(self.sockets.get_mut(self.handle), now, mss, LOSS_PROBE_WAIT);
        while self.recovery.queue_retransmission(self.sockets.get_mut(self.handle), now, mss) {
            self.poll_egress(io, now);
        }
    }

    /// smoltcp forgets its retransmission timer if the peer's window closes on data in flight. A window update and
    /// three duplicate acknowledgements make it send again.
    fn restart_timer(&mut self, io: &mut Io, now: Instant) {
        self.recovery.abandon(self.sockets.get_mut(self.handle));
        let oldest = self.unacknowledged();
        let window = self.peer_window;
        for window in [window ^ 1, window, window, window, window] {
            self.feed(io, now, &self.bare_ack(self.last_ack_sent, oldest, window));
        }
        self.poll_egress(io, now);
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        buffers::release(self.socket(), Direction::Receive);
        buffers::release(self.socket(), Direction::Send);
    }
}
