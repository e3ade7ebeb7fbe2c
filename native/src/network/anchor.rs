// The anchor: a small nftables table that `nft flush ruleset` can't remove, because it belongs to a socket of this process (Linux 5.12). It
// ends with the socket. src/nat/anchor.ts says what it is for.
//
//   table inet "weft_anchor " {
//     flags owner
//     set weft_gateways { type ifname }
//     chain weft_translation { type nat hook postrouting priority 100 }
//     chain weft_guard   { type filter hook prerouting priority 1; ct label G accept; ct status ! confirmed iifname @weft_gateways drop }
//     chain weft_forward { type filter hook forward priority 1; ct label F accept; (the same of iifname and oifname) }
//   }
//
// The name ends with a space, which nft's language can't express. Administrators save their firewall with `nft list ruleset`, and the kernel
// would refuse to load the whole file if it named a table of another process. This way it names a different table, which ends with nft.
// The other names have a prefix, because nft has to parse them in such a file (src/nat/table.ts).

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
const SET: &str = "weft_gateways";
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
const CT_STATUS: u32 = 2;
const CT_LABELS: u32 = 13;
const EQUAL: u32 = 0;
const NOT_EQUAL: u32 = 1;
const STATUS_CONFIRMED: u32 = 1 << 3;

/// Only for nft's listings: its number of the type `ifname`, and its note that keys are in the host's byte order.
const TYPE_NAME: u32 = 41;
const HOST_ORDER: [u8; 6] = [0, 4, 1, 0, 0, 0];
/// The priority that follows the filters of the daemon's other table.
const AFTER_OURS: i32 = 1;
/// An attribute holds at most 64 KB.
const NAMES_PER_MESSAGE: usize = 1000;

#[napi(object)]
pub struct AnchorRules {
    /// The conntrack labels, 0 to 127, that the first packet of a connection needs after the hooks prerouting and forward.
    pub guard_label: u32,
    pub forward_label: u32,
    pub gateways: Vec<String>,
}

static OWNER: Mutex<Option<Netlink>> = Mutex::new(None);

/// Creates the anchor in the daemon's own namespace, or replaces its gateways. Without rules, removes it. Returns the generation of the
/// kernel's rules before the transaction, or null if there was none.
#[napi(catch_unwind)]
pub fn set_anchor(env: &Env, rules: Option<AnchorRules>) -> napi::Result<Object<'_>> {
    on_thread(env, move || {
        rename_thread();
        let mut owner = OWNER.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        // After a failure the socket is closed, so no anchor remains with outdated gateways.
        let (Some(rules), held) = (rules, owner.take()) else { return Ok(None) };
        let generation = rule_watch::generation().ok();
        *owner = Some(set(held, &rules)?);
        Ok(generation)
    })
}

fn set(held: Option<Netlink>, rules: &AnchorRules) -> SystemResult<Netlink> {
    let [begin, end] = BATCH.map(|kind| Request::new(kind, 0, &[libc::AF_UNSPEC as u8, 0, 0, SUBSYSTEM]));
    let mut requests = vec![begin];
    // A request without elements deletes all of them.
    requests.extend(if held.is_some() { vec![about(DELETE_ELEMENTS, 0).text(2, SET)] } else { table(rules) });
    for names in rules.gateways.chunks(NAMES_PER_MESSAGE) {
        let elements: Vec<u8> = names.iter().flat_map(|name| element(name)).collect();
        requests.push(about(NEW_ELEMENTS, libc::NLM_F_CREATE).text(2, SET).nested(3, &elements));
    }
    requests.push(end);
    let mut netlink = held.map_or_else(Netlink::open_netfilter, Ok)?;
    netlink.transact(requests, "nftables", OBJECT)?;
    Ok(netlink)
}

fn about(kind: u16, flags: i32) -> Request {
    change(BOTH_FAMILIES, kind, flags).text(1, TABLE)
}

fn element(name: &str) -> Vec<u8> {
    let mut key = name.as_bytes().to_vec();
    key.resize(libc::IFNAMSIZ, 0);
    nested(1, &[data(1, &key)])
}

fn table(&AnchorRules { guard_label, forward_label, .. }: &AnchorRules) -> Vec<Request> {
    let chain = |name, kind, hook, priority: i32| {
        let hook = [number(1, hook), number(2, priority as u32)].concat();
        about(NEW_CHAIN, libc::NLM_F_CREATE).text(3, name).nested(4, &hook).text(7, kind)
    };
    let set = [(4, TYPE_NAME), (5, libc::IFNAMSIZ as u32), (10, 1)]
        .into_iter()
        .fold(about(NEW_SET, libc::NLM_F_CREATE).text(2, SET), |set, (kind, value)| {
            set.attribute(kind, &value.to_be_bytes())
        });
    let mut requests = vec![
        about(NEW_TABLE, libc::NLM_F_CREATE | libc::NLM_F_EXCL).attribute(2, &TABLE_OWNER.to_be_bytes()),
        set.attribute(13, &HOST_ORDER),
        chain("weft_translation", "nat", HOOK_POSTROUTING, 100),
    ];
    for (name, hook, label) in
        [("weft_guard", HOOK_PREROUTING, guard_label), ("weft_forward", HOOK_FORWARD, forward_label)]
    {
        // nft can't list a rule that matches a missing label in a form that it reads again.
        let labelled = [bits(CT_LABELS, &(1u128 << (label % u128::BITS)).to_ne_bytes(), NOT_EQUAL), accept_packet()];
        let [from, to] = [META_INPUT_NAME, META_OUTPUT_NAME].map(|interface| {
            [
                bits(CT_STATUS, &STATUS_CONFIRMED.to_ne_bytes(), EQUAL),
                expression("meta", &[number(2, interface), number(1, REGISTER)]),
                expression("lookup", &[attribute(1, format!("{SET}\0").as_bytes()), number(2, REGISTER)]),
                drop_packet(),
            ]
            .concat()
        });
        requests.push(chain(name, "filter", hook, AFTER_OURS));
        for rule in [labelled.concat(), from].into_iter().chain((hook == HOOK_FORWARD).then_some(to)) {
            requests.push(about(NEW_RULE, libc::NLM_F_CREATE | libc::NLM_F_APPEND).text(2, name).nested(4, &rule));
        }
    }
    requests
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

fn accept_packet() -> Vec<u8> {
    expression("immediate", &[number(1, 0), nested(2, &[nested(2, &[number(1, libc::NF_ACCEPT as u32)])])])
}
