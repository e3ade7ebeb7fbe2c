// Announces the MAC of an interface's addresses to its neighbours. An address may have had another MAC before, if its sandbox was replaced.
// Without the announcement it is unreachable until the neighbours' caches drop the old MAC, which takes up to a minute.
//
// The announcement is a gratuitous ARP request for IPv4 (RFC 5227 section 3), and an unsolicited neighbour advertisement with the override
// flag for IPv6 (RFC 4861 section 7.2.6). A packet socket sends both, independent of routes and the interface's sysctls.

use std::mem::{size_of, zeroed};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::{AsRawFd, OwnedFd};

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use crate::netlink::{self, Station};
use crate::node::error::{SystemError, SystemResult, check};
use crate::node::visit::{Netns, in_namespace};
use crate::sockets;

const BROADCAST: [u8; 6] = [0xff; 6];
/// The MAC of ff02::1 (RFC 2464 section 7).
const ALL_NODES_MAC: [u8; 6] = [0x33, 0x33, 0, 0, 0, 1];
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
const ICMPV6: u8 = 58;
const ADVERTISEMENT_BYTES: usize = 32;

/// Announces those of `addresses` ("10.0.0.2/24") that the interface has.
#[napi(catch_unwind)]
pub fn announce_addresses(
    env: &Env,
    namespace: Option<String>,
    name: String,
    addresses: Vec<String>,
) -> napi::Result<Object<'_>> {
    in_namespace(env, namespace, move |place| announce(place, &name, &addresses))
}

fn announce(place: &Netns, name: &str, texts: &[String]) -> SystemResult<()> {
    let object = place.object(name);
    let refuse = |text: &String| SystemError::new("sendto", format!("{text} on {object}"), Errno::EINVAL);
    let parse = |text: &String| text.split('/').next().and_then(|part| part.parse().ok()).ok_or_else(|| refuse(text));
    let wanted = texts.iter().map(parse).collect::<SystemResult<Vec<IpAddr>>>()?;
    let Station { index, mac, addresses } = netlink::station(name, &object)?;
    let socket = sockets::open(libc::AF_PACKET, libc::SOCK_DGRAM, 0, &object)?;
    for address in wanted.iter().filter(|address| addresses.contains(address)) {
        let (protocol, to, packet) = match address {
            IpAddr::V4(ipv4) => (libc::ETH_P_ARP, BROADCAST, gratuitous_arp(mac, *ipv4)),
            IpAddr::V6(ipv6) => (libc::ETH_P_IPV6, ALL_NODES_MAC, advertisement(mac, *ipv6)),
        };
        send(&socket, index, protocol as u16, to, &packet, &object)?;
    }
    Ok(())
}

fn send(socket: &OwnedFd, index: u32, protocol: u16, to: [u8; 6], packet: &[u8], object: &str) -> SystemResult<()> {
    // SAFETY: integers and bytes; all zero is valid.
    let mut address: libc::sockaddr_ll = unsafe { zeroed() };
    address.sll_family = libc::AF_PACKET as u16;
    address.sll_protocol = protocol.to_be();
    address.sll_ifindex = index as libc::c_int;
    address.sll_halen = 6;
    address.sll_addr[..6].copy_from_slice(&to);
    let length = size_of::<libc::sockaddr_ll>() as libc::socklen_t;
    let (data, to) = (packet.as_ptr().cast(), (&raw const address).cast());
    // SAFETY: the packet and a whole sockaddr_ll, each with its length; both outlive the call.
    let sent = unsafe { libc::sendto(socket.as_raw_fd(), data, packet.len(), libc::MSG_DONTWAIT, to, length) };
    check(if sent < 0 { -1 } else { 0 }, "sendto", object).map(|_| ())
}

/// A request for the sender's own address. All receivers learn its MAC from it.
fn gratuitous_arp(mac: [u8; 6], address: Ipv4Addr) -> Vec<u8> {
    // Ethernet, IPv4, their lengths, request.
    let mut packet = vec![0, 1, 8, 0, 6, 4, 0, 1];
    packet.extend(mac);
    packet.extend(address.octets());
    packet.extend([0; 6]);
    packet.extend(address.octets());
    packet
}

fn advertisement(mac: [u8; 6], address: Ipv6Addr) -> Vec<u8> {
    // Version 6. A hop limit of 255 proves that no router forwarded the packet (RFC 4861 section 7.1.2).
    let mut packet = vec![0x60, 0, 0, 0, 0, ADVERTISEMENT_BYTES as u8, ICMPV6, 255];
    packet.extend(address.octets());
    packet.extend(ALL_NODES.octets());
    // Type 136, code, checksum and the override flag. Then the target's address, and its MAC as option 2 with 8 bytes.
    packet.extend([136, 0, 0, 0, 0x20, 0, 0, 0]);
    packet.extend(address.octets());
    packet.extend([2, 1]);
    packet.extend(mac);
    let sum = checksum(&packet);
    packet[42..44].copy_from_slice(&sum.to_be_bytes());
    packet
}

/// The ICMPv6 checksum, which includes a pseudo-header with addresses, length and protocol (RFC 8200 section 8.1).
fn checksum(packet: &[u8]) -> u16 {
    let words = packet[8..].as_chunks().0.iter().map(|pair| u32::from(u16::from_be_bytes(*pair)));
    let mut sum = words.sum::<u32>() + ADVERTISEMENT_BYTES as u32 + u32::from(ICMPV6);
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    !(sum as u16)
}
