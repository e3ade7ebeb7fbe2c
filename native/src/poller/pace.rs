// Decides how long to spin before the poller sleeps. A sleep makes a round trip two to three times as long, and a spin uses the processor. So the
// poller learns from its last waits, as KVM does for the processors of its guests (halt polling). Between two hosts, a request is followed by its
// response, and then by a pause of any length. So it is enough if some of the waits are short: the next frame after this one may be the response.
//
// In a stream nobody waits for a single frame. The poller then spins for as long as a sleep would cost, and forwards what has gathered.
//
// On a busy host, spinning does harm. A poller that yields to a program that computes waits until that program's time slice ends, whereas one
// that sleeps interrupts it with the next frame. So after yields that took long, the poller neither spins nor yields for a while.

use std::time::{Duration, Instant};

use crate::daemon::priority;

/// A spin lasts this much longer than the short waits, because the next wait may be longer.
const MARGIN: Duration = Duration::from_micros(20);
/// How many of the last eight waits must be short.
const ENOUGH: u32 = 2;
/// Roughly the CPU time of a sleep and the subsequent wake-up.
const SLEEP_COST: Duration = Duration::from_micros(10);
/// A batch longer than the longest frame belongs to a stream.
const STREAM_BYTES: u32 = 64 * 1024;
/// So many bytes within this time are a bulk transfer: more than 1.3 Gbit/s.
const BULK_BYTES: u32 = 8 << 20;
const BULK_TIME: Duration = Duration::from_millis(50);
/// A yield that takes this long has given a whole time slice away.
const LONG_YIELD: Duration = Duration::from_millis(1);
/// One long yield happens on any host. Two within this time mean that the host is busy.
const LONG_YIELDS_APART: Duration = Duration::from_millis(50);
/// How long the host then counts as busy. Finding that out again costs one time slice.
const BUSY: Duration = Duration::from_millis(500);
/// So much spinning without a long yield shows that the host has time to spare.
const UNDISTURBED: Duration = Duration::from_millis(10);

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
    /// The bytes received since `counted_since`, up to BULK_BYTES.
    counted: u32,
    counted_since: Option<Instant>,
    /// When the poller found nothing to read, if it has waited since.
    idle_since: Option<Instant>,
    /// The end of the last long yield, or of the busy time that it has caused.
    wary_since: Option<Instant>,
    /// The time spent spinning since then, up to UNDISTURBED.
    spun: Duration,
}

impl Pace {
    /// Returns when the next spin ends; None: it isn't worthwhile. Call this when there is nothing to read.
    pub fn spin_end(&mut self) -> Option<Instant> {
        if self.longest.is_zero() {
            return None;
        }
        let since = *self.idle_since.get_or_insert_with(Instant::now);
        self.spin().filter(|_| !self.is_busy(since)).map(|spin| since + spin)
    }

    /// Lets other programs use this processor, in particular the one that received the last frames. With as many spinning threads as cores,
    /// its answer would otherwise wait until a spin ends. Returns immediately if no program is waiting.
    pub fn yield_processor(&mut self, now: Instant) {
        if !self.is_busy(now) {
            // SAFETY: no arguments; it can't fail on Linux.
            unsafe { libc::sched_yield() };
            self.yielded(now, Instant::now());
        }
    }

    fn yielded(&mut self, start: Instant, end: Instant) {
        if end - start >= LONG_YIELD {
            let is_second = self.wary_since.is_some_and(|since| start < since + LONG_YIELDS_APART);
            self.wary_since = Some(if is_second { end + BUSY } else { end });
            self.spun = Duration::ZERO;
            if is_second {
                priority::waive(false);
            }
        }
    }

    /// Records the length of a spin.
    pub fn note_spin(&mut self, time: Duration) {
        // A spin with a long yield has lasted longer.
        self.spun += time.min(self.longest);
        if self.spun >= UNDISTURBED {
            self.spun = Duration::ZERO;
            priority::waive(true);
        }
    }

    fn is_busy(&self, now: Instant) -> bool {
        self.wary_since.is_some_and(|since| now < since)
    }

    /// Records that frames have arrived. Only reads the clock if the poller has waited for them.
    #[inline]
    pub fn note_traffic(&mut self) {
        if let Some(since) = self.idle_since.take() {
            self.waited(since.elapsed());
        }
    }

    /// Records that the poller has waited for a resting port. Spinning wouldn't have brought its frames earlier.
    pub fn note_rest(&mut self) {
        if self.idle_since.take().is_some() {
            self.waited(Duration::MAX);
        }
    }

    /// Records the length of a batch.
    #[inline]
    pub fn note_batch(&mut self, bytes: u32) {
        self.streams = self.streams << 1 | u32::from(bytes > STREAM_BYTES);
        self.counted += bytes;
        if self.counted >= BULK_BYTES {
            self.counted = 0;
            if self.counted_since.replace(Instant::now()).is_some_and(|since| since.elapsed() < BULK_TIME) {
                priority::note_bulk();
            }
        }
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
    fn neither_spins_nor_yields_on_a_busy_host() {
        let mut pace = Pace { longest: Duration::from_micros(200), short: u8::MAX, ..Pace::default() };
        let origin = Instant::now();
        let at = |ms| origin + Duration::from_millis(ms);
        let mut spins_after = |yield_ms: Option<(u64, u64)>, now_ms| {
            yield_ms.inspect(|(start, end)| pace.yielded(at(*start), at(*end)));
            pace.idle_since = Some(at(now_ms));
            pace.spin_end().is_some()
        };
        assert!(spins_after(Some((0, 4)), 5));
        assert!(spins_after(Some((100, 104)), 105));
        assert!(!spins_after(Some((110, 114)), 115));
        assert!(spins_after(None, 615));
        assert!(!spins_after(Some((616, 620)), 621), "one long yield shows that the host is still busy");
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
