// Holds published ports of the host, so that no other program takes them, and relays some of them to sandboxes. Rules can't translate
// between IPv6 clients and sandboxes that have only IPv4. So the relay speaks IPv4 to the sandbox, as Docker's userland proxy does. The
// sandbox sees the gateway instead of the client. `weft gvproxy` has all of its ports relayed, since its rules aren't the host's (outside.rs).
//
//   client ── [::]:8080, held ── relay ── 172.17.0.2:80     stream    a pair of connections; the end of one ends the other
//                                                           datagram  a socket for each client, until it is silent for a while
//
// One thread with an epoll instance serves all ports, so that no client delays the daemon. Calls from JavaScript change the same state
// under a lock, which the thread releases after each event. They take effect before they return: a released port is free.
//
// A port leads to one place or to none. When that changes, existing connections end, unless the sandbox still has their address. All ports
// share a limit on connections and clients, so these can't use up the daemon's file descriptors. When the limit is reached, each port keeps
// its share (`State::has_room`).

mod admitted;
mod datagram;
mod outside;
mod sockets;
mod state;
mod stream;

use std::collections::HashSet;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use napi::Env;
use napi_derive::napi;
use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollEvent, EpollFlags, EpollTimeout};

use crate::node::error::{SystemError, SystemResult};
use crate::node::service::{Begin, Service};
use admitted::Admitted;
use sockets::{bind_datagrams, listen};
use state::{Item, State, TcpPort, UdpPort};

type Token = u64;

const STACK_BYTES: usize = 256 * 1024;
const EVENTS: usize = 64;

struct Relay {
    epoll: Epoll,
    state: Mutex<State>,
    /// Callers waiting for the lock. The thread lets them go first.
    waiting: AtomicUsize,
}

static RELAY: Service<Relay> = Service::new();

/// Binds "tcp" or "udp" on an address in the daemon's namespace; IPv6 doesn't include IPv4. Clients are rejected until the port has a
/// destination. Returns a number that identifies the port in other calls.
#[napi(catch_unwind)]
pub fn hold_port(env: &Env, protocol: String, address: String, port: u32) -> napi::Result<f64> {
    hold(&protocol, &address, port).map(|token| token as f64).map_err(|error| error.into_js(env))
}

/// Sets the destination address and port of a held port; null means none. `kept` has other addresses of the same sandbox; existing
/// connections to them stay open. With `admitted`, new clients must be the host's own, or in one of these IPv6 subnets.
#[napi(catch_unwind)]
pub fn lead_port(
    env: &Env,
    held: f64,
    address: Option<String>,
    port: u32,
    kept: Option<Vec<String>>,
    admitted: Option<Vec<String>>,
) -> napi::Result<()> {
    let parsed = address.map(|text| match (text.parse(), u16::try_from(port)) {
        (Ok(address), Ok(port)) => Ok(SocketAddr::new(address, port)),
        _ => Err(SystemError::new("connect", format!("{text} port {port}"), Errno::EINVAL)),
    });
    let place = parsed.transpose().map_err(|error| error.into_js(env))?;
    if let Some(relay) = RELAY.running() {
        let kept: Vec<_> = kept.iter().flatten().filter_map(|text| text.parse().ok()).collect();
        relay.borrow().lead(held as Token, place, &kept, Admitted::of(admitted.as_deref()));
    }
    Ok(())
}

/// Releases the port and ends its connections.
#[napi(catch_unwind)]
pub fn release_port(held: f64) {
    if let Some(relay) = RELAY.running() {
        let mut state = relay.borrow();
        state.lead(held as Token, None, &[], Admitted::default());
        state.items.remove(&(held as Token));
    }
}

/// Limits connections and UDP clients, and sets how long a silent UDP client is remembered.
#[napi(catch_unwind)]
pub fn limit_relays(env: &Env, most: u32, udp_idle_ms: u32) -> napi::Result<()> {
    let relay = running().map_err(|error| error.into_js(env))?;
    let mut state = relay.borrow();
    state.most = most as usize;
    state.idle = Duration::from_millis(udp_idle_ms.into());
    Ok(())
}

/// The number of connections and UDP clients.
#[napi(catch_unwind)]
pub fn relayed() -> u32 {
    RELAY.running().map_or(0, |relay| relay.borrow().open as u32)
}

fn hold(protocol: &str, address: &str, port: u32) -> SystemResult<Token> {
    let object = format!("{address} port {port}");
    let refuse = || SystemError::new("bind", &object, Errno::EINVAL);
    let ip: IpAddr = address.parse().map_err(|_| refuse())?;
    let local = SocketAddr::new(ip, u16::try_from(port).map_err(|_| refuse())?);
    let relay = running()?;
    let item = match protocol {
        "tcp" => Item::Tcp(TcpPort {
            listener: listen(local, &object)?,
            place: None,
            admitted: Admitted::default(),
            pairs: HashSet::new(),
        }),
        "udp" => Item::Udp(UdpPort::new(bind_datagrams(local, &object)?)),
        _ => return Err(refuse()),
    };
    let mut state = relay.borrow();
    let token = state.number();
    let registered = match &item {
        Item::Tcp(port) => relay.watch(&port.listener, token, EpollFlags::EPOLLIN),
        Item::Udp(port) => relay.watch(&*port.socket, token, EpollFlags::EPOLLIN),
        Item::Pair(_) | Item::Session(_) => Ok(()),
    };
    registered.map_err(|errno| SystemError::new("epoll_ctl", &object, errno))?;
    state.items.insert(token, item);
    Ok(token)
}

fn running() -> SystemResult<&'static Relay> {
    RELAY.start(Begin {
        name: "weft-relay",
        stack_bytes: STACK_BYTES,
        share: |epoll| Relay { epoll, state: Mutex::new(State::new()), waiting: AtomicUsize::new(0) },
        serve,
    })
}

fn serve(relay: &'static Relay) {
    let mut events = [EpollEvent::empty(); EVENTS];
    let mut timeout = EpollTimeout::NONE;
    loop {
        let count = match relay.epoll.wait(&mut events, timeout) {
            Ok(count) => count,
            Err(Errno::EINTR) => 0,
            Err(_) => return,
        };
        for event in &events[..count] {
            relay.own().turn(relay, event.data(), event.events());
        }
        let unfinished = std::mem::take(&mut relay.own().again);
        for token in unfinished {
            relay.own().turn(relay, token, EpollFlags::empty());
        }
        timeout = relay.own().sweep();
    }
}

impl Relay {
    /// Locks the state for a call from JavaScript.
    fn borrow(&self) -> MutexGuard<'_, State> {
        self.waiting.fetch_add(1, Ordering::SeqCst);
        let state = self.lock();
        self.waiting.fetch_sub(1, Ordering::SeqCst);
        state
    }

    /// Locks the state for the thread.
    fn own(&self) -> MutexGuard<'_, State> {
        while self.waiting.load(Ordering::SeqCst) > 0 {
            thread::yield_now();
        }
        self.lock()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    fn watch(&self, fd: impl AsFd, token: Token, flags: EpollFlags) -> Result<(), Errno> {
        self.epoll.add(fd, EpollEvent::new(flags, token))
    }
}
