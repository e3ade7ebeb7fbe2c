// The hosts with which the programs may exchange new flows during an outage (native/bpf/outage.h). The programs bypass the host's firewall
// and routing rules, so a direction only counts once the engine has handed over a flow on it: that proves that they let VXLAN pass. It
// stops counting when a check of the path fails (paths.rs), when datagrams don't reach the engine, or when the host's firewall changes.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use napi_derive::napi;

use super::KERNEL;
use super::bpf::{delete, update};
use super::tables::Verdict;

/// An entry is written at most this often. PEER_RENEWAL_NS in outage.h is longer.
const RENEWAL: Duration = Duration::from_millis(500);

#[repr(C)]
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    remote: [u8; 4],
    is_incoming: u32,
}

#[repr(C)]
struct Peer {
    confirmed_ns: u64,
    doubted_ns: u64,
    remote: [u8; 4],
    local: [u8; 4],
    uplink: u32,
    ttl: u32,
    cookie: u32,
    udp_port: [u8; 2],
    port: u16,
}

pub struct Peers {
    map: OwnedFd,
    /// When each entry was written.
    written: Mutex<BTreeMap<Key, Duration>>,
}

impl Peers {
    pub fn new(map: OwnedFd) -> Self {
        Self { map, written: Mutex::default() }
    }

    fn written(&self) -> MutexGuard<'_, BTreeMap<Key, Duration>> {
        self.written.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    /// Notes that the engine has handed over this flow to or from another host. `cookie`: of this host's second port.
    pub fn confirm(&self, verdict: &Verdict, cookie: u32, now: Duration) {
        let Verdict { remote, local, uplink, ttl, udp_port, .. } = *verdict;
        let is_incoming = verdict.veth != 0;
        let key = Key { remote, is_incoming: is_incoming.into() };
        let mut written = self.written();
        if written.get(&key).is_some_and(|at| now < *at + RENEWAL) {
            return;
        }
        // Nothing would notice that the other host's second port closes, so bridged flows don't use it.
        let (cookie, port) = if is_incoming { (cookie, verdict.from) } else { (0, verdict.to) };
        let confirmed_ns = now.as_nanos() as u64;
        let peer = Peer { confirmed_ns, doubted_ns: 0, remote, local, uplink, ttl: ttl.into(), cookie, udp_port, port };
        if update(self.map.as_raw_fd(), &key, &peer).is_ok() {
            written.insert(key, now);
        }
    }

    /// Closes both directions. None: of all hosts.
    pub fn forget(&self, remote: Option<Ipv4Addr>) {
        self.written().retain(|key, _| {
            remote.is_some_and(|one| one.octets() != key.remote) || delete(self.map.as_raw_fd(), key).is_err()
        });
    }
}

/// Call this when the host's firewall or addresses have changed. Each path counts again with its next flow.
#[napi(catch_unwind)]
pub fn forget_peers() {
    if let Some(kernel) = KERNEL.get() {
        kernel.peers.forget(None);
    }
}
