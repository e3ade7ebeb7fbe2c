// TAP devices, created or attached to inside their namespace.
//
// TUNSETIFF looks for the device in the calling thread's namespace. With the same name in another namespace it would silently create a
// second device. Each frame has a virtio-net header of 10 bytes, so super-frames and unfinished checksums pass in both directions. A
// persistent device stays when its descriptor is closed, and the next daemon attaches to it.

use std::fs::OpenOptions;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;

use crate::netlink::{self, LinkSettings, interface_request};
use crate::node::descriptor::{duplicate, hand_out};
use crate::node::error::{SystemError, SystemResult, check};
use crate::node::layout::VNET_HEADER_LENGTH;
use crate::node::promise::on_thread;
use crate::node::visit::{Netns, in_namespace, in_namespaces};
use crate::sockets::{self, ethtool};

// linux/if_tun.h
const TUNSETIFF: libc::Ioctl = 0x4004_54ca;
const TUNSETIFINDEX: libc::Ioctl = 0x4004_54da;
const TUNSETPERSIST: libc::Ioctl = 0x4004_54cb;
const TUNSETOWNER: libc::Ioctl = 0x4004_54cc;
const TUNSETOFFLOAD: libc::Ioctl = 0x4004_54d0;
const TUNSETVNETHDRSZ: libc::Ioctl = 0x4004_54d8;
const TUNSETCARRIER: libc::Ioctl = 0x4004_54e2;
const TUN_F_CSUM: libc::c_ulong = 0x01;
const TUN_F_TSO4: libc::c_ulong = 0x02;
const TUN_F_TSO6: libc::c_ulong = 0x04;
const TUN_F_USO4: libc::c_ulong = 0x20;
const TUN_F_USO6: libc::c_ulong = 0x40;

const TUN_DEVICE: &str = "/dev/net/tun";

#[napi(object, use_nullable = true)]
pub struct TapOptions {
    pub namespace: Option<String>,
    pub name: String,
    pub persist: bool,
    pub offloads: bool,
}

/// Creates the TAP in its namespace, or attaches to it, and applies the settings. The descriptor is non-blocking and close-on-exec.
#[napi(catch_unwind)]
pub fn open_tap(env: &Env, options: TapOptions, settings: Option<LinkSettings>) -> napi::Result<Object<'_>> {
    in_namespace(env, options.namespace.clone(), move |place| open(place, &options, settings.as_ref()).map(hand_out))
}

#[napi(object)]
pub struct TapRequest {
    pub options: TapOptions,
    pub settings: LinkSettings,
}

/// Opens many TAPs in one call. A start needs thousands of them, and each call wakes a thread and the main thread.
#[napi(catch_unwind)]
pub fn open_taps(env: &Env, taps: Vec<TapRequest>) -> napi::Result<Object<'_>> {
    in_namespaces(
        env,
        taps,
        |tap| tap.options.namespace.as_ref(),
        |place, tap| open(place, &tap.options, Some(&tap.settings)).map(hand_out),
    )
}

fn open(place: &Netns, options: &TapOptions, settings: Option<&LinkSettings>) -> SystemResult<OwnedFd> {
    open_with(place, options, settings, None)
}

/// Opens a TAP that gets this index if it has to be created.
pub fn open_numbered(
    place: &Netns,
    options: &TapOptions,
    settings: &LinkSettings,
    index: u32,
) -> SystemResult<OwnedFd> {
    open_with(place, options, Some(settings), Some(index))
}

fn open_with(
    place: &Netns,
    options: &TapOptions,
    settings: Option<&LinkSettings>,
    index: Option<u32>,
) -> SystemResult<OwnedFd> {
    let object = place.object(&options.name);
    let mut request =
        interface_request(&options.name).map_err(|errno| SystemError::new("TUNSETIFF", &object, errno))?;
    let fd: OwnedFd = OpenOptions::new()
        .read(true)
        .write(true)
        .custom_flags(libc::O_NONBLOCK | libc::O_CLOEXEC)
        .open(TUN_DEVICE)
        .map_err(|error| SystemError::io("open", format!("{TUN_DEVICE} for {object}"), &error))?
        .into();
    let raw = fd.as_raw_fd();

    if let Some(index) = index {
        // SAFETY: the kernel reads one int from the pointer.
        check(unsafe { libc::ioctl(raw, TUNSETIFINDEX, &index) }, "TUNSETIFINDEX", &object)?;
    }
    request.ifr_ifru.ifru_flags = (libc::IFF_TAP | libc::IFF_NO_PI | libc::IFF_VNET_HDR) as libc::c_short;
    // SAFETY: `request` is a whole ifreq with a terminated name, and outlives the call.
    check(unsafe { libc::ioctl(raw, TUNSETIFF, &mut request) }, "TUNSETIFF", &object)?;
    let header_bytes: libc::c_int = VNET_HEADER_LENGTH;
    // SAFETY: the kernel reads one int from the pointer.
    check(unsafe { libc::ioctl(raw, TUNSETVNETHDRSZ, &header_bytes) }, "TUNSETVNETHDRSZ", &object)?;
    set_offloads(raw, options.offloads, &object)?;
    if let Some(settings) = settings {
        netlink::set_link(&options.name, settings, &object)?;
    }
    // This comes last: if an earlier step fails, the device is deleted with its descriptor.
    // SAFETY: the argument is a number, not a pointer.
    check(unsafe { libc::ioctl(raw, TUNSETPERSIST, libc::c_ulong::from(options.persist)) }, "TUNSETPERSIST", &object)?;
    settle_carrier(request.ifr_name);
    Ok(fd)
}

/// Creates a persistent TAP for a user's programs, which open it themselves. EBUSY: a program has it open.
pub fn create_for(name: &str, owner_uid: u32, mtu_bytes: u32, place: &Netns) -> SystemResult<()> {
    let object = place.object(name);
    let options = TapOptions { namespace: None, name: name.to_owned(), persist: true, offloads: false };
    let settings = LinkSettings { mac: None, mtu_bytes: Some(mtu_bytes), tx_queue_length: None };
    let fd = open(place, &options, Some(&settings))?;
    // SAFETY: the argument is a number, not a pointer.
    check(unsafe { libc::ioctl(fd.as_raw_fd(), TUNSETOWNER, libc::c_ulong::from(owner_uid)) }, "TUNSETOWNER", &object)
        .map(|_| ())
}

/// Makes the kernel process the device's new carrier immediately. Otherwise it processes only a hundred interfaces per second, and until
/// then the interface sends nothing. Since Linux 6.8, requesting a link's state has this effect. The answer doesn't matter, nor does a
/// failure.
fn settle_carrier(name: ethtool::InterfaceName) {
    if let Ok(socket) = sockets::open(libc::AF_INET, libc::SOCK_DGRAM, 0, "") {
        ethtool::settle_link(socket.as_raw_fd(), name);
    }
}

/// Turns the carrier of an open TAP on or off. Needs Linux 5.0.
#[napi(catch_unwind)]
pub fn set_tap_carrier(env: &Env, fd: i32, is_on: bool) -> napi::Result<Object<'_>> {
    // The caller may close its descriptor in the meantime.
    let tap = duplicate(fd);
    on_thread(env, move || {
        let (tap, value) = (tap?, libc::c_int::from(is_on));
        // SAFETY: the kernel reads one int from the pointer.
        let result = unsafe { libc::ioctl(tap.as_raw_fd(), TUNSETCARRIER, &value) };
        check(result, "TUNSETCARRIER", &format!("descriptor {fd}")).map(|_| ())
    })
}

fn set_offloads(raw: libc::c_int, wanted: bool, object: &str) -> SystemResult<()> {
    let basic = TUN_F_CSUM | TUN_F_TSO4 | TUN_F_TSO6;
    // The kernel accepts both USO bits or neither. Before Linux 6.2 it has none, and UDP arrives in single datagrams.
    let choices: &[libc::c_ulong] = if wanted { &[basic | TUN_F_USO4 | TUN_F_USO6, basic] } else { &[0] };
    let mut answer = Ok(());
    for offloads in choices {
        // SAFETY: the argument is a number, not a pointer.
        match check(unsafe { libc::ioctl(raw, TUNSETOFFLOAD, *offloads) }, "TUNSETOFFLOAD", object) {
            Ok(_) => return Ok(()),
            Err(error) => answer = Err(error),
        }
    }
    answer
}
