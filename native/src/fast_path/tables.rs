// What the programs of native/bpf read and write: known flows, the generations of networks, and counts. The structures are those of
// shared.h.

use std::collections::HashMap;
use std::fs::read_to_string;
use std::mem::transmute;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::ptr::{NonNull, null_mut};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use nix::errno::Errno;
use nix::time::{ClockId, clock_gettime};

use super::bpf::{delete, lookup, update};
use super::paths::{Path, Uplink};
use super::{Attachment, take_map};
use crate::node::error::{SystemError, SystemResult};
use crate::node::layout::{
    FAST_BACKEND, FAST_CHANGE, FAST_COOKIE, FAST_COOKIE_MAX, FAST_DESTINATION, FAST_DOMAIN, FAST_GENERATION,
    FAST_HEADER_LENGTH, FAST_IS_IPV6, FAST_LENGTH, FAST_MACS, FAST_MAY_END, FAST_MTU, FAST_NEW_ADDRESS, FAST_NEW_MACS,
    FAST_PORT, FAST_PROTOCOL, FAST_REMOTE, FAST_SOURCE, FAST_TAKEN_BACK, FAST_TO_PORT, FAST_TRANSPORT_PORTS,
    FAST_UDP_PORT, FAST_UNANSWERED, FAST_VIP_DOMAIN, FAST_VIP_GENERATION, FAST_VNI,
};
use crate::node::memory::{Integer, Region};

/// `networks` has one for each of the engine's bridge domains, `counts` one for each of its ports, and `members` one for each member of
/// a service.
const NETWORKS: usize = 4096;
const PORTS: u32 = 4096;
/// The engine judges each flow again after this time, and has as long to do so. It remembers silent connections for longer.
const LEASE: Duration = Duration::from_secs(60);
/// The same for flows to and from other hosts. These pass the host's firewall, routing rules and IPsec policies only on their way from and
/// to the engine, and their MACs may be learned.
const REMOTE_LEASE: Duration = Duration::from_secs(1);
/// The same for flows to and from services. The engine forgets some of them after 10 s of silence (FLOW_ENDED_S in wasm/shared/limits.ts).
const SERVICE_LEASE: Duration = Duration::from_secs(4);
/// As in shared.h.
const FROM_VNI: u32 = 0x8000_0000;
pub const TO_MEMBER: u16 = 1;
/// Up to 65535.
const ENTROPY_PORT_MIN: u16 = 49152;
/// Azure drops UDP from this port. As in src/net/source-ports.ts.
const RESERVED_PORT: u16 = 65330;
const PROCESSORS: &str = "/sys/devices/system/cpu/possible";

#[repr(C)]
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Key {
    /// Or FROM_VNI with the VNI, for flows from other hosts.
    pub veth: u32,
    pub ports: u32,
    pub source: [u8; 16],
    pub destination: [u8; 16],
    pub protocol: u32,
    pub is_ipv6: u32,
}

#[repr(C)]
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Verdict {
    pub veth: u32,
    pub generation: u32,
    pub macs: [u32; 3],
    pub network: u16,
    pub mtu: u16,
    pub from: u16,
    pub to: u16,
    /// Both as in the packet, like the addresses.
    pub source_port: [u8; 2],
    pub udp_port: [u8; 2],
    pub remote: [u8; 4],
    pub local: [u8; 4],
    pub vni: u32,
    pub uplink: u32,
    pub address: [u8; 16],
    pub new_macs: [u32; 3],
    pub change: u16,
    pub vip_network: u16,
    pub vip_generation: u32,
    pub member: u32,
    pub ttl: u16,
    pub may_end: u16,
    pub cookie: u32,
}

#[repr(C)]
struct Network {
    generation: AtomicU32,
    is_plain: AtomicU32,
    complete: AtomicU32,
    vni: AtomicU32,
    mtu: AtomicU32,
    unused: u32,
}

#[repr(C)]
#[derive(Clone, Copy, Default)]
pub struct Flow {
    pub verdict: Verdict,
    pub checksum: u64,
    pub renew_ns: u64,
    pub until_ns: u64,
    pub asked_ns: u64,
    pub packets: u64,
    pub bytes: u64,
    pub burst_ns: u64,
    pub burst_packets: u64,
    pub burst_answers: u64,
    pub busy_ns: u64,
}

impl Flow {
    /// An entry that is good for `lease` from `now` on.
    fn new(key: Key, verdict: Verdict, now: Duration, lease: Duration) -> Self {
        // SAFETY: both are integers without padding, and the compiler compares the sizes.
        let (key_words, words) = unsafe { (transmute::<Key, [u64; 6]>(key), transmute::<Verdict, [u64; 12]>(verdict)) };
        let checksum = key_words.into_iter().chain(words).fold(0_u64, |sum, word| {
            let mixed = (sum ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            mixed ^ mixed >> 32
        });
        let (renew_ns, until_ns) = ((now + lease).as_nanos() as u64, (now + 2 * lease).as_nanos() as u64);
        Self { verdict, checksum, renew_ns, until_ns, ..Self::default() }
    }

    /// Reports whether the entry is fresh, and says the same as this one. Packets that were under way to the engine lead to further records.
    fn is_like(&self, other: &Self, now: Duration) -> bool {
        u128::from(self.renew_ns) > now.as_nanos() && self.verdict == other.verdict
    }
}

/// Packets and bytes that a port's sandbox sent and received.
#[repr(C)]
#[derive(Clone, Copy, Default)]
pub struct Count {
    pub rx_packets: u64,
    pub rx_bytes: u64,
    pub tx_packets: u64,
    pub tx_bytes: u64,
}

pub struct Tables {
    pub flows: OwnedFd,
    counts: OwnedFd,
    members: OwnedFd,
    transmits: OwnedFd,
    networks: NonNull<Network>,
    processors: usize,
}
// SAFETY: `networks` is a mapping that lasts as long as the process, and its entries are atomic.
unsafe impl Send for Tables {}
// SAFETY: as above.
unsafe impl Sync for Tables {}

impl Tables {
    pub fn new(maps: &mut HashMap<String, OwnedFd>) -> SystemResult<Self> {
        let mut take = |name: &str| take_map(maps, name);
        Ok(Self {
            flows: take("flows")?,
            counts: take("counts")?,
            members: take("members")?,
            transmits: take("transmits")?,
            networks: map_memory(&take("networks")?, NETWORKS)?,
            processors: processors(),
        })
    }

    /// Makes the programs transmit frames on veths from now on, instead of handing them to the other end.
    pub fn transmit_on_veths(&self) -> SystemResult<()> {
        update(self.transmits.as_raw_fd(), &0_u32, &1_u32)
            .map_err(|errno| SystemError::new("BPF_MAP_UPDATE_ELEM", "transmits", errno))
    }

    /// Runs `work` while the table has this flow.
    pub fn with_flow<T>(&self, key: Key, verdict: Verdict, work: impl FnOnce() -> SystemResult<T>) -> SystemResult<T> {
        let refused = |errno| SystemError::new("BPF_MAP_UPDATE_ELEM", "flows", errno);
        update(self.flows.as_raw_fd(), &key, &Flow::new(key, verdict, monotonic(), LEASE)).map_err(refused)?;
        let outcome = work();
        delete(self.flows.as_raw_fd(), &key).map_err(refused)?;
        outcome
    }

    fn network(&self, number: u32) -> &Network {
        // SAFETY: the mapping has NETWORKS values.
        unsafe { self.networks.add(number as usize % NETWORKS).as_ref() }
    }

    /// The next generation of a network: from now on, none of its flows is known.
    pub fn raise(&self, network: u32) -> u32 {
        self.network(network).generation.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// Only flows of plain networks go to other hosts, or come from there.
    pub fn set_plain(&self, network: u32, is_plain: bool) {
        self.network(network).is_plain.store(is_plain.into(), Ordering::SeqCst);
    }

    /// Lets the programs bridge a network during an outage, for as long as it has this generation.
    pub fn complete(&self, network: u32, generation: u32, vni: u32, mtu_bytes: u32) {
        let network = self.network(network);
        network.vni.store(vni, Ordering::SeqCst);
        network.mtu.store(mtu_bytes, Ordering::SeqCst);
        network.complete.store(generation.wrapping_add(1), Ordering::SeqCst);
    }

    /// Removes the flows that the engine takes back in its log. Has to happen before the frames of the same batch are sent: their answers
    /// may already need the engine. `replace` is called before an entry is removed. Returns the last record of each flow.
    pub fn take_back(
        &self,
        memory: &Region,
        log: u32,
        attachment_of: impl Fn(u16) -> Option<Attachment>,
        replace: impl Fn(&Key, &Flow),
    ) -> HashMap<Key, u32> {
        let mut taken = HashMap::new();
        for (index, record) in records(memory, log).filter(|(_, record)| record.is_taken_back()) {
            let Some(key) = record.key(&attachment_of) else { continue };
            if let Some(former) = self.flow(&key) {
                replace(&key, &former);
                let _ = delete(self.flows.as_raw_fd(), &key);
            }
            taken.insert(key, index);
        }
        taken
    }

    /// Adds the flows that the engine has recorded in its memory at `log`, and empties the log. `taken`: what `take_back` has returned.
    /// `uplink_of`: how the kernel may send on a path to another host. `replace` is called before an entry is replaced, and `confirm`
    /// for each flow to or from another host, with the cookie of this host's second port and the time.
    pub fn remember(
        &self,
        memory: &Region,
        log: u32,
        taken: &HashMap<Key, u32>,
        attachment_of: impl Fn(u16) -> Option<Attachment>,
        uplink_of: impl Fn(&Path) -> Option<Uplink>,
        (replace, confirm): (impl Fn(&Key, &Flow), impl Fn(&Verdict, u32, Duration)),
    ) {
        let now = monotonic();
        for (index, record) in records(memory, log).filter(|(_, record)| !record.is_taken_back()) {
            // A flow that the kernel can't take stays with the engine. So does one for which it has no memory.
            if let Some((key, mut flow, uplink)) = record.read(now, &attachment_of, &uplink_of)
                && taken.get(&key).is_none_or(|last| *last < index)
            {
                if uplink.index != 0 {
                    confirm(&flow.verdict, uplink.cookie, now);
                }
                if let Some(former) = self.flow(&key) {
                    if former.is_like(&flow, now) {
                        continue;
                    }
                    flow.busy_ns = former.busy_ns;
                    replace(&key, &former);
                }
                let _ = update(self.flows.as_raw_fd(), &key, &flow);
            }
        }
        memory.write(log, 0_u32);
    }

    fn flow(&self, key: &Key) -> Option<Flow> {
        let mut flow = [Flow::default()];
        lookup(self.flows.as_raw_fd(), key, &mut flow).ok().map(|()| flow[0])
    }

    /// What the kernel has forwarded for a port. Numbers above those of ports are for members of services.
    pub fn count(&self, number: u32) -> Count {
        if number >= PORTS {
            let mut count = [Count::default()];
            let _ = lookup(self.members.as_raw_fd(), &(number - PORTS), &mut count);
            return count[0];
        }
        let mut each = vec![Count::default(); self.processors];
        if lookup(self.counts.as_raw_fd(), &number, &mut each).is_err() {
            return Count::default();
        }
        each.iter().fold(Count::default(), |sum, one| Count {
            rx_packets: sum.rx_packets + one.rx_packets,
            rx_bytes: sum.rx_bytes + one.rx_bytes,
            tx_packets: sum.tx_packets + one.tx_packets,
            tx_bytes: sum.tx_bytes + one.tx_bytes,
        })
    }

    /// `number`: as for `count`.
    pub fn forget_count(&self, number: u32) {
        if number >= PORTS {
            let _ = update(self.members.as_raw_fd(), &(number - PORTS), &Count::default());
        } else {
            let none = vec![Count::default(); self.processors];
            let _ = update(self.counts.as_raw_fd(), &number, &none[..]);
        }
    }
}

/// The paths on which the engine is about to send flows that it has recorded at `log`, each with the other host's UDP port.
pub fn outgoing_paths(
    memory: &Region,
    log: u32,
    attachment_of: impl Fn(u16) -> Option<Attachment>,
) -> impl Iterator<Item = (Path, u16)> {
    records(memory, log).filter(|(_, record)| !record.is_taken_back()).filter_map(move |(_, record)| {
        let Attachment::Veth(_) = attachment_of(record.field(FAST_PORT)?)? else { return None };
        let Attachment::Underlay(local) = attachment_of(record.field(FAST_TO_PORT)?)? else { return None };
        Some((record.path(local)?, record.field(FAST_UDP_PORT)?))
    })
}

/// The paths of which the records at `log` say whether the other host answers on its second port.
pub fn second_ports(
    memory: &Region,
    log: u32,
    attachment_of: impl Fn(u16) -> Option<Attachment>,
) -> impl Iterator<Item = (Path, bool)> {
    records(memory, log).filter_map(move |(_, record)| {
        let cookie = record.field::<u32>(FAST_COOKIE).filter(|cookie| *cookie != 0)?;
        let Attachment::Underlay(local) = attachment_of(record.field(FAST_TO_PORT)?)? else { return None };
        Some((record.path(local)?, cookie != FAST_UNANSWERED as u32))
    })
}

/// The records in the engine's log.
fn records(memory: &Region, log: u32) -> impl Iterator<Item = (u32, Record<'_>)> {
    let count = memory.read::<u32>(log).unwrap_or(0);
    (0..count)
        .map(move |index| (index, Record { memory, at: log + FAST_HEADER_LENGTH as u32 + index * FAST_LENGTH as u32 }))
}

/// A record of the engine, see FAST_LOG in wasm/shared/abi.ts.
struct Record<'a> {
    memory: &'a Region,
    at: u32,
}

impl Record<'_> {
    fn field<T: Integer>(&self, field: i32) -> Option<T> {
        self.memory.read(self.at + field as u32)
    }

    fn is_taken_back(&self) -> bool {
        self.field(FAST_CHANGE) == Some(FAST_TAKEN_BACK as u32)
    }

    fn key(&self, attachment_of: &impl Fn(u16) -> Option<Attachment>) -> Option<Key> {
        let veth = match attachment_of(self.field(FAST_PORT)?)? {
            Attachment::Veth(sender) => sender,
            Attachment::Underlay(_) => FROM_VNI | self.field::<u32>(FAST_VNI)?,
        };
        Some(Key {
            veth,
            ports: self.field(FAST_TRANSPORT_PORTS)?,
            source: self.field(FAST_SOURCE)?,
            destination: self.field(FAST_DESTINATION)?,
            protocol: self.field(FAST_PROTOCOL)?,
            is_ipv6: self.field::<u16>(FAST_IS_IPV6)?.into(),
        })
    }

    fn remote(&self) -> Option<[u8; 4]> {
        // ::ffff:a.b.c.d
        let [.., a, b, c, d] = self.field::<[u8; 16]>(FAST_REMOTE)?;
        Some([a, b, c, d])
    }

    fn path(&self, local: Ipv4Addr) -> Option<Path> {
        Some(Path { local, remote: self.remote()?.into() })
    }

    fn read(
        &self,
        now: Duration,
        attachment_of: &impl Fn(u16) -> Option<Attachment>,
        uplink_of: &impl Fn(&Path) -> Option<Uplink>,
    ) -> Option<(Key, Flow, Uplink)> {
        let (from, to) = (self.field(FAST_PORT)?, self.field(FAST_TO_PORT)?);
        let uplink = |local| uplink_of(&self.path(local)?);
        let (receiver, local, uplink) = match (attachment_of(from)?, attachment_of(to)?) {
            (Attachment::Veth(_), Attachment::Veth(receiver)) => (receiver, Ipv4Addr::UNSPECIFIED, Uplink::default()),
            (Attachment::Veth(_), Attachment::Underlay(local)) => (0, local, uplink(local)?),
            (Attachment::Underlay(local), Attachment::Veth(receiver)) => (receiver, local, uplink(local)?),
            (Attachment::Underlay(_), Attachment::Underlay(_)) => return None,
        };
        let key = self.key(attachment_of)?;
        let change = self.field::<u32>(FAST_CHANGE)? as u16;
        let lease = match (uplink.index, change) {
            (0, 0) => LEASE,
            (0, _) => SERVICE_LEASE,
            _ => REMOTE_LEASE,
        };
        // Only TCP comes to this host's second port.
        let cookie = match receiver {
            0 => self.field::<u32>(FAST_COOKIE)? & FAST_COOKIE_MAX as u32,
            _ if key.protocol as u8 == libc::IPPROTO_TCP as u8 => uplink.cookie,
            _ => 0,
        };
        let macs = |at: i32| Some([self.field(at)?, self.field(at + 4)?, self.field(at + 8)?]);
        let verdict = Verdict {
            veth: receiver,
            generation: self.field(FAST_GENERATION)?,
            macs: macs(FAST_MACS)?,
            network: self.field(FAST_DOMAIN)?,
            mtu: self.field(FAST_MTU)?,
            from,
            to,
            source_port: source_port(&key).to_be_bytes(),
            udp_port: self.field::<u16>(FAST_UDP_PORT)?.to_be_bytes(),
            remote: self.remote()?,
            local: local.octets(),
            vni: self.field(FAST_VNI)?,
            uplink: uplink.index,
            address: self.field(FAST_NEW_ADDRESS)?,
            new_macs: macs(FAST_NEW_MACS)?,
            change,
            vip_network: self.field(FAST_VIP_DOMAIN)?,
            vip_generation: self.field(FAST_VIP_GENERATION)?,
            member: self.field(FAST_BACKEND)?,
            ttl: uplink.ttl.into(),
            may_end: self.field(FAST_MAY_END)?,
            cookie,
        };
        Some((key, Flow::new(key, verdict, now, lease), uplink))
    }
}

/// Where the flow's datagrams come from: routers and NICs spread flows by it (RFC 7348 section 5).
fn source_port(key: &Key) -> u16 {
    let word = |bytes: &[u8; 16], at: usize| u32::from_ne_bytes(bytes[at..at + 4].try_into().unwrap_or_default());
    let all = [0, 4, 8, 12].map(|at| word(&key.source, at) ^ word(&key.destination, at).rotate_left(16));
    let mixed = all.iter().fold(key.ports, |sum, one| (sum ^ one).wrapping_mul(0x9e37_79b1));
    match ENTROPY_PORT_MIN + (mixed >> 18) as u16 {
        RESERVED_PORT => RESERVED_PORT + 1,
        port => port,
    }
}

fn monotonic() -> Duration {
    clock_gettime(ClockId::CLOCK_MONOTONIC).map_or(Duration::ZERO, Duration::from)
}

/// Maps an array with `count` values for as long as the process lasts.
pub fn map_memory<T>(map: &OwnedFd, count: usize) -> SystemResult<NonNull<T>> {
    let raw: RawFd = map.as_raw_fd();
    let (bytes, access) = (count * size_of::<T>(), libc::PROT_READ | libc::PROT_WRITE);
    // SAFETY: the kernel chooses the address; the map has this many bytes. The mapping keeps the map alive.
    let address = unsafe { libc::mmap(null_mut(), bytes, access, libc::MAP_SHARED, raw, 0) };
    if address == libc::MAP_FAILED {
        return Err(SystemError::last("mmap", "a BPF map"));
    }
    NonNull::new(address.cast()).ok_or_else(|| SystemError::new("mmap", "a BPF map", Errno::EFAULT))
}

/// How many processors the kernel could have: maps with a value for each have this many.
fn processors() -> usize {
    let text = read_to_string(PROCESSORS).unwrap_or_default();
    let last = text.trim().rsplit(['-', ',']).next().and_then(|number| number.parse::<usize>().ok());
    last.map_or_else(|| std::thread::available_parallelism().map_or(1, usize::from), |last| last + 1)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn flows_use_every_source_port_but_the_one_that_azure_drops() {
        let expected: BTreeSet<u16> = (49152..=65535).filter(|&port| port != 65330).collect();
        for (is_ipv6, source) in [(0, [10, 9, 0, 20, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]), (1, [0xfd; 16])] {
            let used: BTreeSet<u16> =
                (0..1 << 19).map(|ports| source_port(&Key { ports, source, is_ipv6, ..Key::default() })).collect();
            assert_eq!(used.symmetric_difference(&expected).collect::<Vec<_>>(), [&0; 0]);
        }
    }
}
