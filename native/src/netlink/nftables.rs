// Redirects a port of a loopback address to another port, by rules in nftables (linux/netfilter/nf_tables.h). Answers appear to come from
// the port that was asked.
//
//   table ip NAME {
//     chain queries { type filter hook output priority -150; ip daddr A udp dport P udp dport set U; (the same of TCP) }
//     chain answers { type filter hook output priority -300; ip saddr A udp sport U udp sport set P; (the same of TCP)
//                     ip saddr A tcp sport P tcp flags == rst | ack tcp sequence 0 drop }
//   }
//
// The last rule drops the kernel's refusals, for the moment in which one daemon follows another. Clients repeat their SYN after a second, and
// libraries give a name up if TCP is refused.
//
// The rules rewrite ports without NAT, because a tracked connection for each DNS question would fill the tables of a busy sandbox. Their
// priorities are on both sides of connection tracking (-200). So if it is active, it sees port P in both directions. One transaction
// replaces the table, so the rules are never missing.
//
// An exclusive table also shuts out another service at A, such as Docker's resolver, which listens at ports of its own:
//
//     chain answers { (first) ip daddr A notrack; ip saddr A notrack }
//     chain others { type filter hook input priority 0; ip daddr A udp dport != U drop; (the same of TCP) }
//
// Without tracking, the other service's NAT no longer applies, not even to a program that has kept its socket. The input hook is the one that
// every packet passes, whatever a raw socket has made of it.
//
// A table in front of another service at A belongs to a socket (Linux 5.12), so that service is reached again when this process ends. Queries
// from the address S go to that service, too:
//
//     chain front { type filter hook output priority -300; ip saddr != S ip daddr A udp dport P notrack udp dport set U;
//                   ip saddr A udp sport U notrack udp sport set P; (the same of TCP) }
//
// Newer kernels forbid rules that change packets in a user namespace (commit 968cc2c96390), as in LXC. There the queries get DNAT instead,
// ahead of Docker's, and nothing is untracked. A client that keeps its socket would keep its old translation, so those are deleted.
//
// The next daemon looks at the table first, and binds the ports U that it names. Replacing the table would make it wait for two of the kernel's
// RCU grace periods in each sandbox.

use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::errno::Errno;

use super::socket::{Entry, Netlink};
use super::wire::{Request, attribute, attributes, nested, text_of, u32_at, unflagged};
use crate::node::error::{SystemError, SystemResult};

const BATCH_BEGIN: u16 = 0x10;
const BATCH_END: u16 = 0x11;
const SUBSYSTEM: u16 = 10;
pub const NEW_TABLE: u16 = 0;
const GET_TABLE: u16 = 1;
pub const DELETE_TABLE: u16 = 2;
pub const NEW_CHAIN: u16 = 3;
const GET_CHAIN: u16 = 4;
pub const NEW_RULE: u16 = 6;
const GET_RULE: u16 = 7;
const TABLE_OWNER: u32 = 2;

/// Families of tables.
const IPV4: u8 = libc::AF_INET as u8;
pub const BOTH_FAMILIES: u8 = 1; // NFPROTO_INET

const LIST_ELEMENT: u16 = 1;
/// NF_ACCEPT
const ACCEPT: u32 = 1;
pub const REGISTER: u32 = 1;
pub const HOOK_OUTPUT: u32 = 3;
pub const HOOK_INPUT: u32 = 1;
pub const NETWORK_HEADER: u32 = 1;
pub const TRANSPORT_HEADER: u32 = 2;
/// Matches the name of the interface through which a packet arrived.
pub const META_INPUT_NAME: u32 = 6;
pub const META_OUTPUT_NAME: u32 = 7;
pub const META_L4PROTO: u32 = 16;
const CHECKSUM_INET: u32 = 1;

const BEFORE_TRACKING: i32 = -300;
const AFTER_TRACKING: i32 = -150;

/// Offsets in the IPv4 header.
const SOURCE: u32 = 12;
const DESTINATION: u32 = 16;
/// Offsets in the UDP and TCP headers.
const SOURCE_PORT: u32 = 0;
const DESTINATION_PORT: u32 = 2;
/// Offsets in the TCP header.
const SEQUENCE: u32 = 4;
pub const FLAGS: u32 = 13;
const RST_ACK: u8 = 0x14;

const VERDICT_REGISTER: u32 = 0;
/// NF_DROP
const DROP: u32 = 0;

/// NFT_NAT_DNAT, and NF_NAT_RANGE_PROTO_SPECIFIED.
const DESTINATION_NAT: u32 = 1;
const HAS_PORT: u32 = 2;

/// How a query gets its other port.
#[derive(Clone, Copy, PartialEq)]
enum Method {
    Rewriting,
    Nat,
}

/// Whether only NAT has worked. A refused transaction takes several milliseconds.
static NEEDS_NAT: AtomicBool = AtomicBool::new(false);

pub struct Redirection<'a> {
    pub table: &'a str,
    pub address: Ipv4Addr,
    pub port: u16,
    pub ports: Ports,
    /// Whether all other UDP and TCP ports of the address are closed.
    pub is_exclusive: bool,
}

/// The ports that a table redirects to.
#[derive(Clone, Copy)]
pub struct Ports {
    pub udp: u16,
    pub tcp: u16,
}

/// What exists in a namespace under the name of a table.
pub enum Present {
    Nothing,
    /// The rules that `redirect` creates for these ports.
    Redirection(Ports),
    Other,
}

/// Reads the table in the namespace of the calling thread. `wanted` is as for `redirect`, except for its ports.
pub fn present(wanted: &Redirection<'_>) -> SystemResult<Present> {
    let netlink = &mut Netlink::open_netfilter()?;
    let object = format!("table {}", wanted.table);
    // `redirect` reports any other problem.
    let Ok(table) = netlink.ask(about(wanted.table, GET_TABLE, 0), "nftables", &object) else {
        return Ok(Present::Nothing);
    };
    let mut list = |kind| -> SystemResult<Vec<Entry>> {
        let entries = netlink.dump(|| about(wanted.table, kind, libc::NLM_F_DUMP), "nftables", &object)?;
        // Older kernels return the rules of all tables.
        Ok(entries.into_iter().filter(|entry| name(entry, 1) == wanted.table).collect())
    };
    let chains = list(GET_CHAIN)?;
    let rules: Vec<_> =
        list(GET_RULE)?.iter().map(|rule| (name(rule, 2), unflagged(value(rule, 4).unwrap_or_default()))).collect();
    let method = if chains.iter().any(|chain| name(chain, 7) == "nat") { Method::Nat } else { Method::Rewriting };
    // A table can be disabled, and a chain can drop packets that no rule accepts.
    let works = value(&table, 2).and_then(|flags| u32_at(flags, 0)).unwrap_or(0) == 0
        && chains.len() == chains_of(wanted).len()
        && chains.iter().all(|chain| value(chain, 5) == Some(&ACCEPT.to_be_bytes()));
    let port = |index: usize| rules.get(index).and_then(|(_, rule)| port_written_by(rule, method));
    let (true, Some(udp), Some(tcp)) = (works, port(0), port(1)) else { return Ok(Present::Other) };
    let ports = Ports { udp, tcp };
    let expected = rules_of(&Redirection { ports, ..*wanted }, method);
    let is_same = rules.len() == expected.len()
        && rules.iter().zip(&expected).all(|(found, (chain, rule))| found.0 == *chain && found.1 == unflagged(rule));
    Ok(if is_same { Present::Redirection(ports) } else { Present::Other })
}

fn about(table: &str, kind: u16, flags: i32) -> Request {
    Request::new((SUBSYSTEM << 8) | kind, flags, &[IPV4, 0, 0, 0]).text(1, table)
}

fn value(entry: &Entry, wanted: u16) -> Option<&[u8]> {
    attributes(&entry.body, 4).find(|(kind, _)| *kind == wanted).map(|(_, value)| value)
}

fn name(entry: &Entry, wanted: u16) -> String {
    value(entry, wanted).map(text_of).unwrap_or_default()
}

/// A rule ends with the port that it writes, two bytes of padding, and the expression that writes the port.
fn port_written_by(rule: &[u8], method: Method) -> Option<u16> {
    let at = rule.len().checked_sub(store_port(method, 0, 0).len() + 4)?;
    Some(u16::from_be_bytes(rule.get(at..at + 2)?.try_into().ok()?))
}

/// Creates or replaces the table in the namespace of the calling thread. `exists`: the table is believed to exist.
pub fn redirect(wanted: &Redirection<'_>, exists: bool) -> SystemResult<()> {
    with_either_method(wanted, |method| {
        // A transaction that deletes a table, or fails, waits several milliseconds for an RCU grace period.
        let fresh = vec![change(IPV4, NEW_TABLE, libc::NLM_F_CREATE | libc::NLM_F_EXCL).text(1, wanted.table)];
        match fill(if exists { emptied(IPV4, wanted.table) } else { fresh }, wanted, method) {
            Err(SystemError { errno: Errno::EEXIST, .. }) => fill(emptied(IPV4, wanted.table), wanted, method),
            result => result,
        }
    })
}

fn with_either_method<T>(wanted: &Redirection<'_>, create: impl Fn(Method) -> SystemResult<T>) -> SystemResult<T> {
    if !NEEDS_NAT.load(Ordering::Relaxed) {
        match create(Method::Rewriting) {
            Err(SystemError { errno: Errno::EPERM, .. }) => {}
            result => return result,
        }
    }
    let created = create(Method::Nat)?;
    NEEDS_NAT.store(true, Ordering::Relaxed);
    // Without ctnetlink, they end when their clients pause.
    let _ = super::flows::forget_datagrams(wanted.address, wanted.port);
    Ok(created)
}

fn fill(mut requests: Vec<Request>, wanted: &Redirection<'_>, method: Method) -> SystemResult<()> {
    for (chain, hook, priority) in chains_of(wanted) {
        let kind = if method == Method::Nat && chain == "queries" { "nat" } else { "filter" };
        requests.push(base_chain(IPV4, wanted.table, chain, kind, hook, priority));
    }
    requests.extend(rules_of(wanted, method).iter().map(|(chain, rule)| appended(IPV4, wanted.table, chain, rule)));
    commit(requests, wanted.table)
}

/// Creates a table in front of another service, in the namespace of the calling thread. It ends with the returned socket.
pub fn put_in_front(wanted: &Redirection<'_>, passing: Ipv4Addr) -> SystemResult<OwnedFd> {
    let Redirection { table, address, port, ports, .. } = *wanted;
    with_either_method(wanted, |method| {
        let (kind, priority, tracking) = match method {
            Method::Rewriting => ("filter", BEFORE_TRACKING, no_tracking()),
            Method::Nat => ("nat", AFTER_TRACKING, vec![]),
        };
        let mut requests = vec![base_chain(IPV4, table, "front", kind, HOOK_OUTPUT, priority)];
        for (protocol, own, checksum) in protocols_of(ports) {
            let rule = |place, field, from, to| {
                let matching = at_port(address, protocol, place, field, from);
                [matching, tracking.clone(), set_port(method, field, checksum, to)].concat()
            };
            let of_others = [load(NETWORK_HEADER, SOURCE, 4), is_unequal(&passing.octets())].concat();
            let queries = [of_others, rule(DESTINATION, DESTINATION_PORT, port, own)].concat();
            requests.push(appended(IPV4, table, "front", &queries));
            if method == Method::Rewriting {
                requests.push(appended(IPV4, table, "front", &rule(SOURCE, SOURCE_PORT, own, port)));
            }
        }
        commit_owned(IPV4, table, requests)
    })
}

/// Creates a table with these chains and rules, which ends with the returned socket. Fails if the table exists.
pub fn commit_owned(family: u8, table: &str, contents: Vec<Request>) -> SystemResult<OwnedFd> {
    let owned = change(family, NEW_TABLE, libc::NLM_F_CREATE | libc::NLM_F_EXCL).text(1, table);
    let mut requests = vec![bracket(BATCH_BEGIN), owned.attribute(2, &TABLE_OWNER.to_be_bytes())];
    requests.extend(contents);
    requests.push(bracket(BATCH_END));
    let mut netlink = Netlink::open_netfilter()?;
    netlink.transact(requests, "nftables", &format!("table {table}"))?;
    Ok(netlink.into())
}

/// Each protocol with its port, and the offset of its checksum: RFC 768, RFC 9293.
fn protocols_of(ports: Ports) -> [(i32, u16, u32); 2] {
    [(libc::IPPROTO_UDP, ports.udp, 6), (libc::IPPROTO_TCP, ports.tcp, 16)]
}

/// Matches an address and a port. `place` and `field` are their offsets.
fn at_port(address: Ipv4Addr, protocol: i32, place: u32, field: u32, port: u16) -> Vec<u8> {
    [
        load(NETWORK_HEADER, place, 4),
        is_equal(&address.octets()),
        is_protocol(protocol),
        load(TRANSPORT_HEADER, field, 2),
        is_equal(&port.to_be_bytes()),
    ]
    .concat()
}

fn set_port(method: Method, field: u32, checksum: u32, port: u16) -> Vec<u8> {
    [expression("immediate", &[number(1, REGISTER), data(2, &port.to_be_bytes())]), store_port(method, field, checksum)]
        .concat()
}

/// Names, hooks and priorities.
fn chains_of(wanted: &Redirection<'_>) -> Vec<(&'static str, u32, i32)> {
    let always = [("queries", HOOK_OUTPUT, AFTER_TRACKING), ("answers", HOOK_OUTPUT, BEFORE_TRACKING)];
    always.into_iter().chain(wanted.is_exclusive.then_some(("others", HOOK_INPUT, 0))).collect()
}

/// The chains and expressions of all rules, in the order in which the kernel lists them.
fn rules_of(wanted: &Redirection<'_>, method: Method) -> Vec<(&'static str, Vec<u8>)> {
    let Redirection { address, port, ports, .. } = wanted;
    let protocols = protocols_of(*ports);
    let rule = |protocol, checksum, place, field, from, to| {
        [at_port(*address, protocol, place, field, from), set_port(method, field, checksum, to)].concat()
    };
    let queries = protocols
        .map(|(protocol, own, checksum)| rule(protocol, checksum, DESTINATION, DESTINATION_PORT, *port, own))
        .map(|rule| ("queries", rule));
    let answers = protocols
        .map(|(protocol, own, checksum)| rule(protocol, checksum, SOURCE, SOURCE_PORT, own, *port))
        .map(|rule| ("answers", rule));
    // A reset that refuses a connection has no sequence number of its own (RFC 9293 section 3.5.2).
    let refusal = [
        load(NETWORK_HEADER, SOURCE, 4),
        is_equal(&address.octets()),
        expression("meta", &[number(2, META_L4PROTO), number(1, REGISTER)]),
        is_equal(&[libc::IPPROTO_TCP as u8]),
        load(TRANSPORT_HEADER, SOURCE_PORT, 2),
        is_equal(&(if method == Method::Nat { ports.tcp } else { *port }).to_be_bytes()),
        load(TRANSPORT_HEADER, FLAGS, 1),
        is_equal(&[RST_ACK]),
        load(TRANSPORT_HEADER, SEQUENCE, 4),
        is_equal(&[0; 4]),
        drop_packet(),
    ];
    let untracked = [DESTINATION, SOURCE].map(|place| {
        ("answers", [load(NETWORK_HEADER, place, 4), is_equal(&address.octets()), no_tracking()].concat())
    });
    let others = protocols.map(|(protocol, own, _)| {
        let rule = [
            load(NETWORK_HEADER, DESTINATION, 4),
            is_equal(&address.octets()),
            expression("meta", &[number(2, META_L4PROTO), number(1, REGISTER)]),
            is_equal(&[protocol as u8]),
            load(TRANSPORT_HEADER, DESTINATION_PORT, 2),
            is_unequal(&own.to_be_bytes()),
            drop_packet(),
        ];
        ("others", rule.concat())
    });
    let if_exclusive = |rules: [_; 2]| rules.into_iter().filter(|_| wanted.is_exclusive);
    let without_nat = if_exclusive(untracked).chain(answers).filter(|_| method == Method::Rewriting);
    let rules = queries.into_iter().chain(without_nat);
    rules.chain([("answers", refusal.concat())]).chain(if_exclusive(others)).collect()
}

/// Deletes the table in the namespace of the calling thread. Succeeds if the table doesn't exist, or if the kernel has no tables: no
/// netfilter sockets (EPROTONOSUPPORT), or no nf_tables (EOPNOTSUPP).
pub fn remove(table: &str) -> SystemResult<()> {
    // Asking is much faster than a transaction.
    match Netlink::open_netfilter().and_then(|mut netlink| netlink.ask(about(table, GET_TABLE, 0), "nftables", table)) {
        Err(SystemError { errno: Errno::ENOENT, .. }) => Ok(()),
        _ => remove_of(IPV4, table),
    }
}

/// The same for a table of any family.
pub fn remove_of(family: u8, table: &str) -> SystemResult<()> {
    match commit(emptied(family, table).into_iter().take(2).collect(), table) {
        Err(error) if matches!(error.errno, Errno::EPROTONOSUPPORT | Errno::EOPNOTSUPP) => Ok(()),
        outcome => outcome,
    }
}

/// Requests that result in an empty table with this name: create it to be able to delete it, then create it again.
pub fn emptied(family: u8, table: &str) -> Vec<Request> {
    [(NEW_TABLE, libc::NLM_F_CREATE), (DELETE_TABLE, 0), (NEW_TABLE, libc::NLM_F_CREATE)]
        .map(|(kind, flags)| change(family, kind, flags).text(1, table))
        .into()
}

pub fn commit(changes: Vec<Request>, table: &str) -> SystemResult<()> {
    let mut requests = vec![bracket(BATCH_BEGIN)];
    requests.extend(changes);
    requests.push(bracket(BATCH_END));
    Netlink::open_netfilter()?.transact(requests, "nftables", &format!("table {table}"))
}

/// nfgenmsg: family u8, version u8, resource u16 in network order.
fn bracket(kind: u16) -> Request {
    let [high, low] = SUBSYSTEM.to_be_bytes();
    Request::new(kind, 0, &[libc::AF_UNSPEC as u8, 0, high, low])
}

pub fn change(family: u8, kind: u16, flags: i32) -> Request {
    Request::new((SUBSYSTEM << 8) | kind, flags | libc::NLM_F_ACK, &[family, 0, 0, 0])
}

pub fn base_chain(family: u8, table: &str, chain: &str, kind: &str, hook: u32, priority: i32) -> Request {
    let hook = [number(1, hook), number(2, priority as u32)].concat();
    change(family, NEW_CHAIN, libc::NLM_F_CREATE).text(1, table).text(3, chain).nested(4, &hook).text(7, kind)
}

/// Adds a rule at the end of a chain.
pub fn appended(family: u8, table: &str, chain: &str, expressions: &[u8]) -> Request {
    let request = change(family, NEW_RULE, libc::NLM_F_CREATE | libc::NLM_F_APPEND);
    request.text(1, table).text(2, chain).nested(4, expressions)
}

/// The expressions of a table's rules, in the namespace of the calling thread. Empty: it doesn't exist.
pub fn rules_in(family: u8, table: &str) -> SystemResult<Vec<Vec<u8>>> {
    let request = || Request::new((SUBSYSTEM << 8) | GET_RULE, libc::NLM_F_DUMP, &[family, 0, 0, 0]).text(1, table);
    let rules = Netlink::open_netfilter()?.dump(request, "nftables", &format!("table {table}"))?;
    // Older kernels return the rules of all tables.
    Ok(rules.iter().filter(|rule| name(rule, 1) == table).filter_map(|rule| Some(value(rule, 4)?.to_vec())).collect())
}

/// The name of a table's first chain, in the namespace of the calling thread.
pub fn first_chain_in(family: u8, table: &str) -> SystemResult<Option<String>> {
    let request = || Request::new((SUBSYSTEM << 8) | GET_CHAIN, libc::NLM_F_DUMP, &[family, 0, 0, 0]);
    let chains = Netlink::open_netfilter()?.dump(request, "nftables", &format!("table {table}"))?;
    Ok(chains.iter().find(|chain| name(chain, 1) == table).map(|chain| name(chain, 3)))
}

/// Unlike in rtnetlink, numbers are in network order here.
pub fn number(kind: u16, value: u32) -> Vec<u8> {
    attribute(kind, &value.to_be_bytes())
}

pub fn data(kind: u16, value: &[u8]) -> Vec<u8> {
    nested(kind, &[attribute(1, value)])
}

pub fn expression(name: &str, attributes: &[Vec<u8>]) -> Vec<u8> {
    let mut terminated = name.as_bytes().to_vec();
    terminated.push(0);
    nested(LIST_ELEMENT, &[attribute(1, &terminated), nested(2, attributes)])
}

pub fn load(header: u32, offset: u32, length: u32) -> Vec<u8> {
    expression("payload", &[number(1, REGISTER), number(2, header), number(3, offset), number(4, length)])
}

/// Ends a rule that drops what it matches.
pub fn drop_packet() -> Vec<u8> {
    expression("immediate", &[number(1, VERDICT_REGISTER), nested(2, &[nested(2, &[number(1, DROP)])])])
}

pub fn is_equal(value: &[u8]) -> Vec<u8> {
    expression("cmp", &[number(1, REGISTER), number(2, 0), data(3, value)])
}

pub fn is_unequal(value: &[u8]) -> Vec<u8> {
    expression("cmp", &[number(1, REGISTER), number(2, 1), data(3, value)])
}

pub fn is_protocol(protocol: i32) -> Vec<u8> {
    [expression("meta", &[number(2, META_L4PROTO), number(1, REGISTER)]), is_equal(&[protocol as u8])].concat()
}

/// Clears the register's bits that aren't in the mask.
pub fn masked(mask: &[u8]) -> Vec<u8> {
    let (length, zeros) = (number(3, mask.len() as u32), vec![0; mask.len()]);
    expression("bitwise", &[number(1, REGISTER), number(2, REGISTER), length, data(4, mask), data(5, &zeros)])
}

/// The kernel lists this expression without data.
fn no_tracking() -> Vec<u8> {
    nested(LIST_ELEMENT, &[attribute(1, b"notrack\0")])
}

fn store_port(method: Method, offset: u32, checksum: u32) -> Vec<u8> {
    if method == Method::Nat {
        let ports = [number(5, REGISTER), number(6, REGISTER), number(7, HAS_PORT)];
        return expression("nat", &[number(1, DESTINATION_NAT), number(2, IPV4.into()), ports.concat()]);
    }
    let place = [number(5, REGISTER), number(2, TRANSPORT_HEADER), number(3, offset), number(4, 2)];
    expression("payload", &[place.concat(), number(6, CHECKSUM_INET), number(7, checksum), number(8, 0)])
}
