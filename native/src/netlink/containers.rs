// Changes what a container engine has set up in a container, before the container's program starts: switches an interface off, renames
// others, chooses the default routes, and opens it (closing.rs). Interfaces are named by their MACs, because the engine numbers them.
//
// Up to version 27, Docker creates the namespace after its last request to a plugin, and starts the program about 100 ms after it has
// configured the interfaces. So one thread waits for that and does all steps, however busy the daemon's main thread is.

use std::collections::HashMap;
use std::path::Path;
use std::time::{Duration, Instant};

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use super::addresses;
use super::closing;
use super::links::{self, LinkInfo};
use super::routes::{self, RouteConfig, RouteInfo};
use super::socket::Netlink;
use super::wire::{Request, attribute};
use crate::node::error::{SystemError, SystemResult};
use crate::node::visit::{Netns, in_coming_namespace, in_namespace};

/// linux/rtnetlink.h and linux/if_link.h
const RTM_NEWLINKPROP: u16 = 108;
const IFLA_PROP_LIST: u16 = 52;
const IFLA_ALT_IFNAME: u16 = 53;
/// The metric of a VPN's default route while it makes room for the engine's. No record is needed to find it again after a crash.
const SET_ASIDE_METRIC: u32 = 1087;
/// linux/rtnetlink.h: RTNLGRP_LINK, RTNLGRP_IPV4_ROUTE and RTNLGRP_IPV6_ROUTE.
const CHANGES: [libc::c_int; 3] = [1, 7, 11];
/// No notification says that the engine has given up.
const CHECK_MS: u16 = 250;

#[napi(object)]
pub struct DefaultRoute {
    pub mac: String,
    pub gateway: String,
    /// Whether it has the kernel's default metric, so that `ip route replace default` replaces it.
    pub is_replaceable: bool,
}

#[napi(object)]
pub struct ContainerLayout {
    pub namespace: String,
    /// The interface that goes down, and whether it keeps its addresses.
    pub unused_mac: Option<String>,
    pub keeps_addresses: Option<bool>,
    /// New names, by MAC.
    pub names: HashMap<String, String>,
    /// At most one for each family. Each is added unless it exists.
    pub routes: Vec<DefaultRoute>,
    /// Default routes through these gateways are deleted.
    pub dropped_gateways: Vec<String>,
}

#[napi(catch_unwind)]
pub fn arrange_container(env: &Env, layout: ContainerLayout) -> napi::Result<Object<'_>> {
    in_namespace(env, Some(layout.namespace.clone()), move |place| arrange(&mut Netlink::open()?, &layout, place))
}

/// The same as soon as the namespace exists, and has a default route and interfaces with these MACs that are up.
#[napi(catch_unwind)]
pub fn await_container(
    env: &Env,
    layout: ContainerLayout,
    macs: Vec<String>,
    timeout_ms: u32,
) -> napi::Result<Object<'_>> {
    let timeout = Duration::from_millis(timeout_ms.into());
    let end = Instant::now() + timeout;
    in_coming_namespace(env, layout.namespace.clone(), timeout, move |place| {
        let (netlink, object) = (&mut Netlink::open()?, &place.object("all"));
        let mut changes = Netlink::open()?;
        changes.join(&CHANGES, object)?;
        loop {
            let all = links::list(netlink, object)?;
            if macs.iter().all(|mac| with_mac(&all, mac).is_some_and(|link| link.up))
                && !default_routes(netlink, object)?.is_empty()
            {
                return arrange(netlink, &layout, place);
            }
            // The engine removes the file if the start fails.
            if Instant::now() > end || !Path::new(&layout.namespace).exists() {
                return Err(SystemError::new("waiting for interfaces", object, Errno::ETIMEDOUT));
            }
            changes.await_any(CHECK_MS);
        }
    })
}

/// Makes room for a default route of the engine if these routes aren't replaceable, and otherwise undoes that.
#[napi(catch_unwind)]
pub fn set_route_metrics(env: &Env, namespace: String, routes: Vec<DefaultRoute>) -> napi::Result<Object<'_>> {
    in_namespace(env, Some(namespace), move |place| {
        let (netlink, object) = (&mut Netlink::open()?, &place.object("all"));
        if routes.iter().all(|one| !one.is_replaceable) {
            return set_aside(netlink, &routes, object);
        }
        put_back(netlink, &routes, object)?;
        closing::open()
    })
}

/// Takes a veth of the daemon's namespace off its bridge, and sets it down. Does nothing unless its other end has the index `peer`.
#[napi(catch_unwind)]
pub fn unplug_veth(env: &Env, index: u32, peer: u32) -> napi::Result<Object<'_>> {
    in_namespace(env, None, move |_| {
        let (netlink, object) = (&mut Netlink::open()?, &format!("veth {index}"));
        let link = links::at(netlink, index, object)?;
        if link.peer != Some(peer) {
            return Err(SystemError::new("RTM_GETLINK", object, Errno::ENODEV));
        }
        links::set_up(netlink, &link, false, object)?;
        links::set(netlink, &link, |request| request.number(libc::IFLA_MASTER, 0), object)
    })
}

/// Renames an interface of the daemon's namespace, and leaves it down. Returns false if it doesn't exist.
#[napi(catch_unwind)]
pub fn rename_link(env: &Env, name: String, new_name: String) -> napi::Result<Object<'_>> {
    in_namespace(env, None, move |_| {
        let netlink = &mut Netlink::open()?;
        match links::find(netlink, &name, &name) {
            Err(error) if error.errno == Errno::ENODEV => Ok(false),
            link => set_name(netlink, &link?, &new_name, &name).map(|()| true),
        }
    })
}

fn with_mac<'a>(all: &'a [LinkInfo], mac: &str) -> Option<&'a LinkInfo> {
    all.iter().find(|link| link.mac.eq_ignore_ascii_case(mac))
}

fn default_routes(netlink: &mut Netlink, object: &str) -> SystemResult<Vec<RouteInfo>> {
    let all = routes::of_table(netlink, libc::RT_TABLE_MAIN.into(), libc::RTN_UNICAST, object)?;
    Ok(all.into_iter().filter(|route| route.destination.length == 0).flat_map(|route| route.infos).collect())
}

fn arrange(netlink: &mut Netlink, layout: &ContainerLayout, place: &Netns) -> SystemResult<()> {
    let object = &place.object("all");
    let all = links::list(netlink, object)?;
    let find = |mac: &str| {
        with_mac(&all, mac).ok_or_else(|| SystemError::new("RTM_GETLINK", place.object(mac), Errno::ENODEV))
    };
    for (mac, name) in &layout.names {
        let link = find(mac)?;
        if link.name != *name {
            rename(netlink, link, name, &place.object(name))?;
        }
    }
    let present = default_routes(netlink, object)?;
    let is_dropped =
        |route: &&RouteInfo| route.gateway.as_ref().is_some_and(|one| layout.dropped_gateways.contains(one));
    // Weft's routes come first, so that a running container keeps one. A route that is dropped may still have their metric.
    let mut blocked = Vec::new();
    for wanted @ DefaultRoute { mac, gateway, is_replaceable } in &layout.routes {
        // A route beside a VPN's would carry the traffic if the tunnel fails.
        let is_kept = |route: &RouteInfo| *is_replaceable && !is_dropped(&route) && is_of_vpn(route, wanted, &all);
        if !present.iter().any(|route| route.gateway.as_ref() == Some(gateway) || is_kept(route)) {
            let route = RouteConfig { metric: Some(metric_of(gateway, false)), ..default_via(gateway) };
            if !routes::add_unmarked(netlink, find(mac)?.index, &route, object)? {
                blocked.push((find(mac)?.index, route));
            }
        }
    }
    for route in present.iter().filter(is_dropped) {
        delete(netlink, route, object)?;
    }
    for (index, route) in blocked {
        routes::add_unmarked(netlink, index, &route, object)?;
    }
    put_back(netlink, &layout.routes, object)?;
    if let Some(link) = layout.unused_mac.as_deref().map(find).transpose()? {
        if layout.keeps_addresses != Some(true) {
            addresses::set(netlink, link, &[], object)?;
        }
        links::set_up(netlink, link, false, object)?;
    }
    closing::open()
}

/// Reports whether a program has put this route in the place of `wanted`: into a tunnel, or through a neighbour.
fn is_of_vpn(route: &RouteInfo, wanted: &DefaultRoute, all: &[LinkInfo]) -> bool {
    let is_way = |link: &LinkInfo| {
        [links::TUN, "wireguard", "ovpn"].contains(&link.kind.as_str()) || link.mac.eq_ignore_ascii_case(&wanted.mac)
    };
    route.destination.contains(':') == wanted.gateway.contains(':')
        && route.gateway.as_ref() != Some(&wanted.gateway)
        && all.iter().any(|link| Some(link.index) == route.interface_index && is_way(link))
}

/// Frees the kernel's default metrics. The engine's route then comes before a VPN's, so new interfaces are closed until `put_back`.
fn set_aside(netlink: &mut Netlink, wanted: &[DefaultRoute], object: &str) -> SystemResult<()> {
    let all = links::list(netlink, object)?;
    for route in default_routes(netlink, object)? {
        for one in wanted.iter().filter(|one| route.metric.unwrap_or(0) == metric_of(&one.gateway, true)) {
            if route.gateway.as_ref() == Some(&one.gateway) {
                set_metric(netlink, &route, metric_of(&one.gateway, false), object)?;
            } else if is_of_vpn(&route, one, &all) {
                closing::close(&all.iter().filter(|link| link.up).map(|link| link.index).collect::<Vec<_>>())?;
                set_metric(netlink, &route, SET_ASIDE_METRIC, object)?;
            }
        }
    }
    Ok(())
}

/// Gives the kernel's default metrics to the replaceable routes, or to those that have replaced them.
fn put_back(netlink: &mut Netlink, wanted: &[DefaultRoute], object: &str) -> SystemResult<()> {
    let present = default_routes(netlink, object)?;
    for DefaultRoute { gateway, .. } in wanted.iter().filter(|one| one.is_replaceable) {
        let own = present.iter().find(|route| route.gateway.as_ref() == Some(gateway));
        let is_aside = |route: &&RouteInfo| {
            route.metric == Some(SET_ASIDE_METRIC) && route.destination.contains(':') == gateway.contains(':')
        };
        let aside = present.iter().find(is_aside);
        if let (Some(_), Some(route)) = (aside, own.filter(|own| own.metric.unwrap_or(0) == metric_of(gateway, true))) {
            delete(netlink, route, object)?;
        }
        if let Some(route) = aside.or(own.filter(|own| own.metric == Some(metric_of(gateway, false)))) {
            set_metric(netlink, route, metric_of(gateway, true), object)?;
        }
    }
    Ok(())
}

/// Does nothing if another route has the metric.
fn set_metric(netlink: &mut Netlink, route: &RouteInfo, metric: u32, object: &str) -> SystemResult<()> {
    let Some(index) = route.interface_index else { return Ok(()) };
    let moved = RouteConfig { metric: Some(metric), source: route.source.clone(), ..config_of(route) };
    if routes::add_unmarked(netlink, index, &moved, object)? { delete(netlink, route, object) } else { Ok(()) }
}

/// Docker uses the kernel's default metrics, and fails to add its own route if another one has the same.
fn metric_of(gateway: &str, is_replaceable: bool) -> u32 {
    (if gateway.contains(':') { routes::IPV6_METRIC } else { 0 }) + u32::from(!is_replaceable)
}

fn delete(netlink: &mut Netlink, route: &RouteInfo, object: &str) -> SystemResult<()> {
    routes::delete(netlink, &config_of(route), libc::RTPROT_UNSPEC, route.interface_index, object).map(drop)
}

fn config_of(RouteInfo { destination, gateway, metric, .. }: &RouteInfo) -> RouteConfig {
    RouteConfig { destination: destination.clone(), gateway: gateway.clone(), metric: *metric, ..default_via("") }
}

fn default_via(gateway: &str) -> RouteConfig {
    let (destination, gateway) = ("default".to_owned(), Some(gateway.to_owned()));
    RouteConfig { destination, gateway, metric: None, source: None, onlink: None, unreachable: None }
}

/// Before Linux 6.2, an interface must be down to get another name. It loses its IPv6 addresses then, and its routes.
fn rename(netlink: &mut Netlink, link: &LinkInfo, name: &str, object: &str) -> SystemResult<()> {
    let held = addresses::global(netlink, link, object)?;
    let renamed = set_name(netlink, link, name, object);
    links::set_up(netlink, link, true, object)?;
    addresses::set(netlink, link, &held, object)?;
    renamed?;
    // The engine reads the counters under its own name. Before Linux 5.5, there are no alternative names, and `docker stats` lacks them.
    let names = attribute(IFLA_ALT_IFNAME, format!("{}\0", link.name).as_bytes());
    let request = Request::new(RTM_NEWLINKPROP, libc::NLM_F_ACK, &links::body(link.index, 0, 0));
    let _ = netlink.change(request.nested(IFLA_PROP_LIST, &names), "RTM_NEWLINKPROP", object);
    Ok(())
}

fn set_name(netlink: &mut Netlink, link: &LinkInfo, name: &str, object: &str) -> SystemResult<()> {
    links::set_up(netlink, link, false, object)?;
    links::set(netlink, link, |request| request.text(libc::IFLA_IFNAME, name), object)
}
