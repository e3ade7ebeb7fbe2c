//! Decides which bytes are lost, and when to send them again: by the peer's SACK blocks (RFC 6675), and by a probe if
//! acknowledgements stop (RFC 8985 section 7).
//!
//! smoltcp only counts duplicate acknowledgements, and then repeats one segment. That ends in a timeout if a window
//! loses several segments, or its only acknowledgement, or if the receiver merges segments and so sends few duplicates.
//!
//! All positions are offsets from the oldest byte that the peer hasn't acknowledged.

use smoltcp::socket::tcp::Socket;
use smoltcp::time::{Duration, Instant};
use std::ops::Range;

/// A gap is lost once more than so many segments' worth of later bytes have arrived. Fewer may have overtaken it.
const REORDERED_SEGMENTS: usize = 2;
/// A peer can report any number of blocks. Forgetting the highest only causes needless retransmissions.
const MOST_BLOCKS: usize = 1024;

#[derive(Default)]
pub struct Recovery {
    /// What the peer has reported beyond the first gap: sorted, and with a gap between any two.
    arrived: Vec<Range<usize>>,
    /// The gaps before this are lost.
    lost_end: usize,
    /// The gaps before this have been sent again.
    resent_end: usize,
    /// The end of what was in flight at the last retransmission. Later bytes can't arrive before it.
    sent_before_resending: usize,
    /// The end of what was in flight when the window was reduced. Losses before it belong to the same congestion.
    episode_end: usize,
    /// After a timeout, smoltcp itself sends everything before this again.
    timeout_end: usize,
    /// Since when the peer has reported nothing new. None: nothing is in flight, or a probe has been sent.
    quiet_since: Option<Instant>,
    has_probed: bool,
    /// The end of the last probe, until it is known whether that has repaired a loss.
    probe_end: Option<usize>,
}

impl Recovery {
    /// Takes an acknowledgement that the socket has processed. `blocks` are relative to the new oldest byte.
    pub fn acknowledged(
        &mut self,
        socket: &mut Socket,
        now: Instant,
        mss: usize,
        bytes: usize,
        blocks: impl Iterator<Item = Range<usize>>,
    ) {
        self.advance(bytes);
        let flight = data_in_flight(socket);
        let arrived_before = self.arrived_bytes();
        if self.timeout_end == 0 {
            blocks
                .filter(|block| 0 < block.start && block.start < block.end && block.end <= flight)
                .for_each(|block| self.add(block));
        }
        if bytes > 0 || self.arrived_bytes() > arrived_before {
            // The answer to a probe comes long after anything that it could have overtaken.
            let tolerance = if self.has_probed { 0 } else { REORDERED_SEGMENTS * mss };
            self.has_probed = false;
            self.quiet_since = Some(now);
            self.find_losses(socket, now, tolerance);
        }
        self.inform(socket);
    }

    /// Reduces the window if a probe has repaired a loss (RFC 8985 section 7.4). It has if the peer acknowledges later
    /// bytes without reporting that it got the probe's bytes twice. Call it for each acknowledgement.
    pub fn judge_probe(&mut self, socket: &mut Socket, now: Instant, bytes: usize, reports_duplicate: bool) {
        let Some(end) = self.probe_end.take() else { return };
        if reports_duplicate && bytes >= end {
            return;
        }
        self.probe_end = end.checked_sub(bytes);
        if self.probe_end.is_none() {
            socket.reduce_window(now, socket.congestion_window());
        }
    }

    fn advance(&mut self, bytes: usize) {
        for offset in [
            &mut self.lost_end,
            &mut self.resent_end,
            &mut self.sent_before_resending,
            &mut self.episode_end,
            &mut self.timeout_end,
        ] {
            *offset = offset.saturating_sub(bytes);
        }
        // A block that the acknowledgement has reached but not passed was discarded by the peer.
        self.arrived.retain(|block| block.start > bytes);
        for block in &mut self.arrived {
            *block = block.start - bytes..block.end - bytes;
        }
    }

    fn add(&mut self, mut block: Range<usize>) {
        let first = self.arrived.partition_point(|known| known.end < block.start);
        let last = self.arrived.partition_point(|known| known.start <= block.end);
        for known in &self.arrived[first..last] {
            block = block.start.min(known.start)..block.end.max(known.end);
        }
        self.arrived.splice(first..last, [block]);
        self.arrived.truncate(MOST_BLOCKS);
    }

    fn arrived_bytes(&self) -> usize {
        self.arrived.iter().map(Range::len).sum()
    }

    fn find_losses(&mut self, socket: &mut Socket, now: Instant, tolerance: usize) {
        let mut later_bytes = 0;
        let Some(block) = self.arrived.iter().rev().find(|block| {
            later_bytes += block.len();
            later_bytes > tolerance
        }) else {
            return;
        };
        self.lost_end = self.lost_end.max(block.start);
        let newest = self.arrived.last().map_or(0, |block| block.end);
        let is_resent_lost = self.resent_end > 0 && newest > self.sent_before_resending + tolerance;
        if is_resent_lost {
            self.resent_end = 0;
        }
        if self.episode_end == 0 || is_resent_lost {
            self.episode_end = data_in_flight(socket);
            self.probe_end = None;
            socket.reduce_window(now, socket.flight_size());
        }
    }

    /// The lost bytes that haven't been sent again.
    fn gaps_to_resend(&self) -> impl Iterator<Item = Range<usize>> {
        let starts = std::iter::once(0).chain(self.arrived.iter().map(|block| block.end));
        let gaps =
            starts.zip(&self.arrived).map(|(start, next)| start.max(self.resent_end)..next.start.min(self.lost_end));
        gaps.filter(|gap| !gap.is_empty())
    }

    fn inform(&self, socket: &mut Socket) {
        socket.recovery.is_active = self.episode_end > 0;
        socket.recovery.left_network = self.arrived_bytes() + self.gaps_to_resend().map(|gap| gap.len()).sum::<usize>();
    }

    /// Asks the socket to repeat one segment, if one is due. The caller must then let it send, and call again.
    pub fn queue_retransmission(&mut self, socket: &mut Socket, now: Instant, mss: usize) -> bool {
        self.note_timeout(socket);
        self.inform(socket);
        let Some(gap) = self.gaps_to_resend().next() else { return false };
        // The oldest byte doesn't wait for the window, because no further acknowledgement may come.
        if gap.start > 0 && !socket.has_window_for(gap.len().min(mss)) {
            return false;
        }
        self.resent_end = gap.start + socket.retransmit(now, gap.start, gap.len().min(mss));
        self.sent_before_resending = data_in_flight(socket);
        // New data would take the window's room from the other gaps.
        socket.recovery.left_network = 0;
        true
    }

    /// Asks the socket for a probe, if the peer has been quiet for too long.
    pub fn queue_probe(&mut self, socket: &mut Socket, now: Instant, mss: usize, least_wait: Duration) {
        if self.probe_at(socket, now, mss, least_wait).is_none_or(|at| at > now) {
            return;
        }
        self.quiet_since = None;
        self.has_probed = true;
        if self.arrived.is_empty() {
            socket.retransmit(now, data_in_flight(socket) - mss, mss);
            // During a recovery, the window has been reduced already.
            self.probe_end = (self.episode_end == 0).then(|| data_in_flight(socket));
        } else {
            // Whatever is still missing has had two round trips.
            self.resent_end = 0;
            self.find_losses(socket, now, 0);
        }
    }

    /// Returns when a probe is due. Call it after the socket has sent.
    pub fn probe_at(&mut self, socket: &mut Socket, now: Instant, mss: usize, least_wait: Duration) -> Option<Instant> {
        self.note_timeout(socket);
        // A peer may delay the acknowledgement of a single segment for as long as the timeout takes.
        let awaits_answer = data_in_flight(socket) > mss || !self.arrived.is_empty();
        if !awaits_answer || self.has_probed || self.timeout_end > 0 {
            self.quiet_since = None;
            return None;
        }
        Some(*self.quiet_since.get_or_insert(now) + (socket.smoothed_rtt()? * 2).max(least_wait))
    }

    fn note_timeout(&mut self, socket: &mut Socket) {
        if let Some(flight) = socket.recovery.timed_out_flight.take() {
            *self = Self { timeout_end: flight.min(socket.send_queue()).max(self.timeout_end), ..Self::default() };
        }
    }

    /// Leaves everything to smoltcp again.
    pub fn abandon(&mut self, socket: &mut Socket) {
        *self = Self::default();
        self.inform(socket);
    }
}

/// Without a FIN.
fn data_in_flight(socket: &Socket) -> usize {
    socket.flight_size().min(socket.send_queue())
}
