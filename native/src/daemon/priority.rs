// Lets the daemon run before other programs, as the kernel's own network code does: each new connection waits for the engine.
//
// Linux has three kinds of weights, and each only counts among its neighbours:
//
//   a thread's nice value       within a cgroup or an autogroup
//   the cgroup's CPU weight     against containers and user sessions. The unit sets it, because systemd owns the cgroup
//   the autogroup's nice value  the same without systemd. An autogroup is a session, so only a daemon that leads its own sets it
//
// The priority has a budget, like that of the kernel, which leaves a flood to ksoftirqd. While the daemon uses more than its share of CPU
// time, a thread of this file lowers all three weights to the default. So a flood or busy-polling gets half a core for each worker, or what
// any other program would get if that is more. A fixed weight that is high enough would leave others a few percent.
//
// A bulk transfer doesn't get the saved-up credit. With priority, the poller preempts the sender for each frame, and its batches stay small.
//
// A poller that spins undisturbed waives the priority. The host has time to spare then, and a spinning thread with a high weight keeps the
// processor from the program whose answer it is waiting for.
//
// New threads and processes start without the nice value (SCHED_RESET_ON_FORK). What an operator has chosen stays: a nice value, a
// scheduling policy, or another weight. Each refusal is ignored, so a daemon without CAP_SYS_NICE works like any program.

use std::ffi::CStr;
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use napi_derive::napi;
use nix::time::{ClockId, clock_gettime};

/// About 28 times the default weight.
pub const ENGINE_NICE: i32 = -15;
/// The main thread answers some DNS queries, but also does long work that must not delay the engine.
const MAIN_NICE: i32 = -10;
/// The share of a core that each worker adds to the budget.
const SHARE: f64 = 0.5;
/// How much CPU time the daemon may be ahead of its share or behind it, for each worker.
const BURST_S: f64 = 0.25;
const SHORTEST_PAUSE_S: f64 = 0.05;
const WAIVED: Duration = Duration::from_millis(200);
const STACK_BYTES: usize = 64 * 1024;
/// An extended attribute of the file with the cgroup's weight.
const WITHHELD: &CStr = c"user.weft.withheld";
const AUTOGROUP: &str = "/proc/self/autogroup";

struct Weights {
    is_raised: bool,
    has_credit: bool,
    /// Set by a poller, and taken by `watcher`, which keeps the budget.
    has_bulk: bool,
    watcher: thread::Thread,
    waived_until: Instant,
    /// Threads by their ids, with their nice values while they have priority.
    threads: Vec<(libc::pid_t, i32)>,
    cgroup: Option<Cgroup>,
    has_autogroup: bool,
}

/// None: this process isn't a daemon, or has no priority.
static WEIGHTS: Mutex<Option<Weights>> = Mutex::new(None);

fn weights() -> MutexGuard<'static, Option<Weights>> {
    WEIGHTS.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

impl Weights {
    fn update(&mut self) {
        let is_raised = self.has_credit && self.waived_until <= Instant::now();
        if std::mem::replace(&mut self.is_raised, is_raised) == is_raised {
            return;
        }
        for (thread, nice) in &self.threads {
            set_nice(*thread, if is_raised { *nice } else { 0 });
        }
        if self.has_autogroup {
            let _ = fs::write(AUTOGROUP, if is_raised { ENGINE_NICE } else { 0 }.to_string());
        }
        if let Some(cgroup) = &mut self.cgroup {
            cgroup.set(is_raised);
        }
    }
}

/// Gives the calling thread priority, and allows that for those of `workers` pollers.
#[napi(catch_unwind)]
pub fn raise_priority(workers: u32) {
    let mut guard = weights();
    if guard.is_some() {
        return;
    }
    let cgroup = Cgroup::own();
    let usage = cgroup.as_ref().map(|cgroup| cgroup.weight.with_file_name("cpu.stat"));
    // SAFETY: no pointers.
    let leads_session = unsafe { libc::getsid(0) == libc::getpid() };
    let is_default = fs::read_to_string(AUTOGROUP).is_ok_and(|text| text.trim_end().ends_with(" nice 0"));
    let has_autogroup = leads_session && is_default && is_ordinary();
    let watcher = thread::Builder::new().name("weft-priority".to_owned()).stack_size(STACK_BYTES);
    // Without this thread, nothing would limit the priority.
    if let Ok(handle) = watcher.spawn(move || keep_budget(f64::from(workers.max(1)), usage.as_deref())) {
        guard
            .insert(Weights {
                is_raised: false,
                has_credit: true,
                has_bulk: false,
                watcher: handle.thread().clone(),
                waived_until: Instant::now(),
                threads: Vec::new(),
                cgroup,
                has_autogroup,
            })
            .update();
        drop(guard);
        favour(MAIN_NICE);
        // SAFETY: Node never unloads the addon of its main thread.
        unsafe { libc::atexit(restore_weight) };
    }
}

/// At a restart, the next daemon runs already, and doesn't know that this one has lowered the weight since.
extern "C" fn restore_weight() {
    if let Some(mut cgroup) = weights().take().and_then(|weights| weights.cgroup) {
        cgroup.set(true);
    }
}

/// Removes a thread from the list when it ends, because another one may get its id.
struct Favoured(libc::pid_t);

impl Drop for Favoured {
    fn drop(&mut self) {
        if let Some(weights) = weights().as_mut() {
            weights.threads.retain(|(thread, _)| *thread != self.0);
        }
    }
}

thread_local! {
    // SAFETY: no arguments.
    static THIS_THREAD: Favoured = Favoured(unsafe { libc::gettid() });
}

/// Gives the calling thread this nice value whenever the daemon has priority.
pub fn favour(nice: i32) {
    let mut guard = weights();
    let Some(weights) = guard.as_mut().filter(|_| is_ordinary() && keep_from_children()) else { return };
    let thread = THIS_THREAD.with(|this| this.0);
    weights.threads.push((thread, nice));
    if weights.is_raised {
        set_nice(thread, nice);
    }
}

/// Gives the priority up for a moment, or takes it back at once.
pub fn waive(is_waived: bool) {
    if let Some(weights) = weights().as_mut() {
        weights.waived_until = Instant::now() + if is_waived { WAIVED } else { Duration::ZERO };
        weights.update();
    }
}

/// Call this repeatedly during a bulk transfer.
pub fn note_bulk() {
    if let Some(weights) = weights().as_mut().filter(|weights| weights.has_credit) {
        weights.has_bulk = true;
        weights.watcher.unpark();
    }
}

/// Reports whether the calling thread has the default policy and nice value.
fn is_ordinary() -> bool {
    // SAFETY: no pointers; 0 is the calling thread.
    unsafe { libc::sched_getscheduler(0) == libc::SCHED_OTHER && libc::getpriority(libc::PRIO_PROCESS, 0) == 0 }
}

/// Makes threads and processes that the calling thread creates start with the default nice value. Reports whether that worked.
fn keep_from_children() -> bool {
    // SAFETY: `sched_attr` has only numbers. Zero is the default policy and nice value.
    let mut attributes: libc::sched_attr = unsafe { std::mem::zeroed() };
    attributes.size = size_of::<libc::sched_attr>() as u32;
    attributes.sched_flags = libc::SCHED_FLAG_RESET_ON_FORK as u64;
    // The unit's RestrictRealtime= refuses sched_setscheduler with this flag.
    // SAFETY: the kernel reads the attributes, whose first field has their length; 0 is the calling thread.
    unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const attributes, 0) == 0 }
}

fn set_nice(thread: libc::pid_t, nice: i32) {
    // SAFETY: no pointers.
    unsafe { libc::setpriority(libc::PRIO_PROCESS, thread as libc::id_t, nice) };
}

fn keep_budget(workers: f64, usage: Option<&Path>) {
    // It must get its turn while the engine is busy.
    if is_ordinary() {
        set_nice(0, ENGINE_NICE);
    }
    let mut budget = Budget::FULL;
    let (mut then, mut used) = (Instant::now(), used_s(usage));
    loop {
        thread::park_timeout(budget.pause());
        let (now, total) = (Instant::now(), used_s(usage));
        budget.spend((total - used) / workers, (now - then).as_secs_f64());
        (then, used) = (now, total);
        if let Some(weights) = weights().as_mut() {
            if std::mem::take(&mut weights.has_bulk) {
                budget.drop_savings();
            }
            weights.has_credit = budget.has_credit();
            weights.update();
        }
    }
}

/// The CPU time of the cgroup, whose weight the daemon's helpers have as well. That of the process if this file doesn't tell.
fn used_s(usage: Option<&Path>) -> f64 {
    let of_cgroup = |path| fs::read_to_string(path).ok()?.lines().next()?.strip_prefix("usage_usec ")?.parse().ok();
    let of_process = || clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID).map_or(Duration::ZERO, Duration::from);
    usage.and_then(of_cgroup).map_or_else(of_process, Duration::from_micros).as_secs_f64()
}

/// A token bucket of CPU seconds for one worker. Its debt is limited too, so priority returns soon after a long load.
struct Budget(f64);

impl Budget {
    const FULL: Self = Self(BURST_S);

    fn spend(&mut self, used_s: f64, elapsed_s: f64) {
        self.0 = (self.0 + elapsed_s * SHARE - used_s).clamp(-BURST_S, BURST_S);
    }

    /// Keeps what one pause can earn, so that the worker still gets its share of a busy host.
    fn drop_savings(&mut self) {
        self.0 = self.0.min(SHORTEST_PAUSE_S * SHARE);
    }

    fn has_credit(&self) -> bool {
        self.0 > 0.0
    }

    /// The time in which a busy worker could use the credit up, or an idle one repay the debt.
    fn pause(&self) -> Duration {
        let rate = if self.has_credit() { 1.0 - SHARE } else { SHARE };
        Duration::from_secs_f64((self.0.abs() / rate).max(SHORTEST_PAUSE_S))
    }
}

/// The cgroup of Weft's systemd service.
struct Cgroup {
    weight: PathBuf,
    default: u32,
    /// The unit's weight, while the file has the default instead.
    withheld: Option<u32>,
}

impl Cgroup {
    fn own() -> Option<Self> {
        Self::named_in(&fs::read_to_string("/proc/self/cgroup").ok()?)
    }

    /// None for the cgroup of anything else, such as a container or a shell. Version 1 comes first in the list, and then has the controller.
    fn named_in(list: &str) -> Option<Self> {
        let (folder, path, file, default) =
            list.lines().find_map(|line| match line.splitn(3, ':').collect::<Vec<_>>()[..] {
                [_, "", path] => Some(("/sys/fs/cgroup", path, "cpu.weight", 100)),
                [_, names, path] if names.split(',').any(|name| name == "cpu") => {
                    Some(("/sys/fs/cgroup/cpu", path, "cpu.shares", 1024))
                }
                _ => None,
            })?;
        let weight = PathBuf::from(format!("{folder}{path}/{file}"));
        path.ends_with("/weft.service").then_some(Self { weight, default, withheld: None })
    }

    /// Reads the file each time, because `systemctl set-property` may have changed it.
    fn set(&mut self, is_raised: bool) {
        let present = fs::read_to_string(&self.weight).ok().and_then(|text| text.trim().parse::<u32>().ok());
        let wanted = if is_raised {
            self.withheld.take().or_else(|| self.noted()).filter(|_| present == Some(self.default))
        } else {
            self.withheld = present.filter(|weight| *weight > self.default);
            self.withheld.inspect(|weight| self.note(Some(*weight))).map(|_| self.default)
        };
        if let Some(weight) = wanted {
            let _ = fs::write(&self.weight, weight.to_string());
        }
        if is_raised {
            self.note(None);
        }
    }

    /// Leaves the withheld weight for the next daemon. After a crash, systemd doesn't set it again while helpers keep the cgroup alive.
    fn note(&self, weight: Option<u32>) {
        let Ok(file) = File::open(&self.weight) else { return };
        let (fd, name) = (file.as_raw_fd(), WITHHELD.as_ptr());
        match weight {
            // SAFETY: the name is a C string, and the kernel reads the bytes of `weight`.
            Some(weight) => unsafe { libc::fsetxattr(fd, name, (&raw const weight).cast(), size_of::<u32>(), 0) },
            // SAFETY: the name is a C string.
            None => unsafe { libc::fremovexattr(fd, name) },
        };
    }

    fn noted(&self) -> Option<u32> {
        let (file, mut weight) = (File::open(&self.weight).ok()?, 0_u32);
        // SAFETY: the name is a C string, and the kernel writes at most the bytes of `weight`.
        let length =
            unsafe { libc::fgetxattr(file.as_raw_fd(), WITHHELD.as_ptr(), (&raw mut weight).cast(), size_of::<u32>()) };
        (length > 0).then_some(weight)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The share of a core that a worker gets in a minute, if it gets `raised` with priority and `lowered` without.
    fn share(raised: f64, lowered: f64) -> f64 {
        let (mut budget, mut elapsed_s, mut total_s) = (Budget::FULL, 0.0, 0.0);
        while elapsed_s < 60.0 {
            let pause_s = budget.pause().as_secs_f64();
            let used_s = pause_s * if budget.has_credit() { raised } else { lowered };
            budget.spend(used_s, pause_s);
            (elapsed_s, total_s) = (elapsed_s + pause_s, total_s + used_s);
        }
        total_s / elapsed_s
    }

    #[test]
    fn a_flood_gets_half_a_core_or_its_fair_share() {
        assert!((share(0.97, 0.1) - SHARE).abs() < 0.01);
        assert!((share(0.97, 0.7) - 0.7).abs() < 0.01);
    }

    #[test]
    fn a_bulk_transfer_loses_priority_soon_but_keeps_its_share() {
        let (mut budget, mut elapsed_s, mut total_s) = (Budget::FULL, 0.0, 0.0);
        let mut lowered_at_s = None;
        while elapsed_s < 60.0 {
            let (pause_s, rate) = if budget.has_credit() { (0.015, 0.97) } else { (budget.pause().as_secs_f64(), 0.1) };
            budget.spend(pause_s * rate, pause_s);
            budget.drop_savings();
            (elapsed_s, total_s) = (elapsed_s + pause_s, total_s + pause_s * rate);
            if !budget.has_credit() {
                lowered_at_s.get_or_insert(elapsed_s);
            }
        }
        assert!(lowered_at_s.unwrap() < 0.1);
        assert!((total_s / elapsed_s - SHARE).abs() < 0.01);
    }

    #[test]
    fn less_than_the_share_always_has_priority() {
        assert!((share(0.45, 0.0) - 0.45).abs() < 1e-9);
    }

    #[test]
    fn priority_returns_within_a_second_after_a_long_load() {
        let mut budget = Budget::FULL;
        budget.spend(3600.0, 3600.0);
        assert!(!budget.has_credit());
        budget.spend(0.0, 1.0);
        assert!(budget.has_credit());
    }

    #[test]
    fn finds_only_the_cgroup_of_the_service() {
        let weight = |list| Cgroup::named_in(list).map(|cgroup| cgroup.weight);
        assert_eq!(weight("0::/weft.service\n"), Some("/sys/fs/cgroup/weft.service/cpu.weight".into()));
        let hybrid = "3:cpuset:/\n2:cpu,cpuacct:/weft.service\n0::/weft.service\n";
        assert_eq!(weight(hybrid), Some("/sys/fs/cgroup/cpu/weft.service/cpu.shares".into()));
        assert_eq!(weight("0::/\n"), None);
        assert_eq!(weight("0::/user.slice/user-0.slice/session-1.scope\n"), None);
    }

    #[test]
    fn keeps_a_weight_that_was_set_meanwhile() {
        let weight = std::env::temp_dir().join(format!("weft-t{}-weight", std::process::id()));
        let mut cgroup = Cgroup { weight: weight.clone(), default: 100, withheld: None };
        let mut after = |written: Option<&str>, is_raised| {
            written.inspect(|text| fs::write(&weight, text).unwrap());
            cgroup.set(is_raised);
            fs::read_to_string(&weight).unwrap()
        };
        assert_eq!([after(Some("3000\n"), false), after(None, true)], ["100", "3000"]);
        assert_eq!([after(None, false), after(Some("500"), true)], ["100", "500"]);
        assert_eq!([after(Some("20"), false), after(None, true)], ["20", "20"]);
        fs::remove_file(&weight).unwrap();
    }
}
