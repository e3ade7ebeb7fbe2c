//! Estimates how large a connection's buffers have to be, as Linux's autotuning does: the receive buffer by what the
//! owner reads in a round trip, and the send buffer by the congestion window. So a slow reader holds little memory.

use crate::buffers::LARGEST_BYTES;
use crate::connection::CLOCK_RATE;
use smoltcp::socket::tcp::Socket;
use smoltcp::time::{Duration, Instant};

const INITIAL_BYTES: usize = 256 << 10;
/// The limit on short paths. A larger window would only wait in the host's own queues, and delay other connections.
const SHORT_PATH_BYTES: usize = 1 << 20;
/// Longer paths get the window for up to 400 Mbit/s.
const BYTES_PER_MS: u64 = 50_000;
/// On a short path, the pauses of the two event loops matter more than the round trip.
const SHORTEST_PERIOD: Duration = Duration::from_millis(10 * CLOCK_RATE as u64);
/// A repeated SYN measures nothing, and the path may be long: that is a reason to repeat it.
const UNMEASURED_RTT: Duration = Duration::from_millis(200 * CLOCK_RATE as u64);
/// A sender in slow start doubles its rate twice before it learns of a larger window.
const READ_FACTOR: usize = 4;

#[derive(Default)]
pub struct Demand {
    /// The path's round trip without queues.
    least_rtt: Option<Duration>,
    period_end: Option<Instant>,
    read_in_period: usize,
    most_read: usize,
}

impl Demand {
    /// Call it whenever the connection runs.
    pub fn update(&mut self, socket: &Socket, now: Instant) {
        let rtt = socket.smoothed_rtt();
        self.least_rtt = self.least_rtt.into_iter().chain(rtt).min();
        if self.period_end.is_none_or(|end| end <= now) {
            self.period_end = Some(now + rtt.unwrap_or(UNMEASURED_RTT).max(SHORTEST_PERIOD));
            self.read_in_period = 0;
        }
    }

    pub fn note_read(&mut self, bytes: usize) {
        self.read_in_period = (self.read_in_period + bytes).min(LARGEST_BYTES);
        self.most_read = self.most_read.max(self.read_in_period);
    }

    pub fn receive_bytes(&self) -> usize {
        self.limited(READ_FACTOR * self.most_read)
    }

    /// Has room for the next round trip's data too.
    pub fn send_bytes(&self, socket: &Socket) -> usize {
        self.limited(socket.congestion_window().saturating_mul(2))
    }

    fn limited(&self, bytes: usize) -> usize {
        let for_path = self.least_rtt.unwrap_or(UNMEASURED_RTT).total_millis() * BYTES_PER_MS / CLOCK_RATE as u64;
        // Buffers are powers of two. Rounding up would let slow start overflow the path's queue.
        let most = 1 << for_path.clamp(SHORT_PATH_BYTES as u64, LARGEST_BYTES as u64).ilog2();
        bytes.clamp(INITIAL_BYTES, most)
    }
}
