// One sandbox in the helper: the sockets of its resolver, the answers that may be repeated, and the threads that work for it.

use std::collections::HashMap;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::Sender;
use std::thread;
use std::time::{Duration, Instant};

use super::message::{Query, shuffle};
use super::names::{Names, View};

const REPEATED_MAX: usize = 256;
const THREADS_MAX: usize = 1024;
/// For one sandbox, so that others always get some.
const OWN_THREADS_MAX: usize = 128;
const STACK_BYTES: usize = 128 * 1024;

static THREADS: AtomicUsize = AtomicUsize::new(0);

/// Threads keep these open until they have answered.
pub struct Sockets {
    pub udp: UdpSocket,
    pub tcp: TcpListener,
    /// The table in front of Docker's resolver exists as long as this socket does.
    pub _owner: Option<OwnedFd>,
}

pub enum Client {
    Datagram(SocketAddr),
    Stream(Sender<Vec<u8>>),
}

impl Client {
    pub fn is_stream(&self) -> bool {
        matches!(self, Self::Stream(_))
    }

    /// A client that can't be reached only loses its answer.
    pub fn reply(&self, sockets: &Sockets, answer: Vec<u8>) {
        match self {
            Self::Datagram(address) => drop(sockets.udp.send_to(&answer, address)),
            Self::Stream(sender) => drop(sender.send(answer)),
        }
    }
}

pub struct Sandbox {
    pub sockets: Arc<Sockets>,
    pub namespace_path: Vec<u8>,
    /// None: the daemon hasn't described it yet.
    pub view: Option<View>,
    pub own_names: Names,
    /// How many of its queries wait for the daemon.
    pub relayed: usize,
    /// Whether connections may be waiting that the daemon hasn't accepted.
    pub has_callers: bool,
    /// The daemon's answers, and until when they hold.
    repeated: HashMap<Vec<u8>, (Vec<u8>, Instant)>,
}

impl Sandbox {
    pub fn new(sockets: Sockets, namespace_path: Vec<u8>) -> Self {
        let (sockets, own_names, repeated) = (Arc::new(sockets), Names::default(), HashMap::new());
        Self { sockets, namespace_path, view: None, own_names, relayed: 0, has_callers: false, repeated }
    }

    pub fn keep(&mut self, query: &Query, answer: &[u8], lifetime: Duration) {
        if self.repeated.len() >= REPEATED_MAX {
            self.repeated.clear();
        }
        self.repeated.insert(query.forwarded(0), (answer.to_vec(), Instant::now() + lifetime));
    }

    pub fn repeat(&self, query: &Query, now: Instant) -> Option<Vec<u8>> {
        let mut answer = self.repeated.get(&query.forwarded(0)).filter(|(_, until)| now < *until)?.0.clone();
        query.adopt(&mut answer);
        shuffle(&mut answer);
        Some(answer)
    }

    pub fn forget(&mut self) {
        self.repeated = HashMap::new();
    }

    /// Reports whether the sandbox may have another thread for a query.
    pub fn has_room(&self) -> bool {
        self.has_fewer_threads(OWN_THREADS_MAX)
    }

    /// The same for a connection. Idle ones must leave threads for queries.
    pub fn may_accept(&self) -> bool {
        self.has_fewer_threads(OWN_THREADS_MAX / 2)
    }

    /// Each thread has a reference to the sockets.
    fn has_fewer_threads(&self, limit: usize) -> bool {
        Arc::strong_count(&self.sockets) <= limit && THREADS.load(Ordering::Relaxed) < THREADS_MAX
    }

    /// If the kernel refuses a thread, the work is dropped.
    pub fn spawn(&self, work: impl FnOnce(&Sockets) + Send + 'static) {
        let (sockets, counted) = (Arc::clone(&self.sockets), Counted::new());
        let _ = thread::Builder::new().stack_size(STACK_BYTES).spawn(move || {
            let _counted = counted;
            // The raised priority is only for the main loop, which gives it up during a flood.
            // SAFETY: no pointers. On Linux, this only concerns the calling thread.
            unsafe { libc::setpriority(libc::PRIO_PROCESS, 0, 0) };
            work(&sockets);
        });
    }
}

pub fn has_threads() -> bool {
    THREADS.load(Ordering::Relaxed) > 0
}

struct Counted;

impl Counted {
    fn new() -> Self {
        THREADS.fetch_add(1, Ordering::Relaxed);
        Self
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        THREADS.fetch_sub(1, Ordering::Relaxed);
    }
}
