// Decides how long to spin before the poller sleeps. A sleep makes a round trip two to three times as long, and a spin uses the processor. So the
// poller learns from its last waits, as KVM does for the processors of its guests (halt polling). Between two hosts, a request is followed by its
// response, and then by a pause of any length. So it is enough if some of the waits are short: the next frame after this one may be the response.
//
// In a stream nobody waits for a single frame. The poller then spins for as long as a sleep would cost, and forwards what has gathered.

use std::time::{Duration, Instant};

/// A spin lasts this much longer than the short waits, because the next wait may be longer.
const MARGIN: Duration = Duration::from_micros(20);
/// How many of the last eight waits must be short.
const ENOUGH: u32 = 2;
/// Roughly the CPU time of a sleep and the subsequent wake-up.
const SLEEP_COST: Duration = Duration::from_micros(10);
/// A batch longer than the longest frame belongs to a stream.
const STREAM_BYTES: u32 = 64 * 1024;

#[derive(Default)]
pub struct Pace {
    /// The maximum time for a spin. Zero disables spinning.
    pub longest: Duration,
    /// The last eight waits, with the newest in the lowest bit. Set: a spin would have covered the wait.
    short: u8,
    /// Roughly the longest of the recent short waits.
    usual: Duration,
    /// The last 32 batches, with the newest in the lowest bit. Set: the batch belonged to a stream. Most batches of a stream only have
    /// acknowledgements.
    streams: u32,
    /// When the poller found nothing to read, if it has waited since.
    idle_since: Option<Instant>,
}

impl Pace {
    /// Returns when the next spin ends; None: it isn't worthwhile. Call this when there is nothing to read.
    pub fn spin_end(&mut self) -> Option<Instant> {
        if self.longest.is_zero() {
            return None;
        }
        let since = *self.idle_since.get_or_insert_with(Instant::now);
        self.spin().map(|spin| since + spin)
    }

    /// Records that frames have arrived. Only reads the clock if the poller has waited for them.
    #[inline]
    pub fn note_traffic(&mut self) {
        if let Some(since) = self.idle_since.take() {
            self.waited(since.elapsed());
        }
    }

    /// Records the length of a batch.
    #[inline]
    pub fn note_batch(&mut self, bytes: u32) {
        self.streams = self.streams << 1 | u32::from(bytes > STREAM_BYTES);
    }

    #[inline]
    pub fn in_stream(&self) -> bool {
        self.streams != 0
    }

    fn spin(&self) -> Option<Duration> {
        let longest = if self.in_stream() { self.longest.min(SLEEP_COST) } else { self.longest };
        (self.short.count_ones() >= ENOUGH).then(|| (self.usual + MARGIN).min(longest))
    }

    fn waited(&mut self, time: Duration) {
        let is_short = time <= self.longest;
        self.short = self.short << 1 | u8::from(is_short);
        if is_short {
            self.usual = time.max(self.usual - self.usual / 8);
        }
    }
}

/// Lets other programs use this processor, in particular the one that received the last frames. With as many spinning threads as cores, its
/// answer would otherwise wait until a spin ends. Returns immediately if no program is waiting.
pub fn yield_processor() {
    // SAFETY: no arguments; it can't fail on Linux.
    unsafe { libc::sched_yield() };
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(waits_us: &[u64]) -> Option<Duration> {
        let mut pace = Pace { longest: Duration::from_micros(200), ..Pace::default() };
        waits_us.iter().for_each(|us| pace.waited(Duration::from_micros(*us)));
        pace.spin()
    }

    #[test]
    fn spins_for_the_response_after_a_pause() {
        let [request, response] = [10_000, 80];
        let spin = after(&[request, response, request, response, request]);
        assert_eq!(spin, Some(Duration::from_micros(100)));
    }

    #[test]
    fn sleeps_at_once_when_no_frame_follows_soon() {
        assert_eq!(after(&[]), None);
        assert_eq!(after(&[80, 80, 1000, 1000, 1000, 1000, 1000, 1000, 1000]), None);
    }

    #[test]
    fn spins_no_longer_than_it_may() {
        assert_eq!(after(&[190, 195]), Some(Duration::from_micros(200)));
    }

    #[test]
    fn spins_briefly_in_a_stream() {
        let mut pace = Pace { longest: Duration::from_micros(200), short: u8::MAX, ..Pace::default() };
        pace.note_batch(100_000);
        (0..31).for_each(|_| pace.note_batch(66)); // acknowledgements
        assert_eq!(pace.spin(), Some(SLEEP_COST));
        pace.note_batch(66);
        assert_eq!(pace.spin(), Some(MARGIN));
    }
}
