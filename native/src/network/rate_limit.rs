// Limits what a namespace receives and sends on some of its interfaces, by rules in nftables (linux/netfilter/nf_tables.h):
//
//   table inet weft_limit {
//     chain in { limit rate over N bytes/second drop; }
//     chain out { limit rate over N bytes/second drop; }
//     chain input { type filter hook input priority 0; iifname "eth*" jump in; }
//     chain output { type filter hook output priority 0; oifname "eth*" jump out; }
//     chain forward { type filter hook forward priority 0; iifname "eth*" jump in; oifname "eth*" jump out; }
//   }
//
// The kernel saves up to a second of the rate for later, so senders of TCP get nearly all of it.

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use crate::netlink::nftables::{
    BOTH_FAMILIES, DELETE_TABLE, HOOK_INPUT, HOOK_OUTPUT, META_INPUT_NAME, META_OUTPUT_NAME, NEW_CHAIN, REGISTER,
    appended, base_chain, change, commit, drop_packet, emptied, expression, is_equal, number,
};
use crate::netlink::wire::{attribute, nested};
use crate::node::error::{SystemError, SystemResult};
use crate::node::visit::in_namespace;

const TABLE: &str = "weft_limit";
const HOOK_FORWARD: u32 = 2;
const VERDICT_REGISTER: u32 = 0;
const JUMP: i32 = -3;
const NAME_BYTES: usize = 16;
const BY_BYTES: u32 = 1;
const ABOVE_RATE: u32 = 1;

#[napi(object, use_nullable = true)]
pub struct RateLimit {
    /// Bytes per second. None: no limit.
    pub incoming: Option<i64>,
    pub outgoing: Option<i64>,
}

/// Replaces the limits, which the `interfaces` share. If none are given, removes the rules. A name that ends with `*` is a prefix. An
/// interface that matches two names counts twice.
#[napi(catch_unwind)]
pub fn limit_rate(env: &Env, namespace: String, limit: RateLimit, interfaces: Vec<String>) -> napi::Result<Object<'_>> {
    in_namespace(env, Some(namespace), move |_| replace(&limit, &interfaces))
}

fn replace(limit: &RateLimit, interfaces: &[String]) -> SystemResult<()> {
    if limit.incoming.is_none() && limit.outgoing.is_none() {
        return match commit(vec![change(BOTH_FAMILIES, DELETE_TABLE, 0).text(1, TABLE)], TABLE) {
            Err(SystemError { errno: Errno::ENOENT | Errno::EPROTONOSUPPORT | Errno::EOPNOTSUPP, .. }) => Ok(()),
            outcome => outcome,
        };
    }
    let mut requests = emptied(BOTH_FAMILIES, TABLE);
    requests.push(base_chain(BOTH_FAMILIES, TABLE, "forward", "filter", HOOK_FORWARD, 0));
    let directions = [
        ("in", "input", HOOK_INPUT, META_INPUT_NAME, limit.incoming),
        ("out", "output", HOOK_OUTPUT, META_OUTPUT_NAME, limit.outgoing),
    ];
    for (chain, local, hook, key, rate) in directions {
        let Some(rate) = rate else { continue };
        requests.push(change(BOTH_FAMILIES, NEW_CHAIN, libc::NLM_F_CREATE).text(1, TABLE).text(3, chain));
        requests.push(appended(BOTH_FAMILIES, TABLE, chain, &drop_above(rate.unsigned_abs())));
        requests.push(base_chain(BOTH_FAMILIES, TABLE, local, "filter", hook, 0));
        for name in interfaces {
            let rule = [has_name(key, name), jump(chain)].concat();
            requests.extend([local, "forward"].map(|from| appended(BOTH_FAMILIES, TABLE, from, &rule)));
        }
    }
    commit(requests, TABLE)
}

fn has_name(key: u32, name: &str) -> Vec<u8> {
    let mut bytes = name.as_bytes().to_vec();
    bytes.resize(name.strip_suffix('*').map_or(NAME_BYTES, str::len), 0);
    [expression("meta", &[number(1, REGISTER), number(2, key)]), is_equal(&bytes)].concat()
}

fn jump(chain: &str) -> Vec<u8> {
    let verdict = nested(2, &[number(1, JUMP as u32), attribute(2, format!("{chain}\0").as_bytes())]);
    expression("immediate", &[number(1, VERDICT_REGISTER), nested(2, &[verdict])])
}

fn drop_above(rate: u64) -> Vec<u8> {
    let long = |kind, value: u64| attribute(kind, &value.to_be_bytes());
    let limit = [long(1, rate), long(2, 1), number(3, 0), number(4, BY_BYTES), number(5, ABOVE_RATE)];
    [expression("limit", &limit), drop_packet()].concat()
}
