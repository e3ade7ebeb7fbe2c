// Tells systemd's watchdog whether the daemon hangs. A daemon that is only short of CPU must never be killed: its successor would be as slow,
// and would have to start first. So a thread with a high priority sends the keep-alive messages, and judges the others:
//
//   they report progress                  they are fine
//   they sleep, or use CPU time           that time counts, as in a deadlock or an endless loop
//   one of them waits for a CPU           only the CPU time that it gets counts
//   one of them waits for the disk        a third counts, because the host may be swapping
//
// If the whole process is stopped, this thread is too, and systemd's own timer ends it.

use std::collections::HashMap;
use std::fs;
use std::sync::{Mutex, MutexGuard, Once};
use std::thread;
use std::time::Duration;

use napi_derive::napi;

use super::priority::{ENGINE_NICE, favour};
use super::service_manager::send;

const STACK_BYTES: usize = 64 * 1024;
/// Checks within the time limit.
const CHECKS: u32 = 10;
/// The daemon reports at every second check.
const CHECKS_BETWEEN_REPORTS: u32 = 2;
/// USER_HZ is 100 on all architectures that Weft supports.
const CLOCK_TICK: Duration = Duration::from_millis(10);

struct Watch {
    /// None: systemd doesn't listen at the moment.
    socket: Option<String>,
    has_progressed: bool,
}

static WATCH: Mutex<Watch> = Mutex::new(Watch { socket: None, has_progressed: false });

fn watch() -> MutexGuard<'static, Watch> {
    WATCH.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

/// Reports progress. Call it five times within the limit. Without a socket, nothing is sent until the next call.
#[napi(catch_unwind)]
pub fn feed_watchdog(socket: Option<String>, limit_ms: u32) -> napi::Result<()> {
    static STARTED: Once = Once::new();
    *watch() = Watch { socket, has_progressed: true };
    let mut spawned = Ok(());
    STARTED.call_once(|| {
        let builder = thread::Builder::new().name("weft-watchdog".to_owned()).stack_size(STACK_BYTES);
        spawned = builder.spawn(move || keep_watch(Duration::from_millis(limit_ms.into()))).map(drop);
    });
    Ok(spawned?)
}

fn keep_watch(limit: Duration) {
    favour(ENGINE_NICE);
    let pause = limit / CHECKS;
    let (mut stalled, mut before) = (Duration::ZERO, HashMap::new());
    loop {
        thread::sleep(pause);
        let (socket, has_progressed) = {
            let mut watch = watch();
            (watch.socket.clone(), std::mem::take(&mut watch.has_progressed))
        };
        let Some(socket) = socket else { continue };
        if has_progressed {
            (stalled, before) = (Duration::ZERO, HashMap::new());
        } else if stalled < pause * CHECKS_BETWEEN_REPORTS {
            // An idle daemon needn't read its threads.
            stalled += pause;
        } else {
            let now = other_threads();
            stalled += counted(pause, &before, &now);
            before = now;
        }
        let _ = send(&socket, if stalled < limit { "WATCHDOG=1" } else { "WATCHDOG=trigger" });
    }
}

/// The state and the CPU time of each thread, by its id.
type Threads = HashMap<String, (char, Duration)>;

fn other_threads() -> Threads {
    // SAFETY: no arguments.
    let own = unsafe { libc::gettid() }.to_string();
    let ids =
        fs::read_dir("/proc/self/task").into_iter().flatten().flatten().flat_map(|id| id.file_name().into_string());
    let read = |id: String| {
        let stat = fs::read_to_string(format!("/proc/self/task/{id}/stat")).ok()?;
        // proc_pid_stat(5): the state is field 3, after the name in parentheses. The times are fields 14 and 15.
        let fields: Vec<_> = stat.rsplit_once(") ")?.1.split(' ').collect();
        let ticks = fields.get(11..13)?.iter().flat_map(|field| field.parse::<u32>()).sum::<u32>();
        Some((id, (fields[0].chars().next()?, CLOCK_TICK * ticks)))
    };
    ids.filter(|id| *id != own).filter_map(read).collect()
}

/// How much of a pause without progress counts as a hang.
fn counted(pause: Duration, before: &Threads, now: &Threads) -> Duration {
    let share = |(id, (state, used)): (&String, &(char, Duration))| match state {
        'R' => before.get(id).map_or(Duration::ZERO, |(_, earlier)| used.saturating_sub(*earlier)),
        'D' => pause / 3,
        _ => pause,
    };
    now.iter().map(share).fold(pause, Duration::min)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The milliseconds that count of a second, for threads with these states that have used so much of it.
    fn counted_ms(threads: &[(char, u64)]) -> u128 {
        let at = |factor: u64| {
            let each = |(id, (state, ms)): (usize, &(char, u64))| {
                (id.to_string(), (*state, Duration::from_millis(ms * factor)))
            };
            threads.iter().enumerate().map(each).collect::<Threads>()
        };
        counted(Duration::from_secs(1), &at(1), &at(2)).as_millis()
    }

    #[test]
    fn a_deadlock_and_an_endless_loop_count_fully() {
        assert_eq!(counted_ms(&[('S', 0), ('S', 0)]), 1000);
        assert_eq!(counted_ms(&[('R', 1000), ('S', 0)]), 1000);
    }

    #[test]
    fn waiting_for_a_cpu_does_not_count() {
        assert_eq!(counted_ms(&[('S', 0), ('R', 0)]), 0);
        assert_eq!(counted_ms(&[('R', 1000), ('R', 30)]), 30);
    }

    #[test]
    fn waiting_for_the_disk_counts_less() {
        assert_eq!(counted_ms(&[('D', 0), ('S', 0)]), 333);
    }

    #[test]
    fn reads_the_threads_of_this_process() {
        let found = thread::spawn(other_threads).join().unwrap();
        assert!(found.contains_key(&std::process::id().to_string()));
    }
}
