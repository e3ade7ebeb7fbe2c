// Socket filters (linux/filter.h): small programs by which the kernel drops packets before it copies them.

use std::os::fd::RawFd;

use super::set_option;
use crate::node::error::SystemResult;

pub const ACCEPT: libc::sock_filter = statement(libc::BPF_RET | libc::BPF_K, u32::MAX);
pub const DROP: libc::sock_filter = statement(libc::BPF_RET | libc::BPF_K, 0);

/// linux/filter.h: where a filter reads whether a frame had a VLAN tag. The kernel has already removed the tag.
pub const SKF_AD_VLAN_TAG_PRESENT: u32 = (-0x1000_i32 + 48) as u32;
/// Where it reads that tag.
pub const SKF_AD_VLAN_TAG: u32 = (-0x1000_i32 + 44) as u32;

pub const fn statement(code: u32, k: u32) -> libc::sock_filter {
    libc::sock_filter { code: code as u16, jt: 0, jf: 0, k }
}

/// Skips the next instruction unless the last loaded value equals `k`.
pub const fn if_equal(k: u32) -> libc::sock_filter {
    libc::sock_filter { code: (libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K) as u16, jt: 0, jf: 1, k }
}

/// Skips the next instruction if the last loaded value equals `k`.
pub const fn unless_equal(k: u32) -> libc::sock_filter {
    libc::sock_filter { code: (libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K) as u16, jt: 1, jf: 0, k }
}

/// Skips the next `count` instructions.
pub const fn jump(count: u32) -> libc::sock_filter {
    statement(libc::BPF_JMP | libc::BPF_JA, count)
}

/// Skips the next instruction unless the last loaded value has one of the bits of `k`.
pub const fn if_any_bit(k: u32) -> libc::sock_filter {
    libc::sock_filter { code: (libc::BPF_JMP | libc::BPF_JSET | libc::BPF_K) as u16, jt: 0, jf: 1, k }
}

/// Gives the socket a filter, replacing any earlier one.
pub fn attach(fd: RawFd, code: &[libc::sock_filter], object: &str) -> SystemResult<()> {
    let program = libc::sock_fprog { len: code.len() as libc::c_ushort, filter: code.as_ptr().cast_mut() };
    set_option(fd, libc::SOL_SOCKET, libc::SO_ATTACH_FILTER, &program, "SO_ATTACH_FILTER", object)
}
