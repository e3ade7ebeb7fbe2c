// What the kernel has forwarded of each known flow, for `weft connections` and the map.
//
// The programs count in the entries of the table of flows. An entry starts from zero when the engine has judged its flow again, so while
// somebody reads, `keep` saves the figures of entries that are about to be replaced:
//
//   entries before they are replaced ──┐
//   table of flows ──────── read ──────┴─> compared with the last reading ─> what each flow has added
//
// `until_ns` tells an entry from the one that replaces it.
//
// The results are records like those of watched connections in the engine's memory (wasm/state/watched.ts), up to their packets:
//
//   0       16       32      36        38         40                                72
//   ┌───────┬────────┬───────┬─────────┬──────────┬─────────────────────────────────┐
//   │ first │ second │ ports │ network │ protocol │ bytes, packets of first, second │
//   └───────┴────────┴───────┴─────────┴──────────┴─────────────────────────────────┘

use std::collections::HashMap;
use std::mem::{size_of, take};
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use napi::Env;
use napi::bindgen_prelude::{Buffer, Object};
use napi_derive::napi;
use nix::errno::Errno;

use super::loaded;
use super::tables::{Flow, Key, TO_MEMBER};
use crate::node::error::{SystemError, SystemResult};
use crate::node::promise::on_thread;

const LOOKUP_BATCH: libc::c_long = 24;
const BATCH: usize = 4096;
/// Reading ends by itself when there are no more readings, as in the engine.
const WATCH: Duration = Duration::from_secs(30);

const RECORD_BYTES: usize = 72;

#[repr(C)]
struct BatchRequest {
    from: u64,
    next: u64,
    keys: u64,
    values: u64,
    count: u32,
    map: u32,
    element_flags: u64,
    flags: u64,
}

fn bpf<T>(command: libc::c_long, request: &mut T) -> Result<(), Errno> {
    // SAFETY: `request` is one of the structures above, of which the kernel reads and writes no more than their size. Pointers in it are
    // those of the callers' living values, which have the sizes that the request names.
    let answer = unsafe { libc::syscall(libc::SYS_bpf, command, &raw mut *request, size_of::<T>()) };
    if answer == -1 { Err(Errno::last()) } else { Ok(()) }
}

impl Key {
    /// An address as the engine has it.
    fn address(&self, bytes: [u8; 16]) -> [u8; 16] {
        if self.is_ipv6 != 0 {
            return bytes;
        }
        let mut mapped = [0; 16];
        mapped[10..12].fill(0xff);
        mapped[12..].copy_from_slice(&bytes[..4]);
        mapped
    }

    /// `called`: as in the packet, or the member of a service that was called.
    fn record(&self, called: [u8; 16], network: u16, added: Sums) -> [u8; RECORD_BYTES] {
        let (source, destination) = (self.address(self.source), self.address(called));
        let [from, to] = [self.ports & 0xffff, self.ports >> 16];
        // The engine compares halves of addresses as it has loaded them, the upper one first.
        let rank = |address: [u8; 16], port: u32| (u128::from_le_bytes(address), port);
        let is_first = rank(source, from) <= rank(destination, to);
        let mut record = [0; RECORD_BYTES];
        let (first, second) = if is_first { (source, destination) } else { (destination, source) };
        record[..16].copy_from_slice(&first);
        record[16..32].copy_from_slice(&second);
        let ports = if is_first { self.ports } else { self.ports.rotate_left(16) };
        record[32..36].copy_from_slice(&ports.to_le_bytes());
        record[36..38].copy_from_slice(&network.to_le_bytes());
        record[38] = self.protocol as u8;
        let side = if is_first { 0 } else { 8 };
        record[40 + side..][..8].copy_from_slice(&added.bytes.to_le_bytes());
        record[56 + side..][..8].copy_from_slice(&added.packets.to_le_bytes());
        record
    }
}

#[derive(Clone, Copy, Default)]
struct Sums {
    packets: u64,
    bytes: u64,
}

/// What is known about an entry.
#[derive(Clone, Copy, Default)]
struct Seen {
    until_ns: u64,
    sums: Sums,
}

type Entries = Vec<(Key, Flow)>;

#[derive(Default)]
struct Readings {
    /// When the last one was. None: nobody reads.
    at: Option<Instant>,
    seen: HashMap<Key, Seen>,
    replaced: Entries,
}

pub struct Figures {
    flows: OwnedFd,
    readings: Mutex<Readings>,
}

impl Figures {
    pub fn of(flows: &OwnedFd) -> SystemResult<Self> {
        let flows = flows.try_clone().map_err(|error| SystemError::io("dup", "flows", &error))?;
        Ok(Self { flows, readings: Mutex::default() })
    }

    fn readings(&self) -> MutexGuard<'_, Readings> {
        self.readings.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    /// Saves the figures of an entry that is about to be replaced.
    pub fn keep(&self, key: &Key, flow: &Flow) {
        let mut readings = self.readings();
        match readings.at {
            Some(at) if at.elapsed() > WATCH => *readings = Readings::default(),
            Some(_) if flow.packets > 0 => readings.replaced.push((*key, *flow)),
            _ => {}
        }
    }

    /// Returns records of what flows have added since the last reading. The first one returns all that entries have.
    fn read(&self) -> SystemResult<Vec<u8>> {
        self.readings().at = Some(Instant::now());
        let present = self.entries().map_err(|errno| SystemError::new("BPF_MAP_LOOKUP_BATCH", "flows", errno))?;
        // An entry that was replaced while the table was read may be among both.
        let (replaced, seen) = {
            let mut readings = self.readings();
            (take(&mut readings.replaced), take(&mut readings.seen))
        };
        let (records, seen) = compare(seen, &replaced, &present);
        self.readings().seen = seen;
        Ok(records)
    }

    fn entries(&self) -> Result<Entries, Errno> {
        let (mut keys, mut flows) = (vec![Key::default(); BATCH], vec![Flow::default(); BATCH]);
        let mut entries = Vec::new();
        let mut position = 0_u32;
        let mut from = 0;
        loop {
            let mut request = BatchRequest {
                from,
                next: &raw mut position as u64,
                keys: keys.as_mut_ptr() as u64,
                values: flows.as_mut_ptr() as u64,
                count: BATCH as u32,
                map: self.flows.as_raw_fd() as u32,
                element_flags: 0,
                flags: 0,
            };
            let outcome = bpf(LOOKUP_BATCH, &mut request);
            // ENOENT: these were the last.
            if let Err(errno) = outcome
                && errno != Errno::ENOENT
            {
                return Err(errno);
            }
            entries.extend(keys.iter().copied().zip(flows.iter().copied()).take(request.count as usize));
            if outcome.is_err() {
                return Ok(entries);
            }
            from = &raw const position as u64;
        }
    }
}

/// Returns records of what has been added, and what has been seen. Entries that aren't in the table any more are forgotten.
fn compare(mut seen: HashMap<Key, Seen>, replaced: &Entries, present: &Entries) -> (Vec<u8>, HashMap<Key, Seen>) {
    // Another entry of the same flow may lead to another member.
    let mut added: HashMap<(Key, [u8; 16]), (u16, Sums)> = HashMap::new();
    for (key, flow) in replaced.iter().chain(present) {
        let before = seen.get(key).copied().unwrap_or_default();
        if before.until_ns > flow.until_ns {
            continue;
        }
        let known = if before.until_ns == flow.until_ns { before.sums } else { Sums::default() };
        // The kernel may count a packet while the entry is read.
        let sums = Sums { packets: flow.packets.max(known.packets), bytes: flow.bytes.max(known.bytes) };
        seen.insert(*key, Seen { until_ns: flow.until_ns, sums });
        if sums.packets > known.packets || sums.bytes > known.bytes {
            let called = if flow.verdict.change == TO_MEMBER { flow.verdict.address } else { key.destination };
            let (_, total) = added.entry((*key, called)).or_insert((flow.verdict.network, Sums::default()));
            total.packets += sums.packets - known.packets;
            total.bytes += sums.bytes - known.bytes;
        }
    }
    let records =
        added.iter().flat_map(|((key, called), (network, sums))| key.record(*called, *network, *sums)).collect();
    let kept = present.iter().filter_map(|(key, _)| seen.get(key).map(|one| (*key, *one))).collect();
    (records, kept)
}

/// What the kernel has forwarded of known flows since the last call. The first call returns older traffic, too.
#[napi(catch_unwind)]
pub fn fast_path_figures(env: &Env) -> napi::Result<Object<'_>> {
    on_thread(env, || loaded()?.figures.read().map(Buffer::from))
}

#[cfg(test)]
mod tests {
    use super::{Entries, Flow, HashMap, Key, RECORD_BYTES, compare};
    use crate::fast_path::tables::Verdict;

    fn entry(until_ns: u64, packets: u64) -> (Key, Flow) {
        let mut key = Key { ports: 0x5000_409c, protocol: 17, ..Key::default() };
        key.source[..4].copy_from_slice(&[10, 0, 0, 2]);
        key.destination[..4].copy_from_slice(&[10, 0, 0, 1]);
        (
            key,
            Flow {
                until_ns,
                packets,
                bytes: packets * 100,
                verdict: Verdict { network: 7, ..Verdict::default() },
                ..Flow::default()
            },
        )
    }

    fn packets(records: &[u8]) -> u64 {
        let field =
            |at: usize| records.get(at..at + 8).map_or(0, |bytes| u64::from_le_bytes(bytes.try_into().unwrap()));
        assert_eq!(field(40) + field(48), 100 * (field(56) + field(64)));
        field(56) + field(64)
    }

    #[test]
    fn a_flow_adds_up_whenever_its_entry_is_replaced() {
        let mut seen = HashMap::new();
        let mut read = |replaced: Entries, present: Entries| {
            let (records, next) = compare(std::mem::take(&mut seen), &replaced, &present);
            seen = next;
            packets(&records)
        };
        assert_eq!(read(vec![], vec![entry(1, 5)]), 5);
        assert_eq!(read(vec![], vec![entry(1, 5)]), 0);
        assert_eq!(read(vec![entry(1, 8), entry(2, 3)], vec![entry(3, 1)]), 3 + 3 + 1);
        // The table was read before the entry was replaced.
        assert_eq!(read(vec![entry(3, 9)], vec![entry(3, 6)]), 8);
        assert_eq!(read(vec![entry(4, 2)], vec![entry(3, 9)]), 2);
        assert_eq!(read(vec![], vec![entry(5, 4)]), 4);
    }

    #[test]
    fn the_end_with_the_lower_address_is_the_first() {
        let (records, _) = compare(HashMap::new(), &vec![], &vec![entry(1, 2)]);
        assert_eq!(records.len(), RECORD_BYTES);
        assert_eq!(records[..16], [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255, 10, 0, 0, 1]);
        assert_eq!(records[32..40], [0, 0x50, 0x9c, 0x40, 7, 0, 17, 0]);
        assert_eq!(records[64..], 2_u64.to_le_bytes());
    }
}
