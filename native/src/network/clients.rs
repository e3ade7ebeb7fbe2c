// Counts the packets of connections that others have opened to a namespace, on all of its interfaces except `lo`:
//
//   table inet weft_clients {
//     chain in  { type filter hook input priority 0;   meta pkttype host ct direction original ...
//                 ... tcp flags & (syn | ack) == syn counter;  ... tcp flags & psh != 0 counter;  ... meta l4proto udp counter }
//     chain out { type filter hook output priority 0;  ct direction reply, and the last two of these }
//   }
//
// TCP sets PSH in the last segment of each write, so keepalives and bare acknowledgements don't count. The kernel also counts while the
// namespace's programs are frozen.

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;

use crate::netlink::nftables::{
    BOTH_FAMILIES, FLAGS, HOOK_INPUT, HOOK_OUTPUT, META_INPUT_NAME, META_OUTPUT_NAME, NEW_TABLE, REGISTER,
    TRANSPORT_HEADER, appended, base_chain, change, commit, expression, is_equal, is_protocol, is_unequal, load,
    masked, number, rules_in,
};
use crate::netlink::wire::attributes;
use crate::node::error::SystemResult;
use crate::node::visit::in_namespace;

const TABLE: &str = "weft_clients";
// linux/netfilter/nf_tables.h
const META_PACKET_TYPE: u32 = 19;
const CT_DIRECTION: u32 = 1;
const COUNTER_PACKETS: u16 = 2;
const ORIGINAL: u8 = 0;
const REPLY: u8 = 1;
// RFC 9293
const SYN: u8 = 0x02;
const PSH: u8 = 0x08;
const ACK: u8 = 0x10;

#[napi(object)]
pub struct ClientPackets {
    /// SYNs.
    pub calls: f64,
    /// Packets with data, in both directions.
    pub data: f64,
}

/// Returns the counts since the first call for the namespace, which creates the rules.
#[napi(catch_unwind)]
pub fn count_clients(env: &Env, namespace: String) -> napi::Result<Object<'_>> {
    in_namespace(env, Some(namespace), |_| {
        let rules = rules_in(BOTH_FAMILIES, TABLE)?;
        if rules.is_empty() {
            create()?;
        }
        let mut counts = rules.iter().map(|rule| packets_of(rule).unwrap_or(0) as f64);
        Ok(ClientPackets { calls: counts.next().unwrap_or(0.0), data: counts.fold(0.0, |sum, one| sum + one) })
    })
}

/// The counter is a rule's last expression.
fn packets_of(rule: &[u8]) -> Option<u64> {
    let find = |bytes, wanted| attributes(bytes, 0).find(|(kind, _)| *kind == wanted).map(|(_, value)| value);
    let (_, counter) = attributes(rule, 0).last()?;
    Some(u64::from_be_bytes(find(find(counter, 2)?, COUNTER_PACKETS)?.try_into().ok()?))
}

fn create() -> SystemResult<()> {
    let meta = |key| expression("meta", &[number(1, REGISTER), number(2, key)]);
    let tcp = |mask, value| {
        [is_protocol(libc::IPPROTO_TCP), load(TRANSPORT_HEADER, FLAGS, 1), masked(&[mask]), is_equal(&[value])].concat()
    };
    let mut loopback = [0; libc::IFNAMSIZ];
    loopback[..2].copy_from_slice(b"lo");
    let of_client = |interface, direction| {
        let tracked = expression("ct", &[number(1, REGISTER), number(2, CT_DIRECTION)]);
        [meta(interface), is_unequal(&loopback), tracked, is_equal(&[direction])].concat()
    };
    // Neighbours' broadcasts are no reason to stay awake.
    let incoming = [meta(META_PACKET_TYPE), is_equal(&[0]), of_client(META_INPUT_NAME, ORIGINAL)].concat();
    let (call, data) = (tcp(SYN | ACK, SYN), [tcp(PSH, PSH), is_protocol(libc::IPPROTO_UDP)]);
    let chains = [
        ("in", HOOK_INPUT, incoming, [&[call], &data[..]].concat()),
        ("out", HOOK_OUTPUT, of_client(META_OUTPUT_NAME, REPLY), data.to_vec()),
    ];
    let mut requests = vec![change(BOTH_FAMILIES, NEW_TABLE, libc::NLM_F_CREATE).text(1, TABLE)];
    for (chain, hook, start, kinds) in chains {
        requests.push(base_chain(BOTH_FAMILIES, TABLE, chain, "filter", hook, 0));
        for kind in kinds {
            let rule = [start.clone(), kind, expression("counter", &[])].concat();
            requests.push(appended(BOTH_FAMILIES, TABLE, chain, &rule));
        }
    }
    commit(requests, TABLE)
}
