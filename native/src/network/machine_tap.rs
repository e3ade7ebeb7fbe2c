// A TAP of the host for a virtual machine whose program knows no sockets, such as Firecracker, Cloud Hypervisor and libvirt. That program has
// the TAP's descriptor, so the data path has a packet socket on the interface.
//
// The host's own kernel gets the machine's frames too. The interface has no addresses, no IPv6 and no ARP, so it answers none.

use std::os::fd::{AsRawFd, OwnedFd};

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use super::{sysctl, tap};
use crate::netlink::interface_request;
use crate::node::descriptor::hand_out;
use crate::node::error::{SystemError, SystemResult, check};
use crate::node::promise::on_thread;
use crate::node::visit::Netns;
use crate::sockets::filter::{ACCEPT, DROP, SKF_AD_VLAN_TAG_PRESENT, attach, statement, unless_equal};
use crate::sockets::packet::{PACKET_IGNORE_OUTGOING, PACKET_VNET_HDR, bind_to_interface, interface_index};
use crate::sockets::{open, set_buffers, set_option};

const BUFFER_BYTES: u32 = 4 * 1024 * 1024;

#[napi(object)]
pub struct MachineTapOptions {
    pub name: String,
    /// The user whose programs may open the TAP.
    pub owner_uid: u32,
    pub mtu_bytes: u32,
}

/// Creates the TAP unless it exists, and opens a packet socket on it.
#[napi(catch_unwind)]
pub fn open_machine_tap(env: &Env, options: MachineTapOptions) -> napi::Result<Object<'_>> {
    on_thread(env, move || {
        let name = &options.name;
        match tap::create_for(name, options.owner_uid, options.mtu_bytes, &Netns::new(None)) {
            // The machine has it open.
            Err(error) if error.errno == Errno::EBUSY => {}
            created => created?,
        }
        sysctl::disable_ipv6(name)?;
        set_up(name)?;
        receive(name).map(hand_out)
    })
}

/// Brings the interface up, without ARP.
fn set_up(name: &str) -> SystemResult<()> {
    let mut request = interface_request(name).map_err(|errno| SystemError::new("SIOCSIFFLAGS", name, errno))?;
    request.ifr_ifru.ifru_flags = (libc::IFF_UP | libc::IFF_NOARP) as libc::c_short;
    let socket = open(libc::AF_INET, libc::SOCK_DGRAM, 0, name)?;
    // SAFETY: a whole ifreq with a terminated name, which outlives the call.
    check(unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCSIFFLAGS, &mut request) }, "SIOCSIFFLAGS", name)
        .map(|_| ())
}

fn receive(name: &str) -> SystemResult<OwnedFd> {
    let index = interface_index(name, name)?;
    let socket = open(libc::AF_PACKET, libc::SOCK_RAW | libc::SOCK_NONBLOCK, 0, name)?;
    let fd = socket.as_raw_fd();
    set_option(fd, libc::SOL_PACKET, PACKET_VNET_HDR, &1, "PACKET_VNET_HDR", name)?;
    set_option(fd, libc::SOL_PACKET, PACKET_IGNORE_OUTGOING, &1, "PACKET_IGNORE_OUTGOING", name)?;
    set_buffers(fd, BUFFER_BYTES, BUFFER_BYTES, name)?;
    // On a network without VLANs, a frame whose tag was removed by the kernel would look untagged.
    let tag = statement(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, SKF_AD_VLAN_TAG_PRESENT);
    attach(fd, &[tag, unless_equal(0), DROP, ACCEPT], name)?;
    bind_to_interface(fd, index, name)?;
    Ok(socket)
}
