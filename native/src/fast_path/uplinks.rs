// Known flows to and from other hosts. They pass the host's uplinks: the interfaces by which the routes to other hosts lead. Those of
// sandboxes also pass the trunk, a veth between the host's namespace and that of all veths.
//
// The program on an uplink lets everything pass but datagrams of known flows. Whatever other programs have there stays as it is:
//
//   others have filters of tc    the program is a filter behind them, so they see all packets
//   none has                     it needs no qdisc, so others can still add whichever they want. Before Linux 6.6, it is a filter, too
//
// Either way it outlasts the daemon, for the flows that go on during an outage.

use std::fs::File;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::{Mutex, MutexGuard};

use nix::errno::Errno;

use super::second_port::Device;
use super::{Kernel, bpf, loaded};
use crate::netlink::filters::{Frames, attach, detach, has_others, is_attached};
use crate::netlink::socket::Netlink;
use crate::netlink::veths::{self, End};
use crate::network::sysctl::disable_ipv6;
use crate::node::error::{SystemError, SystemResult};
use crate::node::visit::enter;

/// As in shared.h.
const TRUNK: u32 = 0x3fff_ffff;
const TRUNK_ON_HOST: u32 = 0x3fff_fffe;
const NAME: &str = "wftrunk";
/// As object.rs names it.
const PROGRAM: &str = "weft_uplink";
const OBJECT: &str = "the trunk to other hosts";

struct Uplinks {
    /// An abstract socket with the trunk's name, which tells other daemons of the host that the trunk is in use.
    _claim: Option<UnixDatagram>,
    second_port: Option<Device>,
    /// Of datagrams to the second port; 0: none.
    cookie: u32,
}

/// None until there is a trunk.
static UPLINKS: Mutex<Option<Uplinks>> = Mutex::new(None);

fn uplinks() -> MutexGuard<'static, Option<Uplinks>> {
    UPLINKS.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

/// Reports whether there is a trunk.
pub fn are_connected() -> bool {
    uplinks().is_some()
}

/// The cookie of this host's second port, or 0. None: there is no trunk.
pub fn cookie() -> Option<u32> {
    uplinks().as_ref().map(|all| all.cookie)
}

/// Creates the trunk, and removes the programs of earlier daemons from all uplinks. Returns why the kernel can't forward between hosts, or
/// "". Has to run in the host's namespace, and leaves the thread in that of all veths.
pub fn connect(namespace: &str, second_port: u16, cookie: u32) -> SystemResult<&'static str> {
    let kernel = loaded()?;
    leave();
    kernel.peers.forget(None);
    let claim = SocketAddr::from_abstract_name(NAME).and_then(|name| UnixDatagram::bind_addr(&name)).ok();
    let veths = File::open(namespace).map_err(|error| SystemError::io("open", namespace, &error))?;
    let netlink = &mut Netlink::open()?;
    let end = veths::find_numbered(netlink, TRUNK_ON_HOST, &veths, OBJECT)?;
    if matches!(end, End::Other) && claim.is_none() {
        return Ok("another daemon of this host does that");
    }
    release()?;
    if !kernel.can_encapsulate {
        return Ok("that needs Linux 5.13 or newer");
    }
    if !matches!(end, End::Veth(_)) || veths::name_of(netlink, TRUNK_ON_HOST, OBJECT)?.as_deref() != Some(NAME) {
        // A trunk that leads elsewhere was left by a daemon with another state directory.
        veths::delete(netlink, TRUNK_ON_HOST, OBJECT)?;
        veths::create(netlink, NAME, (TRUNK_ON_HOST, TRUNK), &veths, OBJECT)?;
        disable_ipv6(NAME)?;
        veths::hide(netlink, TRUNK_ON_HOST, OBJECT)?;
    }
    attach(netlink, TRUNK_ON_HOST, Frames::Received, &kernel.outward, "weft-outward", OBJECT)?;
    veths::set_up(netlink, TRUNK_ON_HOST, OBJECT)?;
    enter(namespace)?;
    let mut inner = Netlink::open()?;
    attach(&mut inner, TRUNK, Frames::Received, &kernel.inward, "weft-inward", OBJECT)?;
    veths::set_up(&mut inner, TRUNK, OBJECT)?;
    // The kernel may have no module for VXLAN.
    let second_port = Device::prepare(kernel, netlink, inner, &veths, second_port).ok().flatten();
    *uplinks() = Some(Uplinks { _claim: claim, second_port, cookie });
    Ok("")
}

/// Removes the programs from all uplinks, also those of earlier daemons. Has to run in the host's namespace.
pub fn release() -> SystemResult<()> {
    leave();
    let netlink = &mut Netlink::open()?;
    // Gateways and their veths have larger indexes, or programs for frames that they send.
    for index in veths::indexes(netlink, OBJECT)?.into_iter().filter(|index| *index < TRUNK_ON_HOST) {
        detach(netlink, index, Frames::Received, OBJECT)?;
        detach_direct(index)?;
    }
    Ok(())
}

/// Ends this daemon's use of the trunk and the second port. The programs stay.
pub fn leave() {
    *uplinks() = None;
}

/// Makes sure that the program runs for what an interface receives, in the place that suits others' filters. Has to run in the host's
/// namespace.
pub fn hook(netlink: &mut Netlink, index: u32) -> SystemResult<()> {
    let mut all = uplinks();
    let Uplinks { second_port, .. } = all.as_mut().ok_or_else(|| SystemError::new("open", OBJECT, Errno::ENODEV))?;
    connect_uplink(loaded()?, netlink, index)?;
    second_port.iter_mut().for_each(Device::listen);
    Ok(())
}

fn connect_uplink(kernel: &Kernel, netlink: &mut Netlink, index: u32) -> SystemResult<()> {
    if !has_others(netlink, index, Frames::Received, OBJECT)? && bpf::attach(&kernel.uplink, index).is_ok() {
        return detach(netlink, index, Frames::Received, OBJECT);
    }
    if !is_attached(netlink, index, Frames::Received, OBJECT)? {
        attach(netlink, index, Frames::Received, &kernel.uplink, "weft-uplink", OBJECT)?;
        detach_direct(index)?;
    }
    Ok(())
}

/// Removes the program that needs no qdisc.
fn detach_direct(index: u32) -> SystemResult<()> {
    bpf::detach(PROGRAM, index).map_err(|errno| SystemError::new("BPF_PROG_DETACH", OBJECT, errno))
}
