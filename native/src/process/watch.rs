// Reports the ends of processes that are not this process's children, by pidfds (pidfd_open(2)), and of those that write to an input. One thread waits for
// all of them.
//
// Pids are reused, so a process is identified by its pid and the time of its start (proc(5): field 22 of stat, in ticks since boot). The
// thread keeps no event loop alive, so a process that only watches others may end.

use std::collections::HashMap;
use std::fs;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::sync::Mutex;

use napi::bindgen_prelude::Function;
use napi::threadsafe_function::{ThreadsafeFunction, ThreadsafeFunctionCallMode};
use napi::{Env, Status};
use napi_derive::napi;
use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollEvent, EpollFlags, EpollTimeout};

use crate::node::error::{SystemError, SystemResult, check};
use crate::node::service::{Begin, Service};

const STACK_BYTES: usize = 64 * 1024;

type Ended = ThreadsafeFunction<(), (), (), Status, false, true>;

struct Watch {
    epoll: Epoll,
    /// By descriptor, which stays open until the process has ended.
    waiting: Mutex<HashMap<u64, (OwnedFd, Ended)>>,
}

static WATCH: Service<Watch> = Service::new();

/// When the process started, in clock ticks since boot. None if it doesn't exist or is a zombie.
#[napi(catch_unwind)]
pub fn process_start(pid: u32) -> Option<f64> {
    start_of(pid).map(|ticks| ticks as f64)
}

/// Calls `on_end` once when the process has ended. Reports false if it has already ended, or if another process has its pid.
#[napi(catch_unwind)]
pub fn watch_process(env: &Env, pid: u32, start: f64, on_end: Function<'_, (), ()>) -> napi::Result<bool> {
    let ended = on_end.build_threadsafe_function::<()>().weak::<true>().build()?;
    watch(pid, start as u64, ended).map_err(|error| error.into_js(env))
}

/// Calls `on_end` once when nobody holds the other end of the pipe or socket `fd` any longer. Reports false if that is already the case.
/// Never reads from it, because somebody else may. So an input with data to read isn't watched: it belongs to the script that started this
/// process.
#[napi(catch_unwind)]
pub fn watch_input(env: &Env, fd: i32, on_end: Function<'_, (), ()>) -> napi::Result<bool> {
    let ended = on_end.build_threadsafe_function::<()>().weak::<true>().build()?;
    watch_writers(fd, ended).map_err(|error| error.into_js(env))
}

fn start_of(pid: u32) -> Option<u64> {
    start_in(&read_stat(&format!("/proc/{pid}/stat")).ok()?)
}

/// The kernel cuts a process's name after 15 bytes, even within a character.
fn read_stat(path: &str) -> std::io::Result<String> {
    fs::read(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
}

/// Reports whether the process still runs. Fails if there is no free descriptor to find that out.
fn is_running(pid: u32, start: u64) -> SystemResult<bool> {
    let path = format!("/proc/{pid}/stat");
    match read_stat(&path) {
        Ok(stat) => Ok(start_in(&stat) == Some(start)),
        Err(error) if matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE)) => {
            Err(SystemError::io("open", &path, &error))
        }
        Err(_) => Ok(false),
    }
}

pub(super) fn start_in(stat: &str) -> Option<u64> {
    // The name, in parentheses, may contain spaces and parentheses. The first field after it is number 3, the state.
    let fields: Vec<&str> = stat.get(stat.rfind(')')? + 1..)?.split_ascii_whitespace().collect();
    if matches!(*fields.first()?, "Z" | "X") {
        return None;
    }
    fields.get(19)?.parse().ok()
}

fn watch(pid: u32, start: u64, ended: Ended) -> SystemResult<bool> {
    // pidfd_open would report an invalid argument for a thread or an impossible pid.
    if !is_running(pid, start)? {
        return Ok(false);
    }
    // SAFETY: no pointers.
    let raw = unsafe { libc::syscall(libc::SYS_pidfd_open, pid as libc::pid_t, 0) } as libc::c_int;
    if raw == -1 && Errno::last() == Errno::ESRCH {
        return Ok(false);
    }
    check(raw, "pidfd_open", &format!("process {pid}"))?;
    // SAFETY: it was opened just now and nothing else has it.
    let fd = unsafe { OwnedFd::from_raw_fd(raw) };
    // The pid may have been reused before pidfd_open.
    if !is_running(pid, start)? {
        return Ok(false);
    }
    wait_for(fd, EpollFlags::EPOLLIN, ended)?;
    Ok(true)
}

fn watch_writers(fd: RawFd, ended: Ended) -> SystemResult<bool> {
    let mut unread: libc::c_int = 0;
    // SAFETY: the kernel writes an integer.
    check(unsafe { libc::ioctl(fd, libc::FIONREAD, &mut unread) }, "FIONREAD", "an input")?;
    if unread > 0 {
        return Ok(true);
    }
    let mut asked = libc::pollfd { fd, events: libc::POLLRDHUP, revents: 0 };
    // SAFETY: the kernel fills this structure; with a timeout of 0 it doesn't wait.
    check(unsafe { libc::poll(&mut asked, 1, 0) }, "poll", "an input")?;
    if asked.revents != 0 {
        return Ok(false);
    }
    // SAFETY: no pointers; the descriptor is open.
    let raw = check(unsafe { libc::fcntl(fd, libc::F_DUPFD_CLOEXEC, 0) }, "fcntl", "an input")?;
    // SAFETY: it was opened just now and nothing else has it.
    wait_for(unsafe { OwnedFd::from_raw_fd(raw) }, EpollFlags::EPOLLRDHUP, ended)?;
    Ok(true)
}

/// The kernel reports a hang-up in any case.
fn wait_for(fd: OwnedFd, flags: EpollFlags, ended: Ended) -> SystemResult<()> {
    let watch = running()?;
    let key = fd.as_raw_fd() as u64;
    let mut waiting = watch.waiting.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
    watch
        .epoll
        .add(&fd, EpollEvent::new(flags | EpollFlags::EPOLLONESHOT, key))
        .map_err(|errno| SystemError::new("epoll_ctl", "a descriptor", errno))?;
    waiting.insert(key, (fd, ended));
    Ok(())
}

fn running() -> SystemResult<&'static Watch> {
    WATCH.start(Begin {
        name: "weft-watch",
        stack_bytes: STACK_BYTES,
        share: |epoll| Watch { epoll, waiting: Mutex::new(HashMap::new()) },
        serve: follow,
    })
}

fn follow(watch: &'static Watch) {
    let mut events = [EpollEvent::empty(); 16];
    loop {
        let count = match watch.epoll.wait(&mut events, EpollTimeout::NONE) {
            Ok(count) => count,
            Err(Errno::EINTR) => continue,
            Err(_) => return,
        };
        for event in &events[..count] {
            let found = watch.waiting.lock().unwrap_or_else(|poisoned| poisoned.into_inner()).remove(&event.data());
            if let Some((fd, ended)) = found {
                let _ = watch.epoll.delete(&fd);
                ended.call((), ThreadsafeFunctionCallMode::NonBlocking);
            }
        }
    }
}
