// Closes a namespace on the interfaces that it gets from now on:
//
//   table inet weft_closed {
//     chain in  { type filter hook input priority 0;   iif != (each present interface) drop }
//     chain out { type filter hook output priority 0;  oif != (each present interface), unless a neighbour advertisement, drop }
//   }
//
// The table has no owner, so it stays if the daemon dies. Docker fails to start a container if it can't send the advertisement.

use std::time::Duration;

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;

use super::links;
use super::nftables::{
    BOTH_FAMILIES, HOOK_INPUT, HOOK_OUTPUT, META_L4PROTO, NEW_TABLE, REGISTER, TRANSPORT_HEADER, appended, base_chain,
    change, commit, drop_packet, expression, is_protocol, is_unequal, load, number, remove_of, rules_in,
};
use super::socket::Netlink;
use crate::node::error::SystemResult;
use crate::node::visit::{in_coming_namespace, in_namespace};

const TABLE: &str = "weft_closed";
// linux/netfilter/nf_tables.h
const META_INPUT_INDEX: u32 = 4;
const META_OUTPUT_INDEX: u32 = 5;
const LOOPBACK_INDEX: u32 = 1;
/// RFC 4861
const NEIGHBOUR_ADVERTISEMENT: u8 = 136;

/// A second call adds its rules, so what the first has closed stays closed. `is_whole`: only loopback stays open.
#[napi(catch_unwind)]
pub fn close_namespace(env: &Env, namespace: String, is_whole: bool) -> napi::Result<Object<'_>> {
    in_namespace(env, Some(namespace), move |place| {
        if is_whole {
            return close(&[LOOPBACK_INDEX]);
        }
        let present = links::list(&mut Netlink::open()?, &place.object("all"))?;
        close(&present.iter().map(|link| link.index).collect::<Vec<_>>())
    })
}

/// Waits until another program has mounted the namespace. If the daemon's namespace then still has the interface `held`, gives it its
/// `name` back, and closes the namespace. The engine is about to look for that name, so the renaming comes first.
#[napi(catch_unwind)]
pub fn close_coming_namespace(
    env: &Env,
    namespace: String,
    held: String,
    name: String,
    timeout_ms: u32,
) -> napi::Result<Object<'_>> {
    // The socket stays in the daemon's namespace.
    let (host, index) = (Netlink::open(), links::link_index(held.clone()));
    in_coming_namespace(env, namespace, Duration::from_millis(timeout_ms.into()), move |_| {
        let netlink = &mut host?;
        let link = index.and_then(|index| links::at(netlink, index, &held).ok());
        let Some(link) = link.filter(|link| link.name == held) else { return Ok(()) };
        links::set(netlink, &link, |request| request.text(libc::IFLA_IFNAME, &name), &held)?;
        close(&[LOOPBACK_INDEX])
    })
}

/// `present`: the indexes of the interfaces that stay open.
pub fn close(present: &[u32]) -> SystemResult<()> {
    let meta = |key| expression("meta", &[number(1, REGISTER), number(2, key)]);
    let is_new = |key| {
        let tests = present.iter().flat_map(|index| is_unequal(&index.to_ne_bytes()));
        meta(key).into_iter().chain(tests).collect::<Vec<_>>()
    };
    let other_protocol = [meta(META_L4PROTO), is_unequal(&[libc::IPPROTO_ICMPV6 as u8])].concat();
    let other_message =
        [is_protocol(libc::IPPROTO_ICMPV6), load(TRANSPORT_HEADER, 0, 1), is_unequal(&[NEIGHBOUR_ADVERTISEMENT])];
    let drop = |chain, key, test| appended(BOTH_FAMILIES, TABLE, chain, &[is_new(key), test, drop_packet()].concat());
    let requests = vec![
        change(BOTH_FAMILIES, NEW_TABLE, libc::NLM_F_CREATE).text(1, TABLE),
        base_chain(BOTH_FAMILIES, TABLE, "in", "filter", HOOK_INPUT, 0),
        base_chain(BOTH_FAMILIES, TABLE, "out", "filter", HOOK_OUTPUT, 0),
        drop("in", META_INPUT_INDEX, Vec::new()),
        drop("out", META_OUTPUT_INDEX, other_protocol),
        drop("out", META_OUTPUT_INDEX, other_message.concat()),
    ];
    commit(requests, TABLE)
}

/// Succeeds if the namespace isn't closed.
#[napi(catch_unwind)]
pub fn open_namespace(env: &Env, namespace: String) -> napi::Result<Object<'_>> {
    in_namespace(env, Some(namespace), |_| open())
}

/// The same for the namespace of the calling thread.
pub fn open() -> SystemResult<()> {
    // Asking is much faster than a transaction.
    if rules_in(BOTH_FAMILIES, TABLE)?.is_empty() { Ok(()) } else { remove_of(BOTH_FAMILIES, TABLE) }
}
