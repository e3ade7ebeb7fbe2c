// Calls inside a network namespace. Entering one changes only the calling thread, so these calls run on threads of their own, the visitors. When a
// visitor has done a call, it returns to the daemon's namespace and waits a moment for the next: setting up a sandbox needs several calls, and
// starting a thread costs more than most of them. One that can't return ends. network/netns.rs creates and deletes namespaces.

use std::fs::File;
use std::io::Error;
use std::os::fd::AsFd;
use std::panic::resume_unwind;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Mutex, MutexGuard};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use napi::Env;
use napi::bindgen_prelude::{Object, ToNapiValue};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sched::{CloneFlags, setns};

use crate::node::error::{SystemError, SystemResult};
use crate::node::promise::{Body, on_thread, promise, start_thread};

/// How long a visitor waits for its next call.
const IDLE: Duration = Duration::from_millis(500);
/// How many threads share the items of one call. More wouldn't help much, because the kernel does most of the work for one thread at a
/// time.
const TRAVELLERS: usize = 3;
/// The main thread's namespace. That thread never leaves it.
const HOME: &str = "/proc/self/ns/net";

/// Idle visitors, with the channel for their next call. The most recent one is used first, which lets the others end.
static WAITING: Mutex<Vec<(ThreadId, SyncSender<Body>)>> = Mutex::new(Vec::new());

fn waiting() -> MutexGuard<'static, Vec<(ThreadId, SyncSender<Body>)>> {
    WAITING.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

/// Where a call runs, for error messages: "eth0" in the daemon's own namespace, "eth0 in /run/netns/a" in another.
#[derive(Clone)]
pub struct Netns(Option<String>);

impl Netns {
    pub fn new(namespace: Option<String>) -> Self {
        Self(namespace)
    }

    pub fn object(&self, name: &str) -> String {
        match &self.0 {
            Some(path) if name.is_empty() => format!("in {path}"),
            Some(path) => format!("{name} in {path}"),
            None => name.to_owned(),
        }
    }
}

/// Runs `work` on a visitor inside a namespace; None is the daemon's own. The work must leave everything else about its thread unchanged.
pub fn in_namespace<T, Work>(env: &Env, namespace: Option<String>, work: Work) -> napi::Result<Object<'_>>
where
    T: ToNapiValue + Send + 'static,
    Work: FnOnce(&Netns) -> SystemResult<T> + Send + 'static,
{
    promise(env, visit(namespace, work), |call| {
        let visitor = waiting().pop();
        match visitor {
            Some((_, visitor)) => visitor.send(call).map_err(|_| Error::other("a visitor has ended")),
            None => start_thread(move || receive(call)),
        }
    })
}

/// The same on a thread that ends with the call, for work that also changes other namespaces of its thread.
pub fn alone_in_namespace<T, Work>(env: &Env, namespace: Option<String>, work: Work) -> napi::Result<Object<'_>>
where
    T: ToNapiValue + Send + 'static,
    Work: FnOnce(&Netns) -> SystemResult<T> + Send + 'static,
{
    on_thread(env, visit(namespace, work))
}

/// The same for a namespace that another program is about to mount at `path`. The thread waits for the mount itself, so the work doesn't
/// depend on how busy the main thread is.
pub fn in_coming_namespace<T, Work>(env: &Env, path: String, timeout: Duration, work: Work) -> napi::Result<Object<'_>>
where
    T: ToNapiValue + Send + 'static,
    Work: FnOnce(&Netns) -> SystemResult<T> + Send + 'static,
{
    on_thread(env, move || {
        let end = Instant::now() + timeout;
        // The list reports POLLPRI when a mount has changed. Below /proc/PID/root, the mount is one of that process.
        let owner = path.strip_prefix("/proc/").and_then(|rest| rest.split_once("/root/"));
        let list = format!("/proc/{}/mountinfo", owner.map_or("self", |(pid, _)| pid));
        let mounts = File::open(&list).map_err(|error| SystemError::io("open", &list, &error))?;
        while let Err(error) = enter(&path) {
            let left = end.saturating_duration_since(Instant::now());
            // EINVAL: the file exists, but nothing is mounted on it yet.
            if left.is_zero() || !matches!(error.errno, Errno::ENOENT | Errno::EINVAL) {
                return Err(error);
            }
            let left = PollTimeout::try_from(left).unwrap_or(PollTimeout::MAX);
            match poll(&mut [PollFd::new(mounts.as_fd(), PollFlags::POLLPRI)], left) {
                Ok(_) | Err(Errno::EINTR) => {}
                Err(errno) => return Err(SystemError::new("poll", &list, errno)),
            }
        }
        work(&Netns(Some(path)))
    })
}

/// Runs `work` for many items. A few threads move from one item's namespace to the next, which is much faster than a call per item. An item
/// without a result has failed; an ordinary call for it returns the reason.
pub fn in_namespaces<Item, T>(
    env: &Env,
    items: Vec<Item>,
    namespace: fn(&Item) -> Option<&String>,
    work: fn(&Netns, &Item) -> SystemResult<T>,
) -> napi::Result<Object<'_>>
where
    Item: Send + Sync + 'static,
    T: ToNapiValue + Send + 'static,
{
    let one = move |item: &Item| {
        let path = namespace(item);
        enter(path.map_or(HOME, String::as_str)).and_then(|()| work(&Netns(path.cloned()), item)).ok()
    };
    on_thread(env, move || {
        let part = items.len().div_ceil(TRAVELLERS).max(1);
        Ok(thread::scope(|scope| {
            let travellers: Vec<_> =
                items.chunks(part).map(|part| scope.spawn(move || part.iter().map(one).collect::<Vec<_>>())).collect();
            let results = travellers.into_iter().map(|one| one.join().unwrap_or_else(|panic| resume_unwind(panic)));
            results.flatten().collect::<Vec<Option<T>>>()
        }))
    })
}

fn visit<T>(
    namespace: Option<String>,
    work: impl FnOnce(&Netns) -> SystemResult<T>,
) -> impl FnOnce() -> SystemResult<T> {
    move || {
        if let Some(path) = &namespace {
            enter(path)?;
        }
        work(&Netns(namespace))
    }
}

/// The main loop of a visitor.
fn receive(first: Body) {
    let mut next = Some(first);
    while let Some(call) = next {
        call();
        if enter(HOME).is_err() {
            return;
        }
        let (sender, calls) = sync_channel(1);
        let own = thread::current().id();
        waiting().push((own, sender));
        next = calls.recv_timeout(IDLE).ok().or_else(|| {
            let mut all = waiting();
            let before = all.len();
            all.retain(|(visitor, _)| *visitor != own);
            let is_called = all.len() == before;
            drop(all);
            // The thread that removed it from the list is about to send a call.
            if is_called { calls.recv().ok() } else { None }
        });
    }
}

/// Moves the calling thread into the namespace at `path`.
pub fn enter(path: &str) -> SystemResult<()> {
    let file = File::open(path).map_err(|error| SystemError::io("open", path, &error))?;
    setns(file, CloneFlags::CLONE_NEWNET).map_err(|errno| SystemError::new("setns", path, errno))
}
