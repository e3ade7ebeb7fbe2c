// To which other hosts the kernel may forward. The engine's datagrams pass the host's routing rules, firewall and address translation, and
// those of the programs don't. So the programs only take over while all of that makes no difference:
//
//   the engine sends a flow's packet ─> the kernel reports the frame that left (sockets/departures.rs) ─> the programs would send the same?
//
// Each flow between hosts passes the engine once a second, so the check needs no datagrams of its own, and doesn't have to understand
// anybody's rules. Flows from a host also wait for it, because the host's firewall may only accept them on the interface that it sends by.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use napi_derive::napi;

use super::uplinks;
use crate::netlink::filters::has_classes;
use crate::netlink::ipsec::has_ipsec_policies;
use crate::netlink::lookup::next_mac;
use crate::netlink::socket::Netlink;
use crate::netlink::veths::{is_ethernet, name_of};
use crate::node::error::SystemResult;
use crate::sockets::departures::{self, Departure, Sent};
use crate::sockets::local_port;

/// A path is checked again after this time, which is shorter than the lease of its flows.
const AGAIN: Duration = Duration::from_millis(900);
/// The same if the kernel has reported nothing.
const AGAIN_UNANSWERED: Duration = Duration::from_millis(100);
/// How long a result lets flows into the kernel. Flows from the other host are renewed at any time between two checks.
const VALID: Duration = Duration::from_millis(1500);
/// How long a result is shown after the last traffic.
const SHOWN: Duration = Duration::from_secs(600);
const OBJECT: &str = "the path to another host";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Path {
    pub remote: Ipv4Addr,
    pub local: Ipv4Addr,
}

/// How the programs send on a path.
#[derive(Clone, Copy, Default)]
pub struct Uplink {
    pub index: u32,
    pub ttl: u8,
    /// Of this host's second port, or 0.
    pub cookie: u32,
}

struct Checked {
    /// Or why the engine has to forward. None: the kernel has reported nothing yet.
    outcome: Option<Result<Uplink, String>>,
    at: Instant,
    next: Instant,
    is_unanswered: bool,
}

static PATHS: Mutex<BTreeMap<Path, Checked>> = Mutex::new(BTreeMap::new());
/// Workers share the sending sockets, and would read each other's reports.
static IS_CHECKING: AtomicBool = AtomicBool::new(false);

fn paths() -> MutexGuard<'static, BTreeMap<Path, Checked>> {
    PATHS.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

/// None: flows on this path stay with the engine.
pub fn uplink_of(path: &Path) -> Option<Uplink> {
    let uplink = *paths().get(path).filter(|one| one.at.elapsed() < VALID)?.outcome.as_ref()?.as_ref().ok()?;
    Some(Uplink { cookie: uplinks::cookie()?, ..uplink })
}

/// Notes whether the other host answers on its second port.
pub fn note_answer(path: &Path, answers: bool) {
    if let Some(one) = paths().get_mut(path) {
        one.is_unanswered = !answers;
    }
}

/// The hosts that don't, among those that have had traffic lately.
#[napi(catch_unwind)]
pub fn unanswered_paths() -> Vec<String> {
    let is_shown = |one: &Checked| one.is_unanswered && matches!(one.outcome, Some(Ok(_))) && one.at.elapsed() < SHOWN;
    paths().iter().filter(|(_, one)| is_shown(one)).map(|(path, _)| path.remote.to_string()).collect()
}

#[napi(object)]
pub struct RefusedPath {
    /// The other host's address.
    pub address: String,
    pub reason: String,
}

/// The hosts whose flows stay with the engine, among those that have had traffic lately.
#[napi(catch_unwind)]
pub fn refused_paths() -> Vec<RefusedPath> {
    let all = paths();
    // This host may have had another address before.
    let is_last = |path: &Path, at| all.iter().all(|(other, one)| other.remote != path.remote || one.at <= at);
    let refused = all.iter().filter_map(|(path, one)| {
        let reason = one.outcome.clone()?.err()?;
        (one.at.elapsed() < SHOWN && is_last(path, one.at))
            .then(|| RefusedPath { address: path.remote.to_string(), reason })
    });
    refused.collect()
}

/// The check of a path, from before the engine's datagram is sent until its report is read. There is one at a time.
pub struct Check {
    path: Path,
    port: u16,
}

impl Check {
    /// None: it isn't due. `port`: where the other host listens.
    pub fn begin(path: Path, port: u16) -> Option<Self> {
        let now = Instant::now();
        let is_due = paths().get(&path).is_none_or(|one| one.next <= now) && uplinks::are_connected();
        if !is_due || IS_CHECKING.swap(true, Ordering::Acquire) {
            return None;
        }
        let mut all = paths();
        if !all.contains_key(&path) {
            all.retain(|_, one| one.at.elapsed() < SHOWN);
        }
        all.entry(path).or_insert(Checked { outcome: None, at: now, next: now, is_unanswered: false }).next =
            now + AGAIN_UNANSWERED;
        Some(Self { path, port })
    }

    pub fn remote(&self) -> SocketAddrV4 {
        SocketAddrV4::new(self.path.remote, self.port)
    }

    /// Has to run in the host's namespace.
    pub fn finish(self, sent: &Sent) {
        let Some(departure) = departures::next(sent.fd) else {
            // The host has dropped it, or hasn't sent it yet. An earlier success says nothing any more.
            paths().entry(self.path).and_modify(|one| one.outcome = one.outcome.take().filter(Result::is_err));
            return;
        };
        departures::forget(sent.fd);
        let outcome = self.judge(sent, &departure).unwrap_or_else(|error| Err(error.to_string()));
        let at = Instant::now();
        paths().entry(self.path).and_modify(|one| (one.outcome, one.at, one.next) = (Some(outcome), at, at + AGAIN));
    }

    fn judge(&self, sent: &Sent, departure: &Departure) -> SystemResult<Result<Uplink, String>> {
        let Departure { interface: index, headers } = *departure;
        let netlink = &mut Netlink::open()?;
        let name = name_of(netlink, index, OBJECT)?.unwrap_or_default();
        if !is_ethernet(netlink, index, OBJECT)? {
            return Ok(Err(format!("the route leads through {name}, which isn't an Ethernet interface")));
        }
        // Policies may also demand IPsec of what arrives.
        if has_ipsec_policies()? {
            return Ok(Err("this host has IPsec policies".to_owned()));
        }
        let source = SocketAddrV4::new(self.path.local, local_port(sent.fd, OBJECT)?);
        if let Some(reason) = difference(&headers, source, self.remote(), sent.tos) {
            return Ok(Err(reason));
        }
        if next_mac(netlink, self.path.remote, self.path.local, index)?.is_none_or(|mac| mac != headers[..6]) {
            return Ok(Err(format!("a routing rule of this host sends VXLAN to another next hop, on {name}")));
        }
        // The report doesn't show what firewall rules have set for these queues.
        if has_classes(netlink, index, OBJECT)? {
            return Ok(Err(format!("{name} has a qdisc with classes, which firewall rules may choose")));
        }
        uplinks::hook(netlink, index)?;
        Ok(Ok(Uplink { index, ttl: headers[22], cookie: 0 }))
    }
}

impl Drop for Check {
    fn drop(&mut self) {
        IS_CHECKING.store(false, Ordering::Release);
    }
}

/// Says what the host has changed in the headers of a datagram.
fn difference(
    frame: &[u8; departures::HEADER_BYTES],
    source: SocketAddrV4,
    destination: SocketAddrV4,
    tos: u8,
) -> Option<String> {
    let end = |address: usize, port: usize| {
        let ip = Ipv4Addr::new(frame[address], frame[address + 1], frame[address + 2], frame[address + 3]);
        SocketAddrV4::new(ip, u16::from_be_bytes([frame[port], frame[port + 1]]))
    };
    let (from, to) = (end(26, 34), end(30, 36));
    if frame[12..15] != [0x08, 0x00, 0x45] || i32::from(frame[23]) != libc::IPPROTO_UDP {
        Some("this host adds headers to VXLAN".to_owned())
    } else if from.ip() != source.ip() {
        Some(format!("a NAT rule of this host changes the source of VXLAN to {}", from.ip()))
    } else if from != source {
        Some("a NAT rule of this host changes the source port of VXLAN".to_owned())
    } else if to != destination {
        Some(format!("a NAT rule of this host changes the destination of VXLAN to {to}"))
    } else if frame[15] != tos {
        Some("a firewall rule of this host changes the DSCP of VXLAN".to_owned())
    } else {
        None
    }
}
