// Decides which port is read next. If there are few ports, each is tried, because a read that returns EAGAIN is cheaper than asking epoll
// first. If there are many, epoll reports those that have data. While the poller spins, it tries the two ports that had the last frames before
// epoll: a response that is waited for comes by one of them.
//
// In one turn a port gets only its share. A port that fills a whole batch is last in the next one, and ports that found too little room are
// first. So a flood on one port delays others by one batch at most.
//
// A port may have to rest if its floods cost others too much, or so that its frames gather (moderation.rs). It is not read then.
//
// If no port has data, pace.rs decides whether to spin or to sleep in epoll.

use std::os::fd::{OwnedFd, RawFd};
use std::time::{Duration, Instant};

use napi::Env;
use nix::errno::Errno;
use nix::time::{ClockId, clock_gettime};

use super::delayed::Delayed;
use super::layout::PollerLayout;
use super::machine::Machine;
use super::moderation::Moderation;
use super::pace::Pace;
use super::ports::{Kind, Port, Ports, Reading, State};
use super::ready::Ready;
use super::receive::{MessageLength, Receiver, Turn};
use super::stats::Stats;
use super::transmit::Transmitter;
use crate::fast_path::{self, presence};
use crate::node::descriptor::{duplicate, set_nonblocking};
use crate::node::error::{SystemError, SystemResult};
use crate::node::memory::Memory;

/// With up to this many ports, each is tried without asking epoll.
const FEW_PORTS: usize = 4;
/// Even then, epoll is asked once in this many polls, to notice the eventfd and faulty ports.
const EPOLL_EVERY: u64 = 16;

/// A time in which a port isn't read.
struct Rest {
    number: u16,
    end: Instant,
    /// Whether it also ends with the port's one-way stream.
    is_for_stream: bool,
}

impl Rest {
    fn is_over(&self, now: Instant, ports: &Ports) -> bool {
        let has_stream = || ports.get(self.number).is_some_and(|port| port.moderation.is_stream());
        self.end <= now || (self.is_for_stream && !has_stream())
    }
}

pub struct Scheduler {
    ready: Ready,
    batch: Option<(Memory, PollerLayout)>,
    pub ports: Ports,
    receiver: Receiver,
    transmitter: Transmitter,
    pub stats: Stats,
    /// With few ports, the index of the first to try.
    first: usize,
    resting: Vec<Rest>,
    /// Machines with part of their last frame, or a frame that has already been read, still waiting here.
    busy: Vec<u16>,
    /// The two ports with the most recent frames. A request and its response arrive on different ports.
    latest: [u16; 2],
    pub pace: Pace,
    /// Whether this poller writes the heartbeats for the fast path, and whether a port has had a veth, whose programs read them.
    pub beats: bool,
    has_veths: bool,
}

impl Scheduler {
    pub fn open() -> SystemResult<Self> {
        Ok(Self {
            ready: Ready::open()?,
            batch: None,
            ports: Ports::default(),
            receiver: Receiver::new(),
            transmitter: Transmitter::new(),
            stats: Stats::default(),
            first: 0,
            resting: Vec::new(),
            busy: Vec::new(),
            latest: [u16::MAX; 2],
            pace: Pace::default(),
            beats: false,
            has_veths: false,
        })
    }

    pub fn wake_fd(&self) -> RawFd {
        self.ready.wake_fd()
    }

    pub fn attach(&mut self, memory: Memory, layout: PollerLayout) -> SystemResult<()> {
        layout.check(&memory)?;
        self.batch = Some((memory, layout));
        Ok(())
    }

    /// Adds a port with duplicates of these descriptors, which `kind` checks first. The caller keeps the originals.
    pub fn add(
        &mut self,
        port: u32,
        fds: &[RawFd],
        reading: Reading,
        kind: impl FnOnce(&[OwnedFd]) -> SystemResult<Kind>,
    ) -> SystemResult<()> {
        let refuse = |errno| SystemError::new("add", format!("port {port}"), errno);
        let number = u16::try_from(port).map_err(|_| refuse(Errno::ERANGE))?;
        let is_repeated = |index: usize| fds[..index].contains(&fds[index]);
        if fds.is_empty() || (0..fds.len()).any(is_repeated) {
            return Err(refuse(Errno::EINVAL));
        }
        if self.ports.get(number).is_some() {
            return Err(refuse(Errno::EEXIST));
        }
        let adopt = |fd: &RawFd| {
            let own = duplicate(*fd)?;
            set_nonblocking(*fd)?;
            Ok(own)
        };
        let owned = fds.iter().map(adopt).collect::<SystemResult<Vec<_>>>()?;
        let kind = kind(&owned)?;
        let watched = match kind {
            _ if reading == Reading::Never => Ok(()),
            Kind::Machine(ref machine) => {
                self.ready.add(&owned[0], number).and_then(|()| self.ready.listen(machine.listener(), number))
            }
            _ => self.ready.add(&owned[0], number),
        };
        watched.map_err(|errno| SystemError::new("epoll_ctl", format!("port {port}, descriptor {}", fds[0]), errno))?;
        self.ports.insert(
            number,
            Port {
                kind,
                fds: owned,
                state: State::Open,
                message: MessageLength::default(),
                moderation: Moderation::default(),
                veth: 0,
            },
            reading,
        );
        Ok(())
    }

    /// Says by which veth the port reaches its sandbox. The kernel then forwards flows between such ports.
    pub fn set_veth(&mut self, port: u32, veth: u32) {
        if let Ok(number) = u16::try_from(port) {
            self.ports.set_veth(number, veth);
            self.has_veths = true;
        }
    }

    /// Removes a port from the poller, and returns it with its descriptors.
    pub fn take(&mut self, port: u32) -> Option<Port> {
        let number = u16::try_from(port).ok()?;
        let port = self.ports.take(number)?;
        if !self.transmitter.delayed.is_empty() {
            self.transmitter.delayed.forget(number);
        }
        // This fails for a muted port, which is no longer being watched.
        self.ready.forget(&port.fds[0]);
        Some(port)
    }

    /// Doesn't read an open or resting port for this time.
    pub fn rest(&mut self, port: u32, duration: Duration) {
        let Ok(number) = u16::try_from(port) else { return };
        if self.ports.get(number).is_some_and(|port| matches!(port.state, State::Open | State::Resting)) {
            self.begin_rest(Rest { number, end: Instant::now() + duration, is_for_stream: false });
        }
    }

    fn begin_rest(&mut self, rest: Rest) {
        self.watch(rest.number, State::Resting);
        self.resting.retain(|other| other.number != rest.number);
        self.resting.push(rest);
    }

    /// Reads the ports whose rest is over.
    fn end_rests(&mut self) {
        let now = Instant::now();
        while let Some(index) = self.resting.iter().position(|rest| rest.is_over(now, &self.ports)) {
            let Rest { number, .. } = self.resting.swap_remove(index);
            if self.ports.get(number).is_some_and(|port| port.state == State::Resting) {
                self.watch(number, State::Open);
                self.pace.note_rest();
                // Otherwise a stream could go on with one frame for each rest.
                self.receiver.alone = false;
                self.serve(number, false);
            }
        }
    }

    /// Receives a batch, and records the time. Returns how many descriptors were filled, 0 after a timeout or a wake.
    pub fn poll(&mut self, env: &Env, timeout_ms: i32) -> SystemResult<u32> {
        let (_, layout) = attached(&mut self.batch, "poll", env)?;
        if self.receiver.count() > 0 {
            self.pace.note_batch(self.receiver.bytes());
        }
        let in_stream = self.receiver.count() > 1 || self.pace.in_stream();
        self.receiver.begin(layout);
        self.stats.polls += 1;
        let brought = self.collect();
        // In a stream, nobody waits for a single frame, and forwarding one costs as much as forwarding many.
        self.receiver.alone = !in_stream;
        // After a wake, the caller must read its messages first.
        if !brought && timeout_ms != 0 && !self.ready.is_woken() && !self.spin() {
            self.stats.sleeps += 1;
            let rest_ends = self.resting.iter().map(|rest| rest.end);
            self.ready.wake_at(rest_ends.chain(self.transmitter.delayed.next_due()).min());
            self.sleep(timeout_ms);
            self.serve_due();
            self.serve_waiting();
            self.note_traffic();
        }
        let now = coarse_now();
        if self.beats {
            presence::beat(now);
        }
        if let Some((memory, layout)) = &self.batch {
            memory.write(layout.polled_ms, (now.as_secs_f64() * 1e3).to_bits());
        }
        Ok(self.receiver.count())
    }

    /// Sends `count` descriptors. Returns how many failed.
    pub fn flush(&mut self, env: &Env, count: u32) -> SystemResult<u32> {
        let (memory, layout) = attached(&mut self.batch, "flush", env)?;
        let attachment_of = |port| self.ports.get(port)?.attachment();
        let taken = fast_path::take_back(memory, layout.known, attachment_of);
        let forbidden = self.stats.send_errors.of(Errno::EPERM);
        let check = fast_path::due_check(memory, layout.known, attachment_of);
        self.transmitter.observed = check.as_ref().map(|check| check.remote());
        let refused = self.transmitter.flush(count, &self.ports, memory, layout, &mut self.stats);
        self.transmitter.observed = None;
        if let (Some(check), Some(sent)) = (check, self.transmitter.sent.take()) {
            check.finish(&sent);
        }
        // The kernel's way to other hosts passes the firewall's rules for outgoing packets only here.
        let may_leave = self.stats.send_errors.of(Errno::EPERM) == forbidden;
        fast_path::remember(memory, layout.known, &taken, may_leave, attachment_of);
        self.watch_stalled();
        // The kernel often wakes the receiver of a single frame on this processor, where it would have to wait until the worker sleeps.
        if self.receiver.is_content() {
            self.pace.yield_processor(Instant::now());
        }
        Ok(refused)
    }

    fn watch_stalled(&mut self) {
        for number in std::mem::take(&mut self.transmitter.stalled) {
            if let Some(stream) = self.machine(number).and_then(Machine::stalled) {
                self.ready.watch_stream(stream, number, true);
            }
        }
    }

    pub fn cut_equal_trains(&mut self, cut: bool) {
        self.transmitter.cuts_equal = cut;
    }

    /// Frames that a fault delays.
    pub fn delayed(&mut self) -> &mut Delayed {
        &mut self.transmitter.delayed
    }

    #[inline]
    fn send_due(&mut self) {
        if !self.transmitter.delayed.is_empty() {
            self.transmitter.send_due(&self.ports, &mut self.stats);
            self.watch_stalled();
        }
    }

    fn machine(&self, number: u16) -> Option<&Machine> {
        match &self.ports.get(number)?.kind {
            Kind::Machine(machine) => Some(machine),
            _ => None,
        }
    }

    /// Accepts a machine's connection.
    fn accept(&self, number: u16) {
        if let Some(stream) = self.machine(number).and_then(Machine::accept) {
            self.ready.watch_stream(stream, number, false);
        }
    }

    /// Reports whether there was a wake since the last call.
    pub fn woken(&mut self) -> bool {
        self.ready.take_wake()
    }

    /// Does the work that has waited for its time.
    fn serve_due(&mut self) {
        self.send_due();
        if !self.resting.is_empty() {
            self.end_rests();
        }
    }

    /// Runs one turn without sleeping. Reports whether there is data.
    fn collect(&mut self) -> bool {
        self.serve_due();
        for number in std::mem::take(&mut self.busy) {
            self.serve(number, false);
        }
        if self.receiver.alone && self.ready.is_empty() {
            for number in self.latest {
                self.serve(number, false);
                if self.receiver.is_content() {
                    return self.note_traffic();
                }
            }
        }
        // Ports that epoll has reported, but that the last batch had no room for, come first. Epoll would report a quiet port after the
        // same ones again.
        let ask_epoll = self.ports.numbers.len() > FEW_PORTS
            || self.stats.polls.is_multiple_of(EPOLL_EVERY)
            || !self.ready.is_empty();
        if ask_epoll {
            if self.ready.is_empty() {
                self.wait(0);
            }
            self.serve_waiting();
        } else {
            self.try_each();
        }
        self.note_traffic()
    }

    fn try_each(&mut self) {
        let count = self.ports.numbers.len();
        if count == 0 {
            return;
        }
        let first = self.first % count;
        self.first = first + 1;
        for step in 0..count {
            let index = (first + step) % count;
            // A port that fails during the turn stays in the list, but muted.
            let number = self.ports.numbers[index];
            let is_open = self.ports.get(number).is_some_and(|port| port.state == State::Open);
            let alone = self.receiver.count() == 0;
            if is_open && self.serve(number, false) {
                self.first = if alone { index + 1 } else { index };
                return;
            }
            if self.receiver.is_content() {
                self.first = index;
                return;
            }
        }
    }

    /// Reads the ports reported by epoll until the batch is full.
    fn serve_waiting(&mut self) {
        while let Some(named) = self.ready.next() {
            let alone = self.receiver.count() == 0;
            if named.is_caller {
                self.accept(named.number);
            } else if self.serve(named.number, named.is_error) {
                // A port that filled the batch by itself has had its turn. One that found it partly filled goes first next time.
                if !alone {
                    self.ready.put_back(named);
                }
                return;
            }
            if self.receiver.is_content() {
                return;
            }
        }
    }

    /// Waits for epoll, for at most `timeout_ms`; negative means no limit.
    fn wait(&mut self, timeout_ms: i32) {
        if self.ready.wait(timeout_ms) {
            self.stats.wakes += 1;
        }
    }

    /// The same, with heartbeats in between. They don't return to JavaScript, which would cost an idle daemon more CPU time.
    fn sleep(&mut self, mut timeout_ms: i32) {
        if !(self.beats && self.has_veths && presence::is_watched()) {
            return self.wait(timeout_ms);
        }
        loop {
            let slice_ms = if timeout_ms < 0 { presence::BEAT_MS } else { timeout_ms.min(presence::BEAT_MS) };
            self.wait(slice_ms);
            let has_timer = !self.transmitter.delayed.is_empty() || !self.resting.is_empty();
            let has_work = !self.ready.is_empty() || self.ready.is_woken() || has_timer;
            if has_work || slice_ms == timeout_ms {
                return;
            }
            presence::beat(coarse_now());
            timeout_ms = (timeout_ms - slice_ms).max(-1);
        }
    }

    /// Reads one port. Reports whether the batch is full.
    fn serve(&mut self, number: u16, is_error: bool) -> bool {
        let Some((memory, layout)) = &self.batch else { return true };
        let Some(port) = self.ports.get(number) else { return false };
        if matches!(port.state, State::Muted | State::Resting) {
            return false;
        }
        let before = self.receiver.count();
        let fd = port.receiver();
        let is_tap = matches!(port.kind, Kind::Tap);
        let was_faulty = port.state == State::Faulty;
        let turn = match &port.kind {
            Kind::Tap => self.receiver.tap(number, fd, memory, layout, &mut self.stats),
            Kind::Udp { .. } => self.receiver.udp(number, fd, &port.message, memory, layout, &mut self.stats),
            Kind::Packet => self.receiver.packet(number, fd, &port.message, memory, layout, &mut self.stats),
            Kind::Handover => self.receiver.handover(fd, &port.message, memory, layout, &mut self.stats),
            Kind::Machine(machine) => {
                if let Some(stream) = machine.resume() {
                    self.ready.watch_stream(stream, number, false);
                }
                let turn = self.receiver.machine(number, machine, fd, memory, layout, &mut self.stats);
                // Epoll doesn't know about frames that were read together with others.
                if machine.has_frame() {
                    self.busy.push(number);
                }
                turn
            }
        };
        let frames = self.receiver.count() - before;
        let received = frames > 0;
        let rest_end = if is_tap && received { port.moderation.note_received(frames, Instant::now) } else { None };
        // A TAP that has used its whole share has more.
        let rest_end = rest_end.filter(|_| frames < layout.per_tap);
        if received && self.latest[1] != number {
            self.latest = [self.latest[1], number];
        }
        match turn {
            Turn::Full => return true,
            Turn::Failed(errno) if is_final(errno) => self.mute(number, errno),
            Turn::Failed(_) if is_tap && !was_faulty => self.watch(number, State::Faulty),
            // Reading didn't clear the error state, and epoll would keep reporting it.
            Turn::Done if is_error && !received && !was_faulty => self.watch(number, State::Faulty),
            _ if was_faulty && received => self.watch(number, State::Open),
            Turn::Done if let Some(end) = rest_end => self.begin_rest(Rest { number, end, is_for_stream: true }),
            _ => {}
        }
        false
    }

    fn mute(&mut self, number: u16, errno: Errno) {
        if let Some(port) = self.ports.get(number) {
            self.ready.forget(&port.fds[0]);
        }
        self.ports.mute(number, errno);
    }

    /// Sets the port's state, and what epoll reports in that state.
    fn watch(&mut self, number: u16, state: State) {
        self.ports.set_state(number, state);
        if let Some(port) = self.ports.get(number) {
            self.ready.watch(&port.fds[0], number, state);
        }
    }

    /// Runs turns without sleeping for as long as that is worthwhile. Reports whether there is data or a wake.
    fn spin(&mut self) -> bool {
        let Some(end) = self.pace.spin_end() else { return false };
        let start = Instant::now();
        let mut now = start;
        let mut brought = false;
        while now < end && !brought && !self.ready.is_woken() {
            self.pace.yield_processor(now);
            brought = self.collect();
            now = Instant::now();
        }
        self.pace.note_spin(now - start);
        self.stats.spin_ns += (now - start).as_nanos() as u64;
        brought || self.ready.is_woken()
    }

    fn note_traffic(&mut self) -> bool {
        let brought = self.receiver.count() > 0;
        if brought {
            self.pace.note_traffic();
        }
        brought
    }
}

/// The monotonic clock, as of the kernel's last tick.
fn coarse_now() -> Duration {
    clock_gettime(ClockId::CLOCK_MONOTONIC_COARSE).map_or(Duration::ZERO, Duration::from)
}

/// The engine's memory, with its current address.
fn attached<'a>(
    batch: &'a mut Option<(Memory, PollerLayout)>,
    call: &'static str,
    env: &Env,
) -> SystemResult<(&'a Memory, &'a PollerLayout)> {
    let Some((memory, layout)) = batch else {
        return Err(SystemError::new(call, "before attach", Errno::EINVAL));
    };
    let length = memory.length();
    memory.refresh(env)?;
    if memory.length() < length {
        layout.check(memory)?;
    }
    Ok((memory, layout))
}

/// Reports whether the descriptor will never work again. EBADFD comes from a TAP whose interface was deleted.
fn is_final(errno: Errno) -> bool {
    matches!(errno, Errno::EBADFD | Errno::EBADF | Errno::ENODEV | Errno::ENOTSOCK)
}
