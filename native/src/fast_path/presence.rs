// How the programs know whether the engine runs (native/bpf/outage.h). The first worker writes a heartbeat, which covers hangs. A process
// that is killed is noticed at once, through a robust futex in the map: the kernel marks it when the thread that holds it ends.
//
// The design that needs no timer, where the programs note that a frame has been waiting for the engine, isn't safe. The host's firewall may
// drop VXLAN on its way to the engine, which would then count as away, and the programs would let that VXLAN pass.

use std::os::fd::OwnedFd;
use std::sync::Once;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use napi_derive::napi;

use super::KERNEL;
use super::tables::map_memory;
use crate::node::error::SystemResult;

/// The longest time between two heartbeats. Each costs an idle daemon about 0.1 ms of CPU time.
pub const BEAT_MS: i32 = 250;
const STACK_BYTES: usize = 64 << 10;

/// As in outage.h.
#[repr(C)]
pub struct Presence {
    beat_ns: AtomicU64,
    limit_ns: AtomicU64,
    bridged: AtomicU64,
    successor_ns: AtomicU64,
    owner: AtomicU32,
    has_stopped: AtomicU32,
}

impl Presence {
    pub fn of(map: &OwnedFd) -> SystemResult<&'static Self> {
        // SAFETY: the mapping has one value, whose fields are atomic, and is never removed.
        Ok(unsafe { map_memory(map, 1)?.as_ref() })
    }
}

fn presence() -> Option<&'static Presence> {
    KERNEL.get().map(|kernel| kernel.presence)
}

/// Writes a heartbeat. `now`: by the monotonic clock.
pub fn beat(now: Duration) {
    let now_ns = now.as_nanos() as u64;
    // The programs read it for each packet, so it should stay in their caches.
    if let Some(presence) = presence().filter(|presence| presence.beat_ns.load(Ordering::Relaxed) != now_ns) {
        presence.beat_ns.store(now_ns, Ordering::Relaxed);
    }
}

/// Reports whether the programs wait for heartbeats.
pub fn is_watched() -> bool {
    presence().is_some_and(|presence| presence.limit_ns.load(Ordering::Relaxed) != 0)
}

/// Lets the programs forward for this many seconds after the last heartbeat. 0: only for as long as the leases of flows last.
#[napi(catch_unwind)]
pub fn allow_outages(seconds: u32) {
    static OWNED: Once = Once::new();
    let Some(presence) = presence() else { return };
    presence.has_stopped.store(0, Ordering::SeqCst);
    presence.limit_ns.store(Duration::from_secs(seconds.into()).as_nanos() as u64, Ordering::SeqCst);
    if seconds != 0 {
        // Without the thread, the missing heartbeats show the daemon's end.
        OWNED.call_once(|| {
            drop(
                thread::Builder::new()
                    .name("weft-presence".into())
                    .stack_size(STACK_BYTES)
                    .spawn(|| own(&presence.owner)),
            )
        });
    }
}

/// Tells the programs that the engine is about to stop, so that they don't send it any more packets that they can forward.
#[napi(catch_unwind)]
pub fn begin_outage() {
    if let Some(presence) = presence() {
        presence.has_stopped.store(1, Ordering::SeqCst);
    }
}

/// How many connections the programs have forwarded without the engine having seen them.
#[napi(catch_unwind)]
pub fn bridged_connections() -> f64 {
    presence().map_or(0, |presence| presence.bridged.load(Ordering::Relaxed)) as f64
}

/// Holds the futex until the process ends. See Documentation/locking/robust-futex-ABI.rst in the kernel.
fn own(futex: &AtomicU32) {
    // The list's head (the first entry, the distance from an entry to its futex, a pending entry), and its only entry.
    let mut list = [0_usize; 4];
    let head = (&raw mut list).expose_provenance();
    let entry = head + size_of::<[usize; 3]>();
    list = [entry, futex.as_ptr().addr().wrapping_sub(entry), 0, head];
    // SAFETY: it has no arguments.
    let thread_id = unsafe { libc::syscall(libc::SYS_gettid) };
    futex.store(thread_id as u32, Ordering::SeqCst);
    // SAFETY: the list lasts as long as this thread, which takes no robust mutex of the C library, whose list it replaces.
    unsafe { libc::syscall(libc::SYS_set_robust_list, &raw const list, size_of::<[usize; 3]>()) };
    loop {
        thread::park();
    }
}
