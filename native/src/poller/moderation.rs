// Decides when a TAP rests so that its frames gather, as a NIC moderates its interrupts.
//
// A program that sends small datagrams is slower than the poller, which then finds only a few in each turn. Each such batch costs a send, a
// wake-up here and two on the receiving host. Together, these take more CPU time than the datagrams themselves.
//
// Only fast one-way streams wait. A sandbox that gets frames may be answering them, or waiting for answers.

use std::cell::Cell;
use std::time::{Duration, Instant};

/// How long a stream's TAP isn't read after it was found empty.
const REST: Duration = Duration::from_micros(500);
/// After so many frames without one in the other direction, the traffic is one-way.
const ONE_WAY_FRAMES: u32 = 4096;
/// So many frames within STREAM_TIME are a stream: more than 50,000 a second.
const STREAM_FRAMES: u32 = 256;
const STREAM_TIME: Duration = Duration::from_millis(5);

/// What a TAP has sent since it last got a frame.
#[derive(Default)]
pub struct Moderation {
    /// Up to ONE_WAY_FRAMES.
    unanswered: Cell<u32>,
    /// The frames since `counted_at`, up to STREAM_FRAMES.
    counted: Cell<u32>,
    counted_at: Cell<Option<Instant>>,
    is_stream: Cell<bool>,
}

impl Moderation {
    /// Records frames from the TAP. If they belong to a stream, returns the end of a rest that begins now. Outside of streams, rarely
    /// calls `clock`.
    #[inline]
    pub fn note_received(&self, frames: u32, clock: impl FnOnce() -> Instant) -> Option<Instant> {
        if self.unanswered.get() < ONE_WAY_FRAMES {
            self.unanswered.set(self.unanswered.get() + frames);
            return None;
        }
        let counted = self.counted.get() + frames;
        self.counted.set(counted);
        if counted < STREAM_FRAMES && !self.is_stream.get() {
            return None;
        }
        let now = clock();
        self.is_stream.set(self.counted_at.get().is_some_and(|then| now < then + STREAM_TIME));
        if counted >= STREAM_FRAMES {
            self.counted.set(0);
            self.counted_at.set(Some(now));
        }
        self.is_stream.get().then(|| now + REST)
    }

    /// Records a frame to the TAP, which ends its stream.
    #[inline]
    pub fn note_sent(&self) {
        self.unanswered.set(0);
        self.counted.set(0);
        self.counted_at.set(None);
        self.is_stream.set(false);
    }

    #[inline]
    pub fn is_stream(&self) -> bool {
        self.is_stream.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Passes `count` single frames, `gap_us` apart, and returns after how many of them the TAP would rest.
    fn rests(moderation: &Moderation, now: &mut Instant, count: usize, gap_us: u64) -> usize {
        let mut next = || {
            *now += Duration::from_micros(gap_us);
            moderation.note_received(1, || *now)
        };
        (0..count).filter_map(|_| next()).count()
    }

    #[test]
    fn moderates_a_fast_stream_but_not_a_burst() {
        let moderation = Moderation::default();
        let now = &mut Instant::now();
        assert_eq!(rests(&moderation, now, 4096 + 511, 1), 0);
        assert_eq!(rests(&moderation, now, 10_000, 19), 10_000);
    }

    #[test]
    fn leaves_a_slow_stream_alone() {
        assert_eq!(rests(&Moderation::default(), &mut Instant::now(), 10_000, 20), 0);
    }

    #[test]
    fn leaves_a_sandbox_alone_that_gets_answers() {
        let moderation = Moderation::default();
        let now = &mut Instant::now();
        for _ in 0..10 {
            assert_eq!(rests(&moderation, now, 4000, 1), 0);
            moderation.note_sent();
        }
    }

    #[test]
    fn ends_with_an_answer() {
        let moderation = Moderation::default();
        rests(&moderation, &mut Instant::now(), 5000, 1);
        assert!(moderation.is_stream());
        moderation.note_sent();
        assert!(!moderation.is_stream());
    }

    #[test]
    fn ends_with_a_pause() {
        let moderation = Moderation::default();
        let now = &mut Instant::now();
        rests(&moderation, now, 5000, 1);
        assert_eq!(rests(&moderation, now, 1, 5000), 0);
        assert_eq!(rests(&moderation, now, 200, 1), 0);
    }
}
