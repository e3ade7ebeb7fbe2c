// The anchor: a small nftables table that `nft flush ruleset` can't remove, because it belongs to a socket (Linux 5.12). It ends with the
// socket, which a second process can keep open (programs/shim/anchor.rs). src/nat/anchor.ts says what it is for.
//
//   table inet "weft_anchor " {
//     flags owner
//     set weft_gateways, weft_uplinks4, weft_uplinks6 { type ifname }
//     set weft_bridged { type ifname . ifname }
//     set weft_closed { type nf_proto }
//     chain weft_translation { type nat hook postrouting priority 100 }
//     chain weft_guard   { type filter hook prerouting priority 1; ct label G accept; ct status ! confirmed iifname @weft_gateways drop }
//     chain weft_forward { type filter hook forward priority 1; ct label F accept; (the same of iifname and oifname) }
//     chain weft_elsewhere { type filter hook forward priority 1; (as the chain of this name in src/nat/rules.ts) }
//   }
//
// The name ends with a space, which nft's language can't express. Administrators save their firewall with `nft list ruleset`, and the kernel
// would refuse to load the whole file if it named a table of another process. This way it names a different table, which ends with nft.
// The other names have a prefix, because nft has to parse them in such a file (src/nat/table.ts).

use std::os::fd::AsRawFd;
use std::sync::Mutex;

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;

use super::libnftables::rename_thread;
use crate::netlink::nftables::{
    BOTH_FAMILIES, META_INPUT_NAME, NEW_CHAIN, NEW_RULE, REGISTER, change, data, drop_packet, expression, number,
};
use crate::netlink::rule_watch;
use crate::netlink::socket::Netlink;
use crate::netlink::wire::{Request, attribute, nested};
use crate::node::error::SystemResult;
use crate::node::promise::on_thread;

const TABLE: &str = "weft_anchor ";
const OBJECT: &str = "table weft_anchor";

// linux/netfilter/nfnetlink.h and nf_tables.h
const BATCH: [u16; 2] = [0x10, 0x11];
const SUBSYSTEM: u8 = 10;
const NEW_TABLE: u16 = 0;
const NEW_SET: u16 = 9;
const NEW_ELEMENTS: u16 = 12;
const DELETE_ELEMENTS: u16 = 14;
const TABLE_OWNER: u32 = 2;
const HOOK_PREROUTING: u32 = 0;
const HOOK_FORWARD: u32 = 2;
const HOOK_POSTROUTING: u32 = 4;
const META_OUTPUT_NAME: u32 = 7;
const META_FAMILY: u32 = 15;
/// Follows `REGISTER`, so a key can span both.
const SECOND_REGISTER: u32 = 2;
const FIB_ADDRESS_TYPE: u32 = 3;
const FIB_DESTINATION: u32 = 1 << 1;
const CT_STATE: u32 = 0;
const CT_STATUS: u32 = 2;
const CT_LABELS: u32 = 13;
const EQUAL: u32 = 0;
const NOT_EQUAL: u32 = 1;
const STATE_ESTABLISHED_OR_RELATED: u32 = 1 << 1 | 1 << 2;
const STATUS_CONFIRMED: u32 = 1 << 3;
const STATUS_DNAT: u32 = 1 << 5;
const IPV4: u8 = libc::NFPROTO_IPV4 as u8;
const IPV6: u8 = libc::NFPROTO_IPV6 as u8;

/// Only for nft's listings: its numbers of the types `ifname`, `ifname . ifname` and `nf_proto`, and its note that keys are in the host's
/// byte order.
const TYPE_NAME: u32 = 41;
const TYPE_NAME_PAIR: u32 = TYPE_NAME << 6 | TYPE_NAME;
const TYPE_FAMILY: u32 = 2;
const HOST_ORDER: [u8; 6] = [0, 4, 1, 0, 0, 0];
/// The priority that follows the filters of the daemon's other table.
const AFTER_OURS: i32 = 1;
/// An attribute holds at most 64 KB.
const KEYS_PER_MESSAGE: usize = 1000;

struct Set {
    name: &'static str,
    key_type: u32,
    key_bytes: usize,
}

const GATEWAYS: Set = Set { name: "weft_gateways", key_type: TYPE_NAME, key_bytes: libc::IFNAMSIZ };
const UPLINKS4: Set = Set { name: "weft_uplinks4", ..GATEWAYS };
const UPLINKS6: Set = Set { name: "weft_uplinks6", ..GATEWAYS };
const BRIDGED: Set = Set { name: "weft_bridged", key_type: TYPE_NAME_PAIR, key_bytes: 2 * libc::IFNAMSIZ };
/// The families in which all interfaces count as uplinks.
const CLOSED: Set = Set { name: "weft_closed", key_type: TYPE_FAMILY, key_bytes: 1 };

#[napi(object)]
pub struct AnchorRules {
    /// The conntrack labels, 0 to 127, that the first packet of a connection needs after the hooks prerouting and forward.
    pub guard_label: u32,
    pub forward_label: u32,
    pub gateways: Vec<String>,
    /// The interfaces that only forward because of the gateways.
    pub uplinks4: Vec<String>,
    pub uplinks6: Vec<String>,
    /// Whether that is true of all interfaces for IPv6.
    pub closes_ipv6: bool,
    /// The kernel's bridges, whose frames may appear among forwarded packets.
    pub bridges: Vec<String>,
}

static OWNER: Mutex<Option<Netlink>> = Mutex::new(None);

/// Creates the anchor in the daemon's own namespace, or replaces its interfaces. Without rules, removes it. Returns the generation of the
/// kernel's rules before the transaction, or null if there was none.
#[napi(catch_unwind)]
pub fn set_anchor(env: &Env, rules: Option<AnchorRules>) -> napi::Result<Object<'_>> {
    on_thread(env, move || {
        rename_thread();
        let mut owner = OWNER.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        // After a failure the socket is closed, so no anchor remains with outdated interfaces.
        let (Some(rules), held) = (rules, owner.take()) else { return Ok(None) };
        let generation = rule_watch::generation().ok();
        *owner = Some(set(held, &rules)?);
        Ok(generation)
    })
}

/// Returns the descriptor of the socket that owns the anchor, or null if there is none. It is valid until the next `set_anchor`.
#[napi(catch_unwind)]
pub fn anchor_socket() -> Option<i32> {
    OWNER.lock().unwrap_or_else(|poisoned| poisoned.into_inner()).as_ref().map(AsRawFd::as_raw_fd)
}

fn set(held: Option<Netlink>, rules: &AnchorRules) -> SystemResult<Netlink> {
    let [begin, end] = BATCH.map(|kind| Request::new(kind, 0, &[libc::AF_UNSPEC as u8, 0, 0, SUBSYSTEM]));
    let contents = contents(rules);
    let mut requests = vec![begin];
    if held.is_some() {
        // A request without elements deletes all of them.
        requests.extend(contents.iter().map(|(set, _)| about(DELETE_ELEMENTS, 0).text(2, set.name)));
    } else {
        requests.push(about(NEW_TABLE, libc::NLM_F_CREATE | libc::NLM_F_EXCL).attribute(2, &TABLE_OWNER.to_be_bytes()));
        requests.extend(contents.iter().zip(1..).map(|((set, _), id)| new_set(set, id)));
        requests.extend(chains(rules));
    }
    for (set, keys) in &contents {
        for some in keys.chunks(KEYS_PER_MESSAGE) {
            let elements: Vec<u8> = some.iter().flat_map(|key| nested(1, &[data(1, key)])).collect();
            requests.push(about(NEW_ELEMENTS, libc::NLM_F_CREATE).text(2, set.name).nested(3, &elements));
        }
    }
    requests.push(end);
    let mut netlink = held.map_or_else(Netlink::open_netfilter, Ok)?;
    netlink.transact(requests, "nftables", OBJECT)?;
    Ok(netlink)
}

fn about(kind: u16, flags: i32) -> Request {
    change(BOTH_FAMILIES, kind, flags).text(1, TABLE)
}

/// Each set with its keys.
fn contents(rules: &AnchorRules) -> [(Set, Vec<Vec<u8>>); 5] {
    let keys = |names: &[String]| names.iter().map(|name| padded(name)).collect();
    [
        (GATEWAYS, keys(&rules.gateways)),
        (UPLINKS4, keys(&rules.uplinks4)),
        (UPLINKS6, keys(&rules.uplinks6)),
        (BRIDGED, rules.bridges.iter().map(|name| padded(name).repeat(2)).collect()),
        (CLOSED, Vec::from_iter(rules.closes_ipv6.then(|| vec![IPV6]))),
    ]
}

fn padded(name: &str) -> Vec<u8> {
    let mut key = name.as_bytes().to_vec();
    key.resize(libc::IFNAMSIZ, 0);
    key
}

fn new_set(set: &Set, id: u32) -> Request {
    let request = [(4, set.key_type), (5, set.key_bytes as u32), (10, id)]
        .into_iter()
        .fold(about(NEW_SET, libc::NLM_F_CREATE).text(2, set.name), |request, (kind, value)| {
            request.attribute(kind, &value.to_be_bytes())
        });
    // nft orders the parts of a pair by their own types.
    if set.key_type == TYPE_NAME_PAIR { request } else { request.attribute(13, &HOST_ORDER) }
}

fn chains(&AnchorRules { guard_label, forward_label, .. }: &AnchorRules) -> Vec<Request> {
    // nft can't list a rule that matches a missing label in a form that it reads again.
    let labelled = |label: u32| accepting(bits(CT_LABELS, &(1u128 << (label % u128::BITS)).to_ne_bytes(), NOT_EQUAL));
    let waiting = |interface| {
        [bits(CT_STATUS, &STATUS_CONFIRMED.to_ne_bytes(), EQUAL), is_in(interface, &GATEWAYS), drop_packet()].concat()
    };
    let forward = vec![labelled(forward_label), waiting(META_INPUT_NAME), waiting(META_OUTPUT_NAME)];
    let all = [
        ("weft_translation", "nat", HOOK_POSTROUTING, 100, vec![]),
        ("weft_guard", "filter", HOOK_PREROUTING, AFTER_OURS, vec![labelled(guard_label), waiting(META_INPUT_NAME)]),
        ("weft_forward", "filter", HOOK_FORWARD, AFTER_OURS, forward),
        ("weft_elsewhere", "filter", HOOK_FORWARD, AFTER_OURS, elsewhere()),
    ];
    let mut requests = Vec::new();
    for (name, kind, hook, priority, rules) in all {
        let hook = [number(1, hook), number(2, priority as u32)].concat();
        requests.push(about(NEW_CHAIN, libc::NLM_F_CREATE).text(3, name).nested(4, &hook).text(7, kind));
        for rule in rules {
            requests.push(about(NEW_RULE, libc::NLM_F_CREATE | libc::NLM_F_APPEND).text(2, name).nested(4, &rule));
        }
    }
    requests
}

/// Drops what the host only forwards because of the gateways, and lets other programs' traffic pass.
fn elsewhere() -> Vec<Vec<u8>> {
    let destination_type =
        expression("fib", &[number(1, REGISTER), number(2, FIB_ADDRESS_TYPE), number(3, FIB_DESTINATION)]);
    let from_uplink = |family: u8, uplinks: &Set| {
        [meta(META_FAMILY, REGISTER), equals(&[family]), is_in(META_INPUT_NAME, uplinks), drop_packet()].concat()
    };
    vec![
        accepting(bits(CT_STATE, &STATE_ESTABLISHED_OR_RELATED.to_ne_bytes(), NOT_EQUAL)),
        accepting(is_in(META_INPUT_NAME, &GATEWAYS)),
        accepting(is_in(META_OUTPUT_NAME, &GATEWAYS)),
        accepting(bits(CT_STATUS, &STATUS_DNAT.to_ne_bytes(), NOT_EQUAL)),
        accepting([destination_type, equals(&u32::from(libc::RTN_MULTICAST).to_ne_bytes())].concat()),
        accepting(
            [meta(META_INPUT_NAME, REGISTER), meta(META_OUTPUT_NAME, SECOND_REGISTER), lookup(&BRIDGED)].concat(),
        ),
        from_uplink(IPV4, &UPLINKS4),
        from_uplink(IPV6, &UPLINKS6),
        [is_in(META_FAMILY, &CLOSED), drop_packet()].concat(),
    ]
}

fn meta(key: u32, register: u32) -> Vec<u8> {
    expression("meta", &[number(2, key), number(1, register)])
}

fn lookup(set: &Set) -> Vec<u8> {
    expression("lookup", &[attribute(1, format!("{}\0", set.name).as_bytes()), number(2, REGISTER)])
}

fn is_in(key: u32, set: &Set) -> Vec<u8> {
    [meta(key, REGISTER), lookup(set)].concat()
}

fn equals(value: &[u8]) -> Vec<u8> {
    expression("cmp", &[number(1, REGISTER), number(2, EQUAL), data(3, value)])
}

/// Compares these bits of the connection with zero.
fn bits(key: u32, mask: &[u8], comparison: u32) -> Vec<u8> {
    let zeros = vec![0; mask.len()];
    let length = number(3, mask.len() as u32);
    [
        expression("ct", &[number(1, REGISTER), number(2, key)]),
        expression("bitwise", &[number(1, REGISTER), number(2, REGISTER), length, data(4, mask), data(5, &zeros)]),
        expression("cmp", &[number(1, REGISTER), number(2, comparison), data(3, &zeros)]),
    ]
    .concat()
}

fn accepting(conditions: Vec<u8>) -> Vec<u8> {
    let verdict = nested(2, &[nested(2, &[number(1, libc::NF_ACCEPT as u32)])]);
    [conditions, expression("immediate", &[number(1, 0), verdict])].concat()
}
