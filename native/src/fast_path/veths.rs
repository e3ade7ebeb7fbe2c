// Connects sandboxes by veths. Each veth has an end in the sandbox, an end in the namespace of all veths, and a TAP there that the
// engine reads. The programs pass frames between them (native/bpf/forward.c). A TAP's index is that of its veth plus TAPS, and it has the
// veth's index in its name, so a daemon finds everything that an earlier one has left.
//
// A network's gateway stays a TAP, and gets a veth beside it for known flows. Both have fixed indexes too.
//
// If a sandbox's end is deleted, alone or with its namespace, the kernel deletes the other end, and this file the TAP. The poller then
// reports the port, as it does for a TAP in a sandbox. The veth of a deleted gateway is deleted in the same way.

use std::collections::HashSet;
use std::fs::File;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::errno::Errno;

use super::Kernel;
use crate::netlink::filters::{Frames, attach, detach};
use crate::netlink::socket::Netlink;
use crate::netlink::veths::{self, End};
use crate::netlink::{LinkSettings, set_link};
use crate::network::sysctl::disable_ipv6;
use crate::network::tap::{TapOptions, open_numbered};
use crate::node::error::{SystemError, SystemResult};
use crate::node::visit::{Netns, enter};

/// As in shared.h.
const TAPS: u32 = 0x4000_0000;
const GATEWAYS: u32 = 0x2000_0000;
/// How the veths of gateways are named on the host, followed by the gateway's index.
const GATEWAY_PREFIX: &str = "wfcable";
/// The most that the kernel accepts for a TAP. The sandbox's end has the MTU that counts.
const MTU_BYTES: u32 = 65521;

/// Whether existing veths keep the programs of an earlier daemon that decide where frames go.
static KEEPS_PROGRAMS: AtomicBool = AtomicBool::new(false);

pub struct Wanted<'a> {
    pub name: &'a str,
    /// Whether to create a missing veth.
    pub create: bool,
    /// Whether to delete a veth that has the wanted MAC but leads elsewhere: a daemon with another state directory has left it.
    pub replace: bool,
    /// Whether to open the TAP.
    pub open: bool,
}

pub struct Plugged {
    pub veth: u32,
    pub tap: Option<OwnedFd>,
}

/// Connects the interface of the namespace that the calling thread is in, and leaves the thread in the namespace of all veths. None: there
/// is no veth, and none was wanted, or there is an interface of another kind.
pub fn plug(
    kernel: &Kernel,
    namespace: &str,
    wanted: &Wanted,
    settings: &LinkSettings,
    place: &Netns,
) -> SystemResult<Option<Plugged>> {
    let object = place.object(wanted.name);
    let veths = File::open(namespace).map_err(|error| SystemError::io("open", namespace, &error))?;
    let netlink = &mut Netlink::open()?;
    let mut end = veths::find(netlink, wanted.name, &veths, &object)?;
    if let (End::Other, true, Some(mac)) = (&end, wanted.replace, &settings.mac)
        && veths::delete_with_mac(netlink, wanted.name, mac, &object)?
    {
        end = End::Missing;
    }
    let keeps_programs = KEEPS_PROGRAMS.load(Ordering::SeqCst) && matches!(end, End::Veth(_));
    let veth = match end {
        End::Veth(index) => index,
        End::Missing if wanted.create => {
            veths::create(netlink, wanted.name, (0, 0), &veths, &object)?;
            match veths::find(netlink, wanted.name, &veths, &object)? {
                End::Veth(index) => index,
                _ => return Err(SystemError::new("RTM_NEWLINK", &object, Errno::ENODEV)),
            }
        }
        _ => return Ok(None),
    };
    if wanted.open {
        set_link(wanted.name, settings, &object)?;
    }
    enter(namespace)?;
    let netlink = &mut Netlink::open()?;
    let tap = if wanted.open {
        let name = format!("t{veth}");
        let options = TapOptions { namespace: Some(namespace.to_owned()), name, persist: true, offloads: true };
        let settings =
            LinkSettings { mac: None, mtu_bytes: Some(MTU_BYTES), tx_queue_length: settings.tx_queue_length };
        Some(open_numbered(&Netns::new(Some(namespace.to_owned())), &options, &settings, veth + TAPS)?)
    } else {
        None
    };
    attach(netlink, veth + TAPS, Frames::Received, &kernel.engine, "weft-engine", &object)?;
    if !keeps_programs {
        attach(netlink, veth, Frames::Received, &kernel.cable, "weft-cable", &object)?;
    }
    veths::set_up(netlink, veth + TAPS, &object)?;
    veths::set_up(netlink, veth, &object)?;
    Ok(Some(Plugged { veth, tap }))
}

/// Connects the TAP of a gateway in the daemon's namespace, and leaves the thread in the namespace of all veths. Returns the index of the
/// veth's end there. None: there is no veth, and none was wanted, or there is no such TAP.
pub fn plug_gateway(kernel: &Kernel, namespace: &str, name: &str, create: bool) -> SystemResult<Option<u32>> {
    let veths = File::open(namespace).map_err(|error| SystemError::io("open", namespace, &error))?;
    let netlink = &mut Netlink::open()?;
    let Some(gateway) = veths::tap_index(netlink, name, name)? else { return Ok(None) };
    let (here, there) = (gateway + TAPS, gateway + GATEWAYS);
    let exists = matches!(veths::find_numbered(netlink, here, &veths, name)?, End::Veth(_));
    if !exists {
        // An earlier daemon's program would go on sending frames to the veth that is gone.
        detach(netlink, gateway, Frames::Sent, name)?;
        // A veth that leads elsewhere is from a daemon with another state directory, whose gateway is ours now.
        veths::delete(netlink, here, name)?;
        if !create {
            return Ok(None);
        }
        let own = format!("{GATEWAY_PREFIX}{gateway}");
        veths::create(netlink, &own, (here, there), &veths, name)?;
        disable_ipv6(&own)?;
        veths::hide(netlink, here, name)?;
    }
    attach(netlink, here, Frames::Received, &kernel.host, "weft-host", name)?;
    veths::describe(netlink, here, &format!("fast path of {name}"), name)?;
    veths::set_up(netlink, here, name)?;
    enter(namespace)?;
    let inner = &mut Netlink::open()?;
    if !(exists && KEEPS_PROGRAMS.load(Ordering::SeqCst)) {
        attach_gateway(kernel, netlink, inner, gateway, name)?;
    }
    veths::set_up(inner, there, name)?;
    Ok(Some(there))
}

/// `host` and `inner` are in the host's namespace and in that of all veths.
fn attach_gateway(
    kernel: &Kernel,
    host: &mut Netlink,
    inner: &mut Netlink,
    gateway: u32,
    name: &str,
) -> SystemResult<()> {
    attach(host, gateway, Frames::Sent, &kernel.gateway, "weft-gateway", name)?;
    attach(inner, gateway + GATEWAYS, Frames::Received, &kernel.onward, "weft-onward", name)
}

pub fn keep_programs() {
    KEEPS_PROGRAMS.store(true, Ordering::SeqCst);
}

/// Gives all veths this daemon's programs. An earlier daemon's would go on bridging by rules that no longer hold, so that includes veths
/// whose sandboxes couldn't be restored. Has to run in the host's namespace, and leaves the thread in that of all veths.
pub fn replace_programs(kernel: &Kernel, namespace: &str) -> SystemResult<()> {
    const OBJECT: &str = "the programs of an earlier daemon";
    KEEPS_PROGRAMS.store(false, Ordering::SeqCst);
    let host = &mut Netlink::open()?;
    enter(namespace)?;
    let inner = &mut Netlink::open()?;
    let all: HashSet<u32> = veths::indexes(inner, OBJECT)?.into_iter().collect();
    for &index in all.iter().filter(|index| **index < TAPS) {
        let replaced = if all.contains(&(index + TAPS)) {
            attach(inner, index, Frames::Received, &kernel.cable, "weft-cable", OBJECT)
        } else if index > GATEWAYS && is_gateway_veth(host, index - GATEWAYS + TAPS)? {
            attach_gateway(kernel, host, inner, index - GATEWAYS, OBJECT)
        } else {
            Ok(())
        };
        // The gateway may have been deleted, or the sandbox may have ended just now.
        if replaced.as_ref().is_err_and(|error| error.errno != Errno::ENODEV)
            && veths::name_of(inner, index, OBJECT)?.is_some()
        {
            return replaced;
        }
    }
    Ok(())
}

fn is_gateway_veth(host: &mut Netlink, index: u32) -> SystemResult<bool> {
    Ok(veths::name_of(host, index, "")?.is_some_and(|name| name.starts_with(GATEWAY_PREFIX)))
}

/// Deletes TAPs whose veths are gone: those left from earlier, and from then on each one with its veth. Has to run in the namespace of
/// all veths.
pub fn watch() -> SystemResult<()> {
    watch_for("the cables of sandboxes", |_, _| Ok(true))
}

/// The same for veths whose gateways are gone. Has to run in the daemon's own namespace.
pub fn watch_gateways() -> SystemResult<()> {
    watch_for("the cables of gateways", is_gateway_veth)
}

/// Deletes interfaces that belong to a missing one: those with its index plus TAPS.
fn watch_for(object: &'static str, is_ours: fn(&mut Netlink, u32) -> SystemResult<bool>) -> SystemResult<()> {
    let delete = move |netlink: &mut Netlink, index| {
        if is_ours(netlink, index)? { veths::delete(netlink, index, object) } else { Ok(()) }
    };
    let sweep = move |netlink: &mut Netlink| {
        let indexes = veths::indexes(netlink, object)?;
        let orphans = indexes.iter().filter(|index| **index >= TAPS && !indexes.contains(&(**index - TAPS)));
        orphans.copied().collect::<Vec<_>>().into_iter().try_for_each(|index| delete(netlink, index))
    };
    let mut own = Netlink::open()?;
    veths::watch(object, move |gone| {
        let _ = match gone {
            Some(index) if index < TAPS => delete(&mut own, index + TAPS),
            Some(_) => Ok(()),
            None => sweep(&mut own),
        };
    })?;
    sweep(&mut Netlink::open()?)
}
