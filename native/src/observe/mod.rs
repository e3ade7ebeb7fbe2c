// Attaches the programs of native/bpf/observe.c to a cgroup, and reads what has changed in their tables. The programs are attached by links,
// so the kernel removes them when this process ends, however it ends.

mod ring;

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::net::Ipv6Addr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use napi::Env;
use napi::bindgen_prelude::{Buffer, Object};
use napi_derive::napi;
use nix::errno::Errno;

use self::ring::{Mapping, Ring};
use crate::fast_path::{bpf, object};
use crate::node::error::{SystemError, SystemResult};
use crate::node::promise::on_thread;

const OBJECT: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/observe.o"));
const RING_BYTES: usize = 1 << 20;
const ANSWER_HEADER_BYTES: usize = 16;
/// Half of the programs' limit. Beyond this, a cgroup's idle outbound edges go early, so a new server still gets one among many peers.
const KEPT_EDGES: usize = 256;

#[repr(C)]
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Edge {
    cgroup: u64,
    peer: [u8; 16],
    local: [u8; 16],
    port: u16,
    protocol: u8,
    is_inbound: u8,
    is_private: u32,
}

#[repr(C)]
#[derive(Clone, Copy, Default, PartialEq)]
struct Counts {
    sent: u64,
    received: u64,
    attempts: u32,
    connections: u32,
    resets: u32,
    share: u16,
    local_port: u16,
}

#[repr(C)]
#[derive(Default)]
struct Group {
    is_ignored: u32,
    reading: u32,
    answer_bytes: u32,
    edges: [u32; 4],
    granted: u32,
    after_answers: u32,
}

#[repr(C)]
struct State {
    parent: AtomicU64,
    level: AtomicU32,
    reading: AtomicU32,
    missed: AtomicU64,
}

/// What an edge has counted since the previous reading.
#[napi(object)]
pub struct ObservedEdge {
    pub cgroup: f64,
    pub is_inbound: bool,
    pub local: String,
    pub local_port: u32,
    pub peer: String,
    pub is_private: bool,
    pub protocol: u32,
    pub port: u32,
    pub sent_bytes: f64,
    pub received_bytes: f64,
    pub attempts: u32,
    pub connections: u32,
    pub resets: u32,
}

#[napi(object)]
pub struct ObservedAnswer {
    pub cgroup: f64,
    pub is_stream: bool,
    pub is_local: bool,
    pub is_resolver: bool,
    pub message: Buffer,
}

#[napi(object)]
pub struct Observed {
    pub edges: Vec<ObservedEdge>,
    pub answers: Vec<ObservedAnswer>,
    pub missed_packets: f64,
}

struct Observer {
    _links: [OwnedFd; 2],
    edges: OwnedFd,
    groups: OwnedFd,
    state: Mapping,
    answers: Ring,
    /// The counts of the previous reading, and when they last changed.
    known: HashMap<Edge, (Counts, Instant)>,
    ignored: HashSet<u64>,
}

fn text(address: [u8; 16]) -> String {
    if address == [0; 16] { String::new() } else { Ipv6Addr::from(address).to_canonical().to_string() }
}

fn change(edge: &Edge, now: &Counts, before: &Counts) -> ObservedEdge {
    ObservedEdge {
        cgroup: edge.cgroup as f64,
        is_inbound: edge.is_inbound != 0,
        local: text(edge.local),
        local_port: now.local_port.into(),
        peer: text(edge.peer),
        is_private: edge.is_private != 0,
        protocol: edge.protocol.into(),
        port: edge.port.into(),
        sent_bytes: now.sent.wrapping_sub(before.sent) as f64,
        received_bytes: now.received.wrapping_sub(before.received) as f64,
        attempts: now.attempts.wrapping_sub(before.attempts),
        connections: now.connections.wrapping_sub(before.connections),
        resets: now.resets.wrapping_sub(before.resets),
    }
}

fn answer(record: &[u8]) -> Option<ObservedAnswer> {
    let cgroup = u64::from_ne_bytes(record.get(..8)?.try_into().ok()?) as f64;
    let length = u32::from_ne_bytes(record.get(8..12)?.try_into().ok()?) as usize;
    let message = record.get(ANSWER_HEADER_BYTES..)?.get(..length)?.to_vec().into();
    let [is_stream, is_local, is_resolver] = [12, 13, 14].map(|at| record[at] != 0);
    Some(ObservedAnswer { cgroup, is_stream, is_local, is_resolver, message })
}

impl Observer {
    fn attach(folder: &str, ignored: &[f64]) -> SystemResult<Self> {
        let cgroup = File::open(folder).map_err(|error| SystemError::io("open", folder, &error))?;
        let parent = cgroup.metadata().map_err(|error| SystemError::io("fstat", folder, &error))?.ino();
        let mut loaded = object::load(OBJECT, 0)?;
        let (edges, groups) = (loaded.map("edges")?, loaded.map("groups")?);
        let state = Mapping::of(&loaded.map("states")?, 0, size_of::<State>(), libc::PROT_READ | libc::PROT_WRITE)?;
        // SAFETY: the map has one State.
        unsafe { state.at::<State>(0) }.parent.store(parent, Ordering::Relaxed);
        let answers = Ring::of(&loaded.map("answers")?, RING_BYTES)?;
        let ignored: HashSet<u64> = ignored.iter().map(|cgroup| *cgroup as u64).collect();
        ignored.iter().for_each(|cgroup| ignore(&groups, *cgroup));
        let mut link = |name: &str, hook: bpf::Hook| {
            bpf::link(&loaded.program(name)?, cgroup.as_raw_fd(), hook)
                .map_err(|errno| SystemError::new("BPF_LINK_CREATE", folder, errno))
        };
        let _links = [link("received", bpf::Hook::SocketReceives)?, link("sent", bpf::Hook::SocketSends)?];
        Ok(Self { _links, edges, groups, state, answers, known: HashMap::new(), ignored })
    }

    fn read(&mut self, ignored: &[f64], gone: &[f64], idle: Duration) -> SystemResult<Observed> {
        for cgroup in ignored.iter().map(|cgroup| *cgroup as u64) {
            ignore(&self.groups, cgroup);
            self.ignored.insert(cgroup);
        }
        let gone: HashSet<u64> = gone.iter().map(|cgroup| *cgroup as u64).collect();
        let (now, mut edges, mut stale) = (Instant::now(), Vec::new(), Vec::new());
        bpf::each_entry(self.edges.as_raw_fd(), |edge: &Edge, counts: &Counts| {
            let (before, changed_at) = self.known.entry(*edge).or_insert((Counts::default(), now));
            if self.ignored.contains(&edge.cgroup) || gone.contains(&edge.cgroup) {
                stale.push(*edge);
            } else if counts != before {
                edges.push(change(edge, counts, before));
                (*before, *changed_at) = (*counts, now);
            } else if now - *changed_at >= idle {
                stale.push(*edge);
            }
        })
        .map_err(|errno| SystemError::new("BPF_MAP_LOOKUP_BATCH", "edges", errno))?;
        let stale = self.with_surplus(stale, now);
        self.remove(&stale, &gone).map_err(|errno| SystemError::new("BPF_MAP_DELETE_ELEM", "edges", errno))?;
        // After the edges, so that the lookup of each connection is in this reading or an earlier one.
        let mut answers = Vec::new();
        self.answers.drain(|record| answers.extend(answer(record)));
        // SAFETY: the map has one State.
        let state = unsafe { self.state.at::<State>(0) };
        state.reading.fetch_add(1, Ordering::Relaxed);
        Ok(Observed { edges, answers, missed_packets: state.missed.swap(0, Ordering::Relaxed) as f64 })
    }

    /// Adds to `stale` the outbound edges beyond KEPT_EDGES that have been idle longest. Those that have changed `now` stay.
    fn with_surplus(&self, stale: Vec<Edge>, now: Instant) -> HashSet<Edge> {
        let mut stale: HashSet<Edge> = stale.into_iter().collect();
        let mut shares: HashMap<(u64, u16), Vec<(Instant, &Edge)>> = HashMap::new();
        for (edge, (counts, changed_at)) in &self.known {
            if edge.is_inbound == 0 && !stale.contains(edge) {
                shares.entry((edge.cgroup, counts.share)).or_default().push((*changed_at, edge));
            }
        }
        for edges in shares.values_mut().filter(|edges| edges.len() > KEPT_EDGES) {
            edges.sort_unstable_by_key(|(changed_at, _)| *changed_at);
            let oldest = &edges[..edges.len() - KEPT_EDGES];
            stale.extend(oldest.iter().filter(|(changed_at, _)| *changed_at != now).map(|(_, edge)| **edge));
        }
        stale
    }

    /// Removes edges and cgroups, and gives the edges' room back to their cgroups.
    fn remove(&mut self, stale: &HashSet<Edge>, gone: &HashSet<u64>) -> Result<(), Errno> {
        let mut groups: HashMap<u64, Group> = HashMap::new();
        for edge in stale {
            bpf::delete(self.edges.as_raw_fd(), edge)?;
            self.known.remove(edge);
            if !self.ignored.contains(&edge.cgroup) && !gone.contains(&edge.cgroup) {
                groups.entry(edge.cgroup).or_default();
            }
        }
        // Counted anew instead of subtracted, so that a race with the programs is corrected the next time.
        if !groups.is_empty() {
            for (edge, (counts, _)) in &self.known {
                groups.entry(edge.cgroup).and_modify(|group| group.edges[counts.share as usize & 3] += 1);
            }
            self.known.shrink_to(self.known.len() * 2);
        }
        for (cgroup, group) in &groups {
            // If the table is full, the programs count what they miss.
            let _ = bpf::update(self.groups.as_raw_fd(), cgroup, group);
        }
        for cgroup in gone {
            self.ignored.remove(cgroup);
            bpf::delete(self.groups.as_raw_fd(), cgroup)?;
        }
        Ok(())
    }
}

fn ignore(groups: &OwnedFd, cgroup: u64) {
    // If the table is full, the programs can't add the cgroup either.
    let _ = bpf::update(groups.as_raw_fd(), &cgroup, &Group { is_ignored: 1, ..Group::default() });
}

fn observer() -> MutexGuard<'static, Option<Observer>> {
    static OBSERVER: Mutex<Option<Observer>> = Mutex::new(None);
    OBSERVER.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Observes the children of this cgroup, instead of those of an earlier call.
#[napi(catch_unwind)]
pub fn start_observing(env: &Env, folder: String, ignored: Vec<f64>) -> napi::Result<Object<'_>> {
    on_thread(env, move || Observer::attach(&folder, &ignored).map(|attached| *observer() = Some(attached)))
}

#[napi(catch_unwind)]
pub fn stop_observing(env: &Env) -> napi::Result<Object<'_>> {
    on_thread(env, || {
        *observer() = None;
        Ok(())
    })
}

/// Returns what has changed. Removes the edges of `ignored` and `gone` cgroups, and those that haven't changed for `idle_ms`.
#[napi(catch_unwind)]
pub fn read_observed(env: &Env, ignored: Vec<f64>, gone: Vec<f64>, idle_ms: u32) -> napi::Result<Object<'_>> {
    on_thread(env, move || match observer().as_mut() {
        Some(observer) => observer.read(&ignored, &gone, Duration::from_millis(idle_ms.into())),
        None => Err(SystemError::new("read", "the observed connections", Errno::ENOENT)),
    })
}
