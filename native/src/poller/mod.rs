// The data plane's loop around the kernel. `poll` fills the receive ring with what the ports have received, and `flush` sends what the
// engine has put into the transmit ring. Each worker thread has one poller, which blocks. Neither call allocates memory.
//
//   layout     where rings and arena are
//   ports      number -> descriptors and state
//   machine    NICs of virtual machines, by unix sockets
//   ready      epoll, and the eventfd that wakes the poller
//   receive    read and recvmmsg into the arena
//   cut        trains into single datagrams or frames
//   delayed    frames that arrive later, for tests
//   refused_trains  trains of datagrams that the kernel accepts only one by one
//   transmit   write, writev and sendmmsg out of the memory
//   scheduler  which port is next
//   pace       when to spin or sleep
//   moderation when a TAP rests so that its frames gather
//   slice      how soon the thread runs when it is woken
//   calls      the three calls of every batch, by bare N-API
//   stats      what was done, and which errors there were
//   this file  the class as JavaScript sees it

mod calls;
mod cut;
mod delayed;
mod layout;
mod machine;
mod moderation;
mod pace;
mod ports;
mod ready;
mod receive;
mod refused_trains;
mod scheduler;
mod slice;
mod stats;
mod transmit;

use std::cell::RefCell;
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::time::Duration;

use napi::Env;
use napi::bindgen_prelude::{Object, This, Uint8Array};
use napi_derive::napi;
use nix::errno::Errno;
use nix::time::{ClockId, clock_gettime};

use self::layout::PollerLayout;
use self::machine::Machine;
use self::ports::{Kind, Reading};
use self::scheduler::Scheduler;
use self::stats::PollerStats;
use crate::daemon::priority;
use crate::node::error::{SystemError, SystemResult, errno_name};
use crate::node::memory::Memory;
use crate::node::promise::on_thread;
use crate::sockets::is_ipv6;

/// The kernel's limit for one message (UIO_MAXIOV).
const IOVECS_PER_MESSAGE: u32 = 1024;
/// The most frames of a super-frame that the engine sends at once (RUN_SEGMENTS_MAX).
const FRAMES_PER_TRAIN: usize = 64;

/// `poll`, `flush` and `woken` are defined for each instance (calls.rs). All other methods are here.
#[napi]
pub struct Poller {
    scheduler: Rc<RefCell<Scheduler>>,
}

#[napi(object)]
pub struct PortFailure {
    pub port: u32,
    pub error: String,
}

#[napi]
impl Poller {
    /// Must be called on the thread that will poll.
    #[napi(constructor, catch_unwind)]
    pub fn new(env: &Env, this: This) -> napi::Result<Self> {
        let opened = Scheduler::open().map_err(|error| error.into_js(env))?;
        let scheduler = Rc::new(RefCell::new(opened));
        calls::define(env, &this.object, &scheduler)?;
        priority::favour(priority::ENGINE_NICE);
        slice::shorten();
        Ok(Self { scheduler })
    }

    /// The eventfd that `wake` writes to.
    #[napi(getter)]
    pub fn wake_fd(&self) -> i32 {
        self.scheduler.borrow().wake_fd()
    }

    /// Sets the engine's memory and its layout.
    #[napi(catch_unwind)]
    pub fn attach(&self, env: &Env, memory: Uint8Array, layout: PollerLayout) -> napi::Result<()> {
        Memory::new(memory, env)
            .and_then(|memory| self.scheduler.borrow_mut().attach(memory, layout))
            .map_err(|error| error.into_js(env))
    }

    /// Receives this TAP's frames as `port`. The poller duplicates the descriptor, so the caller can close its own at any time.
    #[napi(catch_unwind)]
    pub fn add_tap(&self, env: &Env, port: u32, fd: i32) -> napi::Result<()> {
        let added = self.scheduler.borrow_mut().add(port, &[fd], Reading::EachTurn, |_| Ok(Kind::Tap));
        added.map_err(|error| error.into_js(env))
    }

    /// Says by which veth (`openVeth`) the port reaches its sandbox.
    #[napi(catch_unwind)]
    pub fn set_veth(&self, port: u32, veth: u32) {
        self.scheduler.borrow_mut().set_veth(port, veth);
    }

    /// Makes this poller tell the fast path that the engine runs.
    #[napi(catch_unwind)]
    pub fn write_heartbeats(&self) {
        self.scheduler.borrow_mut().beats = true;
    }

    /// Receives this packet socket's frames as `port`. `sender`: from `open_siblings`.
    #[napi(catch_unwind)]
    pub fn add_packet(&self, env: &Env, port: u32, fd: i32, sender: Option<i32>) -> napi::Result<()> {
        let fds: Vec<i32> = [fd].into_iter().chain(sender).collect();
        let added = self.scheduler.borrow_mut().add(port, &fds, Reading::EachTurn, |_| Ok(Kind::Packet));
        added.map_err(|error| error.into_js(env))
    }

    /// Receives a virtual machine's frames as `port`, through the socket from `openMachine` or a stream to the socket next to it.
    #[napi(catch_unwind)]
    pub fn add_machine(&self, env: &Env, port: u32, fd: i32) -> napi::Result<()> {
        let kind = |owned: &[OwnedFd]| Ok(Kind::Machine(Box::new(Machine::new(&owned[0])?)));
        let added = self.scheduler.borrow_mut().add(port, &[fd], Reading::EachTurn, kind);
        added.map_err(|error| error.into_js(env))
    }

    /// Adds sockets as `port`. The first receives, and the others send. A single socket does both.
    #[napi(catch_unwind)]
    pub fn add_udp(&self, env: &Env, port: u32, fds: Vec<i32>) -> napi::Result<()> {
        let added = self.scheduler.borrow_mut().add(port, &fds, Reading::EachTurn, |owned| sockets_kind(port, owned));
        added.map_err(|error| error.into_js(env))
    }

    /// Receives this socket's datagrams as `port`. Only reads it when epoll reports it, not in every turn.
    #[napi(catch_unwind)]
    pub fn add_quiet(&self, env: &Env, port: u32, fd: i32) -> napi::Result<()> {
        let kind = |owned: &[OwnedFd]| sockets_kind(port, owned);
        let added = self.scheduler.borrow_mut().add(port, &[fd], Reading::WhenReported, kind);
        added.map_err(|error| error.into_js(env))
    }

    /// Sends frames to this TAP or, if `is_socket`, through this packet socket or the sending end of `openHandover`. Another poller reads
    /// from it.
    #[napi(catch_unwind)]
    pub fn add_sender(&self, env: &Env, port: u32, fd: i32, is_socket: bool, sender: Option<i32>) -> napi::Result<()> {
        let kind = |_: &[OwnedFd]| Ok(if is_socket { Kind::Packet } else { Kind::Tap });
        let fds: Vec<i32> = [fd].into_iter().chain(sender).collect();
        let added = self.scheduler.borrow_mut().add(port, &fds, Reading::Never, kind);
        added.map_err(|error| error.into_js(env))
    }

    /// Receives what other pollers send through the other end of `openHandover`, as if this poller had received it on their ports.
    #[napi(catch_unwind)]
    pub fn add_handover(&self, env: &Env, port: u32, fd: i32) -> napi::Result<()> {
        let added = self.scheduler.borrow_mut().add(port, &[fd], Reading::EachTurn, |_| Ok(Kind::Handover));
        added.map_err(|error| error.into_js(env))
    }

    /// Stops polling `port` if it exists, and closes its duplicates on another thread, because they may be the last ones. Resolves when
    /// they are closed.
    #[napi(catch_unwind)]
    pub fn remove<'env>(&self, env: &'env Env, port: u32) -> napi::Result<Object<'env>> {
        let fds = self.scheduler.borrow_mut().take(port).map(|port| port.fds);
        on_thread(env, move || {
            drop(fds);
            Ok(())
        })
    }

    /// Stops polling `port`. The caller still has its descriptors.
    #[napi(catch_unwind)]
    pub fn release(&self, env: &Env, port: u32) -> napi::Result<()> {
        match self.scheduler.borrow_mut().take(port) {
            Some(_) => Ok(()),
            None => Err(SystemError::new("release", format!("port {port}"), Errno::ENXIO).into_js(env)),
        }
    }

    /// Doesn't read `port` for this time. Does nothing if the port is missing or has failed.
    #[napi(catch_unwind)]
    pub fn rest(&self, port: u32, us: u32) {
        self.scheduler.borrow_mut().rest(port, Duration::from_micros(us.into()));
    }

    /// The CPU time used by the calling thread.
    #[napi(catch_unwind)]
    pub fn cpu_ms(&self) -> f64 {
        clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(0.0, |time| Duration::from(time).as_secs_f64() * 1e3)
    }

    #[napi(catch_unwind)]
    pub fn set_spin_us(&self, us: u32) {
        self.scheduler.borrow_mut().pace.longest = Duration::from_micros(us.into());
    }

    /// Sends the datagrams of a train individually if all of them have the same length.
    #[napi(catch_unwind)]
    pub fn cut_equal_trains(&self, cut: bool) {
        self.scheduler.borrow_mut().cut_equal_trains(cut);
    }

    /// Immediately sends frames from and to `port` that a fault has delayed.
    #[napi(catch_unwind)]
    pub fn release_delayed(&self, port: u32) {
        if let Ok(port) = u16::try_from(port) {
            self.scheduler.borrow_mut().delayed().release(port);
        }
    }

    /// Sets how many bytes of such frames may wait.
    #[napi(catch_unwind)]
    pub fn set_delayed_bytes(&self, bytes: u32) {
        self.scheduler.borrow_mut().delayed().limit = bytes as usize;
    }

    /// The ports that have failed since the last call.
    #[napi(catch_unwind)]
    pub fn failed(&self) -> Vec<PortFailure> {
        let failures = self.scheduler.borrow_mut().ports.take_failures();
        let told = |(port, errno): (u16, Errno)| PortFailure { port: port.into(), error: errno_name(errno) };
        failures.into_iter().map(told).collect()
    }

    #[napi(catch_unwind)]
    pub fn stats(&self) -> PollerStats {
        self.scheduler.borrow().stats.report()
    }
}

/// All sockets of a port must have the same address family, because its peers' addresses are written in that family.
fn sockets_kind(port: u32, owned: &[OwnedFd]) -> SystemResult<Kind> {
    let ipv6 = is_ipv6(&owned[0])?;
    for fd in owned {
        if is_ipv6(fd)? != ipv6 {
            let object = format!("port {port} with sockets of two address families");
            return Err(SystemError::new("addUdp", object, Errno::EINVAL));
        }
    }
    Ok(Kind::Udp { ipv6 })
}

/// Wakes the poller that has this eventfd. Any thread may call this.
#[napi(catch_unwind)]
pub fn wake(env: &Env, wake_fd: i32) -> napi::Result<()> {
    let one = 1_u64;
    // SAFETY: the kernel reads eight bytes, the size of `one`.
    let written = unsafe { libc::write(wake_fd, (&raw const one).cast(), size_of::<u64>()) };
    match if written == -1 { Errno::last() } else { Errno::UnknownErrno } {
        // EAGAIN: the counter is full, so there are enough wakes.
        Errno::UnknownErrno | Errno::EAGAIN => Ok(()),
        errno => Err(SystemError::new("write", format!("eventfd {wake_fd}"), errno).into_js(env)),
    }
}
