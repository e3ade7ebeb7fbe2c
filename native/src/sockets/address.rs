// Addresses of IP sockets. The engine's memory has them as 16 bytes, IPv4 as ::ffff:a.b.c.d (RFC 4291 section 2.5.5.2), and the kernel as
// sockaddr_in or sockaddr_in6. One union holds both, so the arrays of a batch serve both families.
//
// There is no scope id, so link-local addresses can't be used.

use std::mem::size_of;
use std::net::{IpAddr, SocketAddr};

const MAPPED_PREFIX: [u8; 12] = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff];

#[repr(C)]
#[derive(Clone, Copy)]
pub union Peer {
    any: libc::sa_family_t,
    v4: libc::sockaddr_in,
    v6: libc::sockaddr_in6,
    link: libc::sockaddr_ll,
}

impl Peer {
    pub const LENGTH: libc::socklen_t = size_of::<Self>() as libc::socklen_t;

    pub fn empty() -> Self {
        // SAFETY: sockaddr_in6 is integers only, and the largest member.
        unsafe { std::mem::zeroed() }
    }

    /// The address in the kernel's format, and its length.
    pub fn of(address: SocketAddr) -> (Self, libc::socklen_t) {
        match address.ip() {
            IpAddr::V4(ip) => Self::ipv4(u32::from_ne_bytes(ip.octets()), address.port()),
            IpAddr::V6(ip) => Self::ipv6(ip.octets(), address.port()),
        }
    }

    /// The destination of a datagram, and its length. None if a socket of this family can't reach the address.
    #[inline]
    pub fn to(address: [u8; 16], port: u16, ipv6: bool) -> Option<(Self, libc::socklen_t)> {
        let is_mapped = address[..12] == MAPPED_PREFIX;
        let [.., a, b, c, d] = address;
        match (ipv6, is_mapped) {
            (true, false) => Some(Self::ipv6(address, port)),
            (false, true) => Some(Self::ipv4(u32::from_ne_bytes([a, b, c, d]), port)),
            _ => None,
        }
    }

    /// The destination of a frame, for a packet socket that isn't bound.
    #[inline]
    pub fn link(index: u32, ethertype: u16) -> (Self, libc::socklen_t) {
        let mut peer = Self::empty();
        peer.link = libc::sockaddr_ll {
            sll_family: libc::AF_PACKET as u16,
            sll_protocol: ethertype.to_be(),
            sll_ifindex: index as libc::c_int,
            sll_hatype: 0,
            sll_pkttype: 0,
            sll_halen: 0,
            sll_addr: [0; 8],
        };
        (peer, size_of::<libc::sockaddr_ll>() as libc::socklen_t)
    }

    #[inline]
    fn ipv4(address: u32, port: u16) -> (Self, libc::socklen_t) {
        let mut peer = Self::empty();
        peer.v4 = libc::sockaddr_in {
            sin_family: libc::AF_INET as libc::sa_family_t,
            sin_port: port.to_be(),
            sin_addr: libc::in_addr { s_addr: address },
            sin_zero: [0; 8],
        };
        (peer, size_of::<libc::sockaddr_in>() as libc::socklen_t)
    }

    #[inline]
    fn ipv6(address: [u8; 16], port: u16) -> (Self, libc::socklen_t) {
        let mut peer = Self::empty();
        peer.v6 = libc::sockaddr_in6 {
            sin6_family: libc::AF_INET6 as libc::sa_family_t,
            sin6_port: port.to_be(),
            sin6_flowinfo: 0,
            sin6_addr: libc::in6_addr { s6_addr: address },
            sin6_scope_id: 0,
        };
        (peer, size_of::<libc::sockaddr_in6>() as libc::socklen_t)
    }

    /// Address and port that the kernel wrote here; zeros for other families.
    #[inline]
    pub fn from(&self) -> ([u8; 16], u16) {
        // SAFETY: every variant starts with the family, and all bytes of the union are always set.
        match i32::from(unsafe { self.any }) {
            libc::AF_INET => {
                // SAFETY: integers, valid for any bytes.
                let v4 = unsafe { self.v4 };
                (mapped(v4.sin_addr), u16::from_be(v4.sin_port))
            }
            libc::AF_INET6 => {
                // SAFETY: integers, valid for any bytes.
                let v6 = unsafe { self.v6 };
                (v6.sin6_addr.s6_addr, u16::from_be(v6.sin6_port))
            }
            _ => ([0; 16], 0),
        }
    }
}

/// The 16 bytes for an IPv4 address.
#[inline]
pub fn mapped(address: libc::in_addr) -> [u8; 16] {
    let mut bytes = [0; 16];
    bytes[..12].copy_from_slice(&MAPPED_PREFIX);
    bytes[12..].copy_from_slice(&address.s_addr.to_ne_bytes());
    bytes
}
