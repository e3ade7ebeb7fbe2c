// Configures an interface by one call. Repeating it changes nothing, so after a crash the next attempt completes the work. The order
// matters: an interface may have to be down to change its name; it gets its addresses before it is up, so it sends nothing without one; and
// routes need it up.

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use super::links::{self, LinkInfo, LinkSettings};
use super::routes::RouteConfig;
use super::socket::Netlink;
use super::{addresses, routes};
use crate::node::error::{SystemError, SystemResult};
use crate::node::visit::{Netns, in_namespace, in_namespaces};

#[napi(object)]
pub struct InterfaceConfig {
    pub name: String,
    pub rename: Option<String>,
    pub mac: Option<String>,
    pub mtu_bytes: Option<u32>,
    pub tx_queue_length: Option<u32>,
    pub addresses: Option<Vec<String>>,
    pub up: Option<bool>,
    pub routes: Option<Vec<RouteConfig>>,
}

#[napi(catch_unwind)]
pub fn configure_interface(env: &Env, namespace: Option<String>, config: InterfaceConfig) -> napi::Result<Object<'_>> {
    in_namespace(env, namespace, move |place| configure(place, &config))
}

fn configure(place: &Netns, config: &InterfaceConfig) -> SystemResult<()> {
    let object = place.object(&config.name);
    // Invalid settings are refused before anything is changed.
    let refuse = |call| SystemError::new(call, &object, Errno::EINVAL);
    if config.mac.as_deref().is_some_and(|text| links::mac_bytes(text).is_none()) {
        return Err(refuse("IFLA_ADDRESS"));
    }
    let prefixes = config.addresses.as_ref().map(|texts| {
        texts.iter().map(|text| addresses::parse_prefix(text, "RTM_NEWADDR", &object)).collect::<SystemResult<Vec<_>>>()
    });
    let prefixes = prefixes.transpose()?;
    if let Some(name) = &config.rename {
        links::interface_request(name).map_err(|errno| SystemError::new("IFLA_IFNAME", place.object(name), errno))?;
    }

    let netlink = &mut Netlink::open()?;
    let mut link = find(netlink, config, &object)?;
    let settings =
        LinkSettings { mac: config.mac.clone(), mtu_bytes: config.mtu_bytes, tx_queue_length: config.tx_queue_length };
    links::apply(netlink, &link, &settings, &object)?;
    if let Some(name) = config.rename.as_ref().filter(|name| **name != link.name) {
        rename(netlink, &mut link, name, &object)?;
    }
    if let Some(prefixes) = &prefixes {
        addresses::set(netlink, &link, prefixes, &object)?;
    }
    if let Some(up) = config.up.filter(|up| *up != link.up) {
        links::set_up(netlink, &link, up, &object)?;
    }
    for route in config.routes.iter().flatten() {
        routes::replace(netlink, &link, route, &object)?;
    }
    Ok(())
}

/// If the interface has all its addresses, brings it up and adds its routes. Otherwise returns false and leaves it as it is.
#[napi(catch_unwind)]
pub fn resume_interface(env: &Env, namespace: Option<String>, config: InterfaceConfig) -> napi::Result<Object<'_>> {
    in_namespace(env, namespace, move |place| resume(&mut Netlink::open()?, &config, &place.object(&config.name)))
}

#[napi(object)]
pub struct ResumeRequest {
    pub namespace: String,
    pub config: InterfaceConfig,
}

/// The same as `resume_interface` for each.
#[napi(catch_unwind)]
pub fn resume_interfaces(env: &Env, interfaces: Vec<ResumeRequest>) -> napi::Result<Object<'_>> {
    in_namespaces(
        env,
        interfaces,
        |one| Some(&one.namespace),
        |place, one| resume(&mut Netlink::open()?, &one.config, &place.object(&one.config.name)),
    )
}

fn resume(netlink: &mut Netlink, config: &InterfaceConfig, object: &str) -> SystemResult<bool> {
    let link = match links::find(netlink, &config.name, object) {
        Err(error) if error.errno == Errno::ENODEV => return Ok(false),
        found => found?,
    };
    let wanted = config.addresses.iter().flatten().map(|text| addresses::parse_prefix(text, "RTM_GETADDR", object));
    if !addresses::has_all(netlink, &link, &wanted.collect::<SystemResult<Vec<_>>>()?, object)? {
        return Ok(false);
    }
    if !link.up {
        links::set_up(netlink, &link, true, object)?;
    }
    for route in config.routes.iter().flatten() {
        routes::replace(netlink, &link, route, object)?;
    }
    Ok(true)
}

/// Finds the interface by its name, or by its new name if an earlier attempt got that far.
fn find(netlink: &mut Netlink, config: &InterfaceConfig, object: &str) -> SystemResult<LinkInfo> {
    match (links::find(netlink, &config.name, object), &config.rename) {
        (Err(error), Some(renamed)) if error.errno == Errno::ENODEV => {
            links::find(netlink, renamed, object).map_err(|_| error)
        }
        (found, _) => found,
    }
}

/// Renames the interface, which must be down for that before Linux 6.2.
fn rename(netlink: &mut Netlink, link: &mut LinkInfo, name: &str, object: &str) -> SystemResult<()> {
    let attempt = |netlink: &mut Netlink, link: &LinkInfo| {
        links::set(netlink, link, |request| request.text(libc::IFLA_IFNAME, name), &format!("{object} to {name}"))
    };
    match attempt(netlink, link) {
        Err(error) if error.errno == Errno::EBUSY && link.up => {
            links::set_up(netlink, link, false, object)?;
            let renamed = attempt(netlink, link);
            links::set_up(netlink, link, true, object)?;
            renamed?;
        }
        answer => answer?,
    }
    name.clone_into(&mut link.name);
    Ok(())
}
