// Makes a namespace's answers leave by the interface that has their source address, whatever its other routes say. For each such address:
//
//   ip rule add from ADDRESS lookup T priority 32000 protocol 87
//   ip route add throw SUBNET table T;  ip route add default via GATEWAY dev I table T
//
// The main table routes the subnet. The kernel caches a path MTU on the route that it used, and sockets without a source address,
// such as those of most UDP servers, only see the main table.
//
// A UDP server that binds all addresses answers from the address of its default route, which no rule can change. So datagrams from outside
// the subnet can get the gateway as their source:
//
//   table ip weft_return { chain in { type nat hook input priority 100; iif I meta l4proto udp ip saddr != SUBNET snat to GATEWAY } }

use std::net::IpAddr;

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use super::addresses::{Prefix, family_of, ip_of, octets_of, parse_prefix};
use super::links;
use super::nftables::{
    HOOK_INPUT, NETWORK_HEADER, REGISTER, appended, base_chain, commit, data, emptied, expression, is_equal,
    is_protocol, is_unequal, load, masked, number, remove_of, rules_in,
};
use super::routes::{PROTOCOL, RouteHeader, of_table};
use super::socket::Netlink;
use super::wire::{Request, attributes, u32_at};
use crate::node::error::{SystemError, SystemResult};
use crate::node::visit::{Netns, in_namespace};

const TABLE: &str = "weft_return";
/// Before the main table, and after the rules that VPNs set.
const PRIORITY: u32 = 32000;
/// Each interface adds its index.
const FIRST_TABLE: u32 = (PROTOCOL as u32) << 16;

// linux/fib_rules.h
const RULE_BYTES: usize = 12;
const FR_ACT_TO_TBL: u8 = 1;
const FRA_SRC: u16 = 2;
const FRA_PRIORITY: u16 = 6;
const FRA_TABLE: u16 = 15;
const FRA_PROTOCOL: u16 = 21;
// linux/netfilter/nf_tables.h
const META_INPUT_INDEX: u32 = 4;
const SOURCE_NAT: u32 = 0;

#[napi(object)]
pub struct ReturnRoute {
    pub interface_name: String,
    /// With its prefix length.
    pub address: String,
    pub gateway: String,
    /// Whether datagrams from outside the subnet get the gateway as their source.
    pub hides_udp_clients: bool,
}

struct Resolved {
    index: u32,
    own: Prefix,
    gateway: IpAddr,
    hides_udp_clients: bool,
}

/// A source address and its table.
type Rule = (IpAddr, u32);

/// Replaces the namespace's return routes.
#[napi(catch_unwind)]
pub fn set_return_routes(env: &Env, namespace: String, routes: Vec<ReturnRoute>) -> napi::Result<Object<'_>> {
    in_namespace(env, Some(namespace), move |place| replace(place, &routes))
}

fn replace(place: &Netns, routes: &[ReturnRoute]) -> SystemResult<()> {
    let object = &place.object("return routes");
    let netlink = &mut Netlink::open()?;
    let routes = routes.iter().map(|route| resolve(netlink, route, object)).collect::<SystemResult<Vec<_>>>()?;
    for route in &routes {
        fill_table(netlink, route, object)?;
    }
    let wanted: Vec<Rule> = routes.iter().map(|route| (route.own.address, FIRST_TABLE + route.index)).collect();
    let present = own_rules(netlink, object)?;
    for rule in wanted.iter().filter(|rule| !present.contains(rule)) {
        netlink.change(about(libc::RTM_NEWRULE, libc::NLM_F_CREATE, rule), "RTM_NEWRULE", object)?;
    }
    for rule in present.iter().filter(|rule| !wanted.contains(rule)) {
        netlink.change(about(libc::RTM_DELRULE, 0, rule), "RTM_DELRULE", object)?;
        let (source, table) = *rule;
        if !wanted.iter().any(|(other, its)| *its == table && other.is_ipv4() == source.is_ipv4()) {
            remove_subnets(netlink, rule, object)?;
        }
    }
    [libc::AF_INET as u8, libc::AF_INET6 as u8].into_iter().try_for_each(|family| hide_udp_clients(family, &routes))
}

fn resolve(netlink: &mut Netlink, route: &ReturnRoute, object: &str) -> SystemResult<Resolved> {
    let own = parse_prefix(&route.address, "RTM_NEWRULE", object)?;
    let gateway = route.gateway.parse().map_err(|_| SystemError::new("RTM_NEWROUTE", object, Errno::EINVAL))?;
    let index = links::find(netlink, &route.interface_name, object)?.index;
    Ok(Resolved { index, own, gateway, hides_udp_clients: route.hides_udp_clients })
}

/// The mask of a prefix, and its first address.
fn subnet_of(prefix: &Prefix) -> (Vec<u8>, Vec<u8>) {
    let byte = |(at, octet): (usize, u8)| {
        let mask = (0xff00u16 >> usize::from(prefix.length).saturating_sub(at * 8).min(8)) as u8;
        (mask, octet & mask)
    };
    octets_of(&prefix.address).into_iter().enumerate().map(byte).unzip()
}

fn throw(call: u16, flags: i32, subnet: &Prefix, table: u32) -> Request {
    let (family, destination_length, kind) = (family_of(&subnet.address), subnet.length, libc::RTN_THROW);
    let header = RouteHeader { family, destination_length, protocol: PROTOCOL, kind, ..Default::default() };
    Request::new(call, flags | libc::NLM_F_ACK, &header.bytes())
        .number(libc::RTA_TABLE, table)
        .attribute(libc::RTA_DST, &subnet_of(subnet).1)
}

fn fill_table(netlink: &mut Netlink, route: &Resolved, object: &str) -> SystemResult<()> {
    let (flags, table) = (libc::NLM_F_CREATE | libc::NLM_F_REPLACE, FIRST_TABLE + route.index);
    let (family, kind) = (family_of(&route.gateway), libc::RTN_UNICAST);
    let header = RouteHeader { family, protocol: PROTOCOL, kind, ..Default::default() };
    let rest = Request::new(libc::RTM_NEWROUTE, flags | libc::NLM_F_ACK, &header.bytes())
        .number(libc::RTA_TABLE, table)
        .number(libc::RTA_OIF, route.index)
        .attribute(libc::RTA_GATEWAY, &octets_of(&route.gateway));
    let subnet = throw(libc::RTM_NEWROUTE, flags, &route.own, table);
    [subnet, rest].into_iter().try_for_each(|request| netlink.change(request, "RTM_NEWROUTE", object))
}

/// Unlike the default route, these don't disappear with the interface.
fn remove_subnets(netlink: &mut Netlink, (source, table): &Rule, object: &str) -> SystemResult<()> {
    let routes = of_table(netlink, *table, libc::RTN_THROW, object)?;
    for route in routes.iter().filter(|route| route.destination.address.is_ipv4() == source.is_ipv4()) {
        netlink.change(throw(libc::RTM_DELROUTE, 0, &route.destination, *table), "RTM_DELROUTE", object)?;
    }
    Ok(())
}

fn about(kind: u16, flags: i32, (source, table): &Rule) -> Request {
    let octets = octets_of(source);
    let mut header = [0; RULE_BYTES];
    (header[0], header[2], header[7]) = (family_of(source), octets.len() as u8 * 8, FR_ACT_TO_TBL);
    let request = Request::new(kind, flags | libc::NLM_F_ACK, &header).attribute(FRA_SRC, &octets);
    request.number(FRA_PRIORITY, PRIORITY).number(FRA_TABLE, *table).attribute(FRA_PROTOCOL, &[PROTOCOL])
}

fn own_rules(netlink: &mut Netlink, object: &str) -> SystemResult<Vec<Rule>> {
    let request = || Request::new(libc::RTM_GETRULE, libc::NLM_F_DUMP, &[0; RULE_BYTES]);
    let rules = netlink.dump(request, "RTM_GETRULE", object)?;
    let own = rules.iter().filter_map(|rule| {
        let value = |wanted| attributes(&rule.body, RULE_BYTES).find(|(kind, _)| *kind == wanted).map(|found| found.1);
        let is_own = value(FRA_PROTOCOL)? == [PROTOCOL] && u32_at(value(FRA_PRIORITY)?, 0)? == PRIORITY;
        is_own.then_some((ip_of(value(FRA_SRC)?)?, u32_at(value(FRA_TABLE)?, 0)?))
    });
    Ok(own.collect())
}

fn hide_udp_clients(family: u8, routes: &[Resolved]) -> SystemResult<()> {
    let hiding = routes.iter().filter(|route| route.hides_udp_clients && family_of(&route.gateway) == family);
    let rules: Vec<_> = hiding.map(|route| appended(family, TABLE, "in", &translation(route))).collect();
    if rules.is_empty() {
        // Asking is much faster than a transaction. A kernel without nf_tables has no such table.
        return if rules_in(family, TABLE).unwrap_or_default().is_empty() { Ok(()) } else { remove_of(family, TABLE) };
    }
    let mut requests = emptied(family, TABLE);
    requests.push(base_chain(family, TABLE, "in", "nat", HOOK_INPUT, 100));
    requests.extend(rules);
    commit(requests, TABLE)
}

fn translation(route: &Resolved) -> Vec<u8> {
    let (mask, subnet) = subnet_of(&route.own);
    let source_offset = if route.gateway.is_ipv4() { 12 } else { 8 };
    [
        expression("meta", &[number(1, REGISTER), number(2, META_INPUT_INDEX)]),
        is_equal(&route.index.to_ne_bytes()),
        is_protocol(libc::IPPROTO_UDP),
        load(NETWORK_HEADER, source_offset, mask.len() as u32),
        masked(&mask),
        is_unequal(&subnet),
        expression("immediate", &[number(1, REGISTER), data(2, &octets_of(&route.gateway))]),
        expression("nat", &[number(1, SOURCE_NAT), number(2, family_of(&route.gateway).into()), number(3, REGISTER)]),
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subnet_may_end_within_a_byte() {
        let prefix = Prefix { address: IpAddr::from([10, 1, 255, 9]), length: 20 };
        assert_eq!(subnet_of(&prefix), (vec![255, 255, 240, 0], vec![10, 1, 240, 0]));
    }
}
