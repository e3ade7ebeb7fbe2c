// The helper has a raised priority, so that lookups are quick on a busy host. It gives that up while it needs more than a small share of a
// core: otherwise a container's flood of queries would take CPU time from all other programs.

use std::time::{Duration, Instant};

use nix::time::{ClockId, clock_gettime};

use super::keeper::Keeper;

const WINDOW: Duration = Duration::from_millis(250);
/// One part in so many of a core.
const SHARE: u32 = 5;

pub struct Priority {
    is_raised: bool,
    since: Instant,
    used: Duration,
}

fn cpu_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map(Duration::from).unwrap_or_default()
}

impl Priority {
    pub fn new() -> Self {
        Self { is_raised: true, since: Instant::now(), used: cpu_time() }
    }

    /// Call this after each round of work.
    pub fn review(&mut self, keeper: &Keeper, now: Instant) {
        let elapsed = now.saturating_duration_since(self.since);
        if elapsed < WINDOW {
            return;
        }
        let used = cpu_time();
        let is_modest = used.saturating_sub(self.used) < elapsed / SHARE;
        if is_modest != self.is_raised {
            keeper.set_priority(is_modest);
        }
        *self = Self { is_raised: is_modest, since: now, used };
    }
}
