// What the helper knows without the daemon: the names of each network, and which of them a sandbox sees (src/dns/helper/snapshot.ts).
//
// The order of the search is that of src/dns/zone.ts. The daemon has resolved everything else: health, links, and Docker's names. A query
// about one of Weft's names for which no records are here waits for a daemon, so the name neither leaks nor is denied.

use std::collections::HashMap;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use super::frames::Fields;
use super::message::{A, AAAA, ANY, HTTPS, PTR, Query, Record, SVCB, shuffle};
use super::upstream::Servers;

/// As in src/dns/resolver.ts.
const TTL_S: u32 = 5;

/// Flags of a name: Docker's resolver has it too; the sandbox doesn't see the name that its networks have.
const OF_DOCKER: u32 = 1;
const HIDDEN: u32 = 2;

/// Flags of a view.
const LIMITED: u32 = 1;
const BEFORE_DOCKER: u32 = 2;
const NDOTS: u32 = 4;

/// Each name with its flags and records, as they were received. An address is a space and its hexadecimal digits.
#[derive(Default)]
pub struct Names(HashMap<Box<str>, Box<[u8]>>);

impl Names {
    pub fn read(mut fields: Fields<'_>) -> Self {
        Self(std::iter::from_fn(|| Some((fields.text()?.into(), fields.bytes()?.into()))).collect())
    }

    fn get(&self, name: &str) -> Option<Entry<'_>> {
        let mut fields = Fields(self.0.get(name)?);
        let flags = fields.number()?;
        let records = std::iter::from_fn(|| Some((fields.number()? as u16, fields.bytes()?))).collect();
        Some(Entry { flags, records })
    }
}

struct Entry<'a> {
    flags: u32,
    records: Vec<Record<'a>>,
}

pub struct Zone {
    pub network: String,
    pub names: Names,
}

pub type Zones = HashMap<String, Zone>;

pub struct View {
    flags: u32,
    zones: Vec<String>,
    pub servers: Arc<Servers>,
}

pub enum Verdict {
    Answer(Vec<u8>),
    /// Docker knows better whether its container still runs. The answer is for the case that Docker is down too.
    AskDocker(Vec<u8>),
    Forward,
    /// Only a daemon may decide.
    Wait,
}

impl View {
    pub fn read(mut fields: Fields<'_>) -> Option<Self> {
        let flags = fields.number()?;
        let zones = (0..fields.number()?).map(|_| fields.text().map(str::to_owned)).collect::<Option<_>>()?;
        let servers = if flags & BEFORE_DOCKER == 0 { Servers::read(fields) } else { Servers::docker() };
        Some(Self { flags, zones, servers: Arc::new(servers) })
    }

    /// Reports whether the sandbox has an allowlist.
    pub fn is_limited(&self) -> bool {
        self.flags & LIMITED != 0
    }

    /// The matches by preference, and whether the first has the whole name. `own` has the names that differ for this sandbox.
    fn find<'a>(&self, zones: &'a Zones, own: &'a Names, name: &str) -> (Vec<Entry<'a>>, bool) {
        if let Some(entry) = own.get(name) {
            return (if entry.flags & HIDDEN == 0 { vec![entry] } else { Vec::new() }, true);
        }
        let seen = || self.zones.iter().filter_map(|id| zones.get(id));
        let mut found: Vec<_> = seen().filter_map(|zone| zone.names.get(name)).collect();
        let is_whole = !found.is_empty();
        for (dot, _) in name.rmatch_indices('.') {
            let named = seen().filter(|zone| zone.network == name[dot + 1..]);
            found.extend(named.filter_map(|zone| zone.names.get(&name[..dot])));
        }
        (found, is_whole)
    }

    pub fn judge(&self, zones: &Zones, own: &Names, query: &Query, over_tcp: bool) -> Verdict {
        let (name, kind) = (query.name(), query.kind);
        let address = address_in(&name);
        let (found, is_whole) = self.find(zones, own, address.as_ref().unwrap_or(&name));
        let Some(first) = found.first() else { return self.judge_unknown(zones, own, query, &name) };
        // An alias such as example.com only replaces the addresses of a public name, whose servers know the rest.
        let may_be_public = is_whole && address.is_none() && name.contains('.') && !name.starts_with("tasks.");
        if may_be_public && ![A, AAAA, ANY, SVCB, HTTPS].contains(&kind) {
            return Verdict::Wait;
        }
        let of_type = |wanted: u16| {
            let each =
                found.iter().map(|entry| entry.records.iter().copied().filter(|(one, _)| *one == wanted).collect());
            each.into_iter().find(|records: &Vec<_>| !records.is_empty()).unwrap_or_default()
        };
        let wanted = [A, AAAA, PTR].into_iter().filter(|one| kind == *one || kind == ANY);
        let records: Vec<_> = wanted.flat_map(of_type).collect();
        // An allowlist opens an address when the daemon answers, so the client has to ask again.
        let mut answer = query.answer(&records, if self.is_limited() { 0 } else { TTL_S }, over_tcp);
        shuffle(&mut answer);
        let is_dockers = self.flags & BEFORE_DOCKER != 0 && is_whole && first.flags & OF_DOCKER != 0;
        if is_dockers { Verdict::AskDocker(answer) } else { Verdict::Answer(answer) }
    }

    fn judge_unknown(&self, zones: &Zones, own: &Names, query: &Query, name: &str) -> Verdict {
        if host_of_service(name).is_some_and(|host| !self.find(zones, own, host).0.is_empty()) {
            return Verdict::Wait;
        }
        if self.flags & NDOTS != 0 && [A, AAAA].contains(&query.kind) && !name.contains('.') {
            return Verdict::Answer(query.answer(&[], TTL_S, false));
        }
        if self.is_limited() { Verdict::Wait } else { Verdict::Forward }
    }
}

/// "web" in "_80._tcp.web"
fn host_of_service(name: &str) -> Option<&str> {
    let (_, rest) = name.strip_prefix('_')?.split_once('.')?;
    ["_tcp.", "_udp.", "_sctp."].iter().find_map(|protocol| rest.strip_prefix(protocol))
}

/// The address in a name below in-addr.arpa or ip6.arpa, as in `Names`.
fn address_in(name: &str) -> Option<String> {
    if let Some(digits) = name.strip_suffix(".in-addr.arpa") {
        return Some(format!(" {:08x}", digits.parse::<Ipv4Addr>().ok()?.to_bits().swap_bytes()));
    }
    let digits: Vec<&str> = name.strip_suffix(".ip6.arpa")?.rsplit('.').collect();
    let is_address = digits.len() == Ipv6Addr::BITS as usize / 4 && digits.iter().all(|digit| digit.len() == 1);
    is_address.then(|| format!(" {}", digits.concat()))
}
