// Asks the kernel how an IPv4 datagram has left the host: after routing rules, the firewall and address translation.
//
// A datagram that asks for a transmit timestamp comes back on its socket's error queue, as the frame that an interface got, and with the
// interface's index (Documentation/networking/timestamping.rst). The time itself is of no interest. The frame is there when the call that
// sends returns, unless the host has dropped it or is still looking for the next hop's MAC.

use std::mem::{size_of_val, zeroed};
use std::os::fd::RawFd;

use libc::c_int;
use napi::Env;
use napi_derive::napi;

use super::filter::{DROP, attach};
use super::{set_buffers, set_option};
use crate::node::error::SystemResult;

/// Level and kind of the control message by which a datagram asks, and its value: when the frame is queued for an interface.
pub const CONTROL: (c_int, c_int) = (libc::SOL_SOCKET, libc::SO_TIMESTAMPING);
pub const REPORT: c_int = libc::SOF_TIMESTAMPING_TX_SCHED as c_int;
/// Ethernet, IPv4 without options, and UDP.
pub const HEADER_BYTES: usize = 14 + 20 + 8;
/// The error queue shares the receive buffer. A train of datagrams comes back whole.
const BUFFER_BYTES: u32 = 256 * 1024;

/// A datagram that has asked.
pub struct Sent {
    pub fd: RawFd,
    pub tos: u8,
}

pub struct Departure {
    pub interface: u32,
    /// The beginning of the frame.
    pub headers: [u8; HEADER_BYTES],
}

/// Prepares an IPv4 socket that only sends. It drops what it receives, so nobody can fill its buffer.
#[napi(catch_unwind)]
pub fn report_departures(env: &Env, fd: i32) -> napi::Result<()> {
    prepare(fd, &format!("descriptor {fd}")).map_err(|error| error.into_js(env))
}

fn prepare(fd: RawFd, object: &str) -> SystemResult<()> {
    let flags = libc::SOF_TIMESTAMPING_SOFTWARE | libc::SOF_TIMESTAMPING_OPT_CMSG;
    set_option(fd, libc::SOL_SOCKET, libc::SO_TIMESTAMPING, &flags, "SO_TIMESTAMPING", object)?;
    set_option(fd, libc::IPPROTO_IP, libc::IP_PKTINFO, &1, "IP_PKTINFO", object)?;
    attach(fd, &[DROP], object)?;
    set_buffers(fd, BUFFER_BYTES, 0, object)
}

/// Discards what the kernel has reported about earlier datagrams.
pub fn forget(fd: RawFd) {
    while next(fd).is_some() {}
}

/// Returns the oldest report. If interfaces are stacked, such as a VLAN on a bond, that is the uppermost one's.
pub fn next(fd: RawFd) -> Option<Departure> {
    let mut departure = Departure { interface: 0, headers: [0; HEADER_BYTES] };
    let mut piece = libc::iovec { iov_base: departure.headers.as_mut_ptr().cast(), iov_len: HEADER_BYTES };
    let mut control = [0_u64; 32];
    // SAFETY: msghdr is integers and pointers; all zero bytes are valid.
    let mut header: libc::msghdr = unsafe { zeroed() };
    (header.msg_iov, header.msg_iovlen) = (&raw mut piece, 1);
    (header.msg_control, header.msg_controllen) = (control.as_mut_ptr().cast(), size_of_val(&control));
    // SAFETY: the kernel writes at most the lengths that `header` names for both buffers, and the macros stay within what it has written.
    unsafe {
        if libc::recvmsg(fd, &raw mut header, libc::MSG_ERRQUEUE | libc::MSG_DONTWAIT) == -1 {
            return None;
        }
        let mut message = libc::CMSG_FIRSTHDR(&raw const header);
        while !message.is_null() {
            if ((*message).cmsg_level, (*message).cmsg_type) == (libc::IPPROTO_IP, libc::IP_PKTINFO) {
                departure.interface =
                    libc::CMSG_DATA(message).cast::<libc::in_pktinfo>().read_unaligned().ipi_ifindex as u32;
            }
            message = libc::CMSG_NXTHDR(&raw const header, message);
        }
    }
    Some(departure)
}
