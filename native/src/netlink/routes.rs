// Lists, adds and deletes routes. Weft's own are in the main table and carry `PROTOCOL`; those of other programs are neither replaced nor
// deleted.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use super::addresses::{Prefix, family_of, ip_of, octets_of, parse_prefix};
use super::links::{self, LinkInfo};
use super::socket::{Entry, Netlink};
use super::wire::{Request, attributes, u16_at, u32_at};
use crate::node::error::{SystemError, SystemResult};
use crate::node::visit::in_namespace;

/// Marks Weft's routes. linux/rtnetlink.h doesn't assign this number to any program.
pub const PROTOCOL: u8 = 87;
/// The mark of routes from Weft 0.1, which administrators also use. Only the interfaces distinguish them.
const FORMER_PROTOCOL: u8 = libc::RTPROT_STATIC;
/// The metric that IPv6 routes get by default (IP6_RT_PRIO_USER).
pub const IPV6_METRIC: u32 = 1024;
/// struct rtnexthop: length u16 · flags u8 · hops u8 · index i32 | attributes
const NEXT_HOP_BYTES: usize = 8;
/// A metric after those of all other programs. Each interface adds its index, because routes with the same metric would replace each other.
const LAST_METRICS: u32 = 1 << 30;
/// linux/rtnetlink.h
const RTNH_F_ONLINK: u32 = 4;

/// struct rtmsg, the body of a route message, without the type of service.
#[derive(Default)]
pub struct RouteHeader {
    pub family: u8,
    /// In bits, as all lengths here.
    pub destination_length: u8,
    pub source_length: u8,
    pub table: u8,
    pub protocol: u8,
    pub scope: u8,
    pub kind: u8,
    pub flags: u32,
}

impl RouteHeader {
    pub const BYTES: usize = 12;

    pub fn bytes(&self) -> [u8; Self::BYTES] {
        let &Self { family, destination_length, source_length, table, protocol, scope, kind, flags } = self;
        let [a, b, c, d] = flags.to_ne_bytes();
        [family, destination_length, source_length, 0, table, protocol, scope, kind, a, b, c, d]
    }

    fn read(body: &[u8]) -> Option<Self> {
        let &[family, destination_length, source_length, _, table, protocol, scope, kind, ref flags @ ..] =
            body.first_chunk::<{ Self::BYTES }>()?;
        let flags = u32::from_ne_bytes(*flags);
        Some(Self { family, destination_length, source_length, table, protocol, scope, kind, flags })
    }
}

/// One route, or one next hop of a multipath route.
#[napi(object, use_nullable = true)]
pub struct RouteInfo {
    pub destination: String,
    pub gateway: Option<String>,
    pub interface_index: Option<u32>,
    pub metric: Option<u32>,
    pub table: u32,
    /// "unicast", "blackhole", "unreachable", "prohibit" or "throw"
    pub kind: String,
    /// The source address of the host's own packets, if the route names one.
    pub source: Option<String>,
    /// Whether Weft created it.
    pub own: bool,
}

/// The content of a route message.
pub struct Route {
    pub destination: Prefix,
    pub kind: u8,
    pub protocol: u8,
    pub infos: Vec<RouteInfo>,
}

#[napi(object)]
#[derive(Clone)]
pub struct RouteConfig {
    pub destination: String,
    pub gateway: Option<String>,
    pub metric: Option<u32>,
    /// The source address of the host's own packets.
    pub source: Option<String>,
    /// The gateway is a neighbour, even though the interface has no address in its subnet.
    pub onlink: Option<bool>,
    /// Packets are answered with an ICMP error. Such a route has no interface.
    pub unreachable: Option<bool>,
}

/// All routes of one type in one table, for both families; type 0 means all types. The caller has called `filter_dumps`. Older kernels
/// return all routes, so the rest is filtered out here.
pub fn of_table(netlink: &mut Netlink, table: u32, kind: u8, object: &str) -> SystemResult<Vec<Route>> {
    let header =
        RouteHeader { table: u8::try_from(table).unwrap_or(libc::RT_TABLE_UNSPEC), kind, ..RouteHeader::default() };
    let request = || Request::new(libc::RTM_GETROUTE, libc::NLM_F_DUMP, &header.bytes()).number(libc::RTA_TABLE, table);
    let entries = netlink.dump(request, "RTM_GETROUTE", object)?;
    let routes = entries.iter().filter_map(|entry| parse(entry, table)).filter(|route| kind == 0 || route.kind == kind);
    let mut taps = HashMap::new();
    let mark = |mut route: Route| {
        // Weft doesn't create multipath routes, but the kernel combines two IPv6 routes into one if another program adds its own with the
        // same metric.
        if let [hop] = route.infos.as_mut_slice() {
            hop.own = route.protocol == PROTOCOL
                || route.protocol == FORMER_PROTOCOL
                    && hop.interface_index.is_some_and(|index| {
                        *taps.entry(index).or_insert_with(|| links::is_own_tap(netlink, index, object).unwrap_or(false))
                    });
        }
        route
    };
    Ok(routes.map(mark).collect())
}

/// Deletes Weft's routes with these destinations and gateways. Ignores missing ones.
#[napi(catch_unwind)]
pub fn delete_routes(env: &Env, namespace: Option<String>, routes: Vec<RouteConfig>) -> napi::Result<Object<'_>> {
    in_namespace(env, namespace, move |place| {
        let mut netlink = Netlink::open()?;
        for route in &routes {
            let object = place.object(&described(route));
            if !delete(&mut netlink, route, PROTOCOL, None, &object)? {
                delete_former(&mut netlink, route, &object)?;
            }
        }
        Ok(())
    })
}

/// Returns false if the route doesn't exist. RTPROT_UNSPEC matches the routes of all programs.
pub fn delete(
    netlink: &mut Netlink,
    route: &RouteConfig,
    protocol: u8,
    interface_index: Option<u32>,
    object: &str,
) -> SystemResult<bool> {
    // Scope "nowhere" matches any scope.
    let change = Change { kind: libc::RTM_DELROUTE, flags: 0, protocol, scope: libc::RT_SCOPE_NOWHERE };
    match netlink.change(request(&change, route, interface_index, object)?, "RTM_DELROUTE", object) {
        Err(error) if error.errno == Errno::ESRCH => Ok(false),
        answer => answer.map(|()| true),
    }
}

/// Deletes the route if Weft 0.1 created it.
fn delete_former(netlink: &mut Netlink, route: &RouteConfig, object: &str) -> SystemResult<()> {
    let destination = destination_of(route, "RTM_DELROUTE", object)?;
    for found in of_table(netlink, libc::RT_TABLE_MAIN.into(), libc::RTN_UNICAST, object)? {
        for hop in
            found.infos.iter().filter(|hop| hop.own && found.destination == destination && hop.gateway == route.gateway)
        {
            delete(netlink, route, found.protocol, hop.interface_index, object)?;
        }
    }
    Ok(())
}

/// Makes the namespace accept packets to ::1 on the interface, as route_localnet does for 127.0.0.0/8. They are the answers when a program
/// on the host connects to ::1 and is redirected into a sandbox. The kernel then only looks for ::1 in the interface's routes. In all other
/// cases, the loopback interface's own route comes first. The route is deleted with the interface.
#[napi(catch_unwind)]
pub fn route_loopback_ipv6(env: &Env, namespace: Option<String>, interface_name: String) -> napi::Result<Object<'_>> {
    in_namespace(env, namespace, move |place| {
        let object = place.object(&format!("local ::1 dev {interface_name}"));
        let mut netlink = Netlink::open()?;
        let link = links::find(&mut netlink, &interface_name, &object)?;
        let header = RouteHeader {
            family: libc::AF_INET6 as u8,
            destination_length: 128,
            table: libc::RT_TABLE_LOCAL,
            protocol: PROTOCOL,
            kind: libc::RTN_LOCAL,
            ..RouteHeader::default()
        };
        let flags = libc::NLM_F_CREATE | libc::NLM_F_EXCL | libc::NLM_F_ACK;
        let request = Request::new(libc::RTM_NEWROUTE, flags, &header.bytes())
            .attribute(libc::RTA_DST, &Ipv6Addr::LOCALHOST.octets())
            .number(libc::RTA_PRIORITY, LAST_METRICS + link.index)
            .number(libc::RTA_OIF, link.index);
        match netlink.change(request, "RTM_NEWROUTE", &object) {
            Err(error) if error.errno == Errno::EEXIST => Ok(()),
            answer => answer,
        }
    })
}

/// Adds a route through `link`, which replaces Weft's own route with the same destination and metric. If another program has such a route,
/// or a default route through its own interface, that route takes precedence, and Weft's is the fallback. A route with an explicit metric
/// is omitted in that case.
pub fn replace(netlink: &mut Netlink, link: &LinkInfo, route: &RouteConfig, object: &str) -> SystemResult<()> {
    let object = &format!("{} on {object}", described(route));
    let destination = destination_of(route, "RTM_NEWROUTE", object)?;
    let last = Some(LAST_METRICS + link.index);
    if destination.length == 0 && route.metric.is_none() {
        let table = of_table(netlink, libc::RT_TABLE_MAIN.into(), libc::RTN_UNICAST, object)?;
        let defaults = table.iter().filter(|one| one.destination == destination).flat_map(|one| &one.infos);
        let known: Vec<_> =
            defaults.filter_map(|one| Some((one.interface_index?, one.gateway.as_deref(), one.own))).collect();
        if known.iter().any(|(index, gateway, _)| (*index, *gateway) == (link.index, route.gateway.as_deref())) {
            return Ok(());
        }
        let mut others = known.iter().filter(|(_, _, own)| !own);
        if others.any(|(index, ..)| links::kind_of(netlink, *index, object).is_ok_and(|kind| kind != links::TUN)) {
            return add(netlink, link, route, last, object).map(drop);
        }
    }
    if !add(netlink, link, route, route.metric, object)? && route.metric.is_none() {
        add(netlink, link, route, last, object)?;
    }
    Ok(())
}

/// Returns false if another program has a route with this destination and metric.
pub fn add(
    netlink: &mut Netlink,
    link: &LinkInfo,
    route: &RouteConfig,
    metric: Option<u32>,
    object: &str,
) -> SystemResult<bool> {
    let scope = if route.gateway.is_some() { libc::RT_SCOPE_UNIVERSE } else { libc::RT_SCOPE_LINK };
    let route = &RouteConfig { metric, ..route.clone() };
    let send = |netlink: &mut Netlink, flag| {
        let change = Change { kind: libc::RTM_NEWROUTE, flags: libc::NLM_F_CREATE | flag, protocol: PROTOCOL, scope };
        netlink.change(request(&change, route, Some(link.index), object)?, "RTM_NEWROUTE", object)
    };
    match send(netlink, libc::NLM_F_EXCL) {
        Err(error) if error.errno == Errno::EEXIST => {}
        answer => return answer.map(|()| true),
    }
    let destination = destination_of(route, "RTM_NEWROUTE", object)?;
    let without = if destination.address.is_ipv4() { 0 } else { IPV6_METRIC };
    let effective = |metric: Option<u32>| metric.filter(|one| *one != 0).unwrap_or(without);
    let table = of_table(netlink, libc::RT_TABLE_MAIN.into(), 0, object)?;
    let same = table.iter().filter(|one| one.destination == destination).flat_map(|one| &one.infos);
    if same.filter(|one| effective(one.metric) == effective(metric)).any(|one| !one.own) {
        return Ok(false);
    }
    send(netlink, libc::NLM_F_REPLACE).map(|()| true)
}

/// Adds a route as `ip route add` does, without Weft's protocol number. Returns false if one has this destination and metric.
pub fn add_unmarked(netlink: &mut Netlink, index: u32, route: &RouteConfig, object: &str) -> SystemResult<bool> {
    let scope = if route.gateway.is_some() { libc::RT_SCOPE_UNIVERSE } else { libc::RT_SCOPE_LINK };
    let flags = libc::NLM_F_CREATE | libc::NLM_F_EXCL;
    let change = Change { kind: libc::RTM_NEWROUTE, flags, protocol: libc::RTPROT_BOOT, scope };
    match netlink.change(request(&change, route, Some(index), object)?, "RTM_NEWROUTE", object) {
        Err(error) if error.errno == Errno::EEXIST => Ok(false),
        answer => answer.map(|()| true),
    }
}

fn described(route: &RouteConfig) -> String {
    match &route.gateway {
        Some(gateway) => format!("{} via {gateway}", route.destination),
        None => route.destination.clone(),
    }
}

/// A request to add or delete a route.
struct Change {
    kind: u16,
    flags: i32,
    protocol: u8,
    scope: u8,
}

fn request(change: &Change, route: &RouteConfig, interface_index: Option<u32>, object: &str) -> SystemResult<Request> {
    let &Change { kind, flags, protocol, scope } = change;
    let is_unreachable = route.unreachable == Some(true);
    let call = if kind == libc::RTM_NEWROUTE { "RTM_NEWROUTE" } else { "RTM_DELROUTE" };
    let destination = destination_of(route, call, object)?;
    let mut header = RouteHeader {
        family: family_of(&destination.address),
        destination_length: destination.length,
        table: libc::RT_TABLE_MAIN,
        protocol,
        scope,
        ..RouteHeader::default()
    };
    if kind == libc::RTM_NEWROUTE {
        header.kind = if is_unreachable { libc::RTN_UNREACHABLE } else { libc::RTN_UNICAST };
        header.flags = if route.onlink == Some(true) { RTNH_F_ONLINK } else { 0 };
    }
    let mut request = Request::new(kind, flags | libc::NLM_F_ACK, &header.bytes());
    if destination.length > 0 {
        request = request.attribute(libc::RTA_DST, &octets_of(&destination.address));
    }
    for (kind, text) in [(libc::RTA_GATEWAY, &route.gateway), (libc::RTA_PREFSRC, &route.source)] {
        let Some(text) = text else { continue };
        let parsed: Option<IpAddr> = text.parse().ok();
        let same_family = parsed.filter(|address| address.is_ipv4() == destination.address.is_ipv4());
        let address = same_family.ok_or_else(|| SystemError::new(call, object, Errno::EINVAL))?;
        request = request.attribute(kind, &octets_of(&address));
    }
    if let Some(metric) = route.metric {
        request = request.number(libc::RTA_PRIORITY, metric);
    }
    if let Some(index) = interface_index.filter(|_| !is_unreachable) {
        request = request.number(libc::RTA_OIF, index);
    }
    Ok(request)
}

/// The destination. "default" has the family of its gateway. Bits after the prefix are cleared, as the kernel requires.
fn destination_of(route: &RouteConfig, call: &'static str, object: &str) -> SystemResult<Prefix> {
    if route.destination == "default" {
        let via_ipv6 = route.gateway.as_ref().is_some_and(|gateway| gateway.contains(':'));
        let any = if via_ipv6 { IpAddr::V6(Ipv6Addr::UNSPECIFIED) } else { IpAddr::V4(Ipv4Addr::UNSPECIFIED) };
        return Ok(Prefix { address: any, length: 0 });
    }
    let prefix = parse_prefix(&route.destination, call, object)?;
    let address = match prefix.address {
        IpAddr::V4(v4) => {
            let mask = u32::MAX.checked_shl(32 - u32::from(prefix.length)).unwrap_or(0);
            IpAddr::V4(Ipv4Addr::from_bits(v4.to_bits() & mask))
        }
        IpAddr::V6(v6) => {
            let mask = u128::MAX.checked_shl(128 - u32::from(prefix.length)).unwrap_or(0);
            IpAddr::V6(Ipv6Addr::from_bits(v6.to_bits() & mask))
        }
    };
    Ok(Prefix { address, length: prefix.length })
}

/// Returns None if the route is in another table, or doesn't forward packets.
fn parse(entry: &Entry, wanted_table: u32) -> Option<Route> {
    let body = &entry.body;
    let header = RouteHeader::read(body)?;
    let (family, kind) = (i32::from(header.family), header.kind);
    let is_wanted = entry.kind == libc::RTM_NEWROUTE
        && (family == libc::AF_INET || family == libc::AF_INET6)
        && header.flags & libc::RTM_F_CLONED == 0
        && !matches!(kind, libc::RTN_BROADCAST | libc::RTN_ANYCAST | libc::RTN_MULTICAST);
    let find = |wanted| attributes(body, RouteHeader::BYTES).find(|(kind, _)| *kind == wanted).map(|(_, value)| value);
    let table = find(libc::RTA_TABLE).and_then(|value| u32_at(value, 0)).unwrap_or(header.table.into());
    if !is_wanted || table != wanted_table {
        return None;
    }
    let any = if family == libc::AF_INET { IpAddr::from([0; 4]) } else { IpAddr::from([0; 16]) };
    let destination =
        Prefix { address: find(libc::RTA_DST).and_then(ip_of).unwrap_or(any), length: header.destination_length };
    let info = |gateway: Option<&[u8]>, index: Option<u32>| RouteInfo {
        destination: format!("{}/{}", destination.address, destination.length),
        gateway: gateway.and_then(ip_of).map(|gateway| gateway.to_string()),
        interface_index: index,
        metric: find(libc::RTA_PRIORITY).and_then(|value| u32_at(value, 0)),
        table,
        kind: kind_name(kind).to_owned(),
        source: find(libc::RTA_PREFSRC).and_then(ip_of).map(|source| source.to_string()),
        own: false,
    };
    let mut infos = Vec::new();
    match find(libc::RTA_MULTIPATH) {
        None => infos
            .push(info(gateway_of(body, RouteHeader::BYTES), find(libc::RTA_OIF).and_then(|value| u32_at(value, 0)))),
        Some(mut hops) => {
            while let Some(length) = u16_at(hops, 0).map(usize::from).filter(|length| *length >= NEXT_HOP_BYTES) {
                let Some(hop) = hops.get(..length) else { break };
                infos.push(info(gateway_of(hop, NEXT_HOP_BYTES), u32_at(hop, 4)));
                hops = hops.get((length + 3) & !3..).unwrap_or_default();
            }
        }
    }
    Some(Route { destination, kind, protocol: header.protocol, infos })
}

/// The next hop's address. With RTA_VIA, it has the other family: family u16 · address.
fn gateway_of(body: &[u8], skip: usize) -> Option<&[u8]> {
    attributes(body, skip).find_map(|(kind, value)| match kind {
        libc::RTA_GATEWAY => Some(value),
        libc::RTA_VIA => value.get(2..),
        _ => None,
    })
}

fn kind_name(kind: u8) -> &'static str {
    match kind {
        libc::RTN_BLACKHOLE => "blackhole",
        libc::RTN_UNREACHABLE => "unreachable",
        libc::RTN_PROHIBIT => "prohibit",
        libc::RTN_THROW => "throw",
        _ => "unicast",
    }
}
