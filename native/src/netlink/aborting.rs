// Ends a namespace's open TCP connections to some addresses, as `ss --kill` does. Their programs get ECONNABORTED.
// unanswered.rs describes the messages of sock_diag(7).

use std::net::IpAddr;

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use super::addresses::ip_of;
use super::socket::Netlink;
use super::unanswered::{ESTABLISHED, PEER_ADDRESS, REQUEST_BYTES, SOCK_DIAG_BY_FAMILY};
use super::wire::Request;
use crate::node::visit::in_namespace;

// linux/sock_diag.h
const SOCK_DESTROY: u16 = 21;
/// Where an answer has the socket's ports, addresses and cookie, and where a request does.
const SOCKET_IN_ANSWER: std::ops::Range<usize> = 4..52;
const SOCKET_IN_REQUEST: usize = 8;

/// Returns how many it has ended. Connections that the peer has closed stay, because their data may still be unread.
#[napi(catch_unwind)]
pub fn abort_connections(env: &Env, namespace: String, peers: Vec<String>) -> napi::Result<Object<'_>> {
    let peers: Vec<IpAddr> = peers.iter().filter_map(|text| text.parse().ok()).collect();
    in_namespace(env, Some(namespace), move |place| {
        let mut netlink = Netlink::open_diagnostics()?;
        let object = place.object("TCP");
        let mut count = 0u32;
        for (family, address_bytes) in [(libc::AF_INET, 4), (libc::AF_INET6, 16)] {
            let mut body = [0; REQUEST_BYTES];
            body[..2].copy_from_slice(&[family as u8, libc::IPPROTO_TCP as u8]);
            body[4..8].copy_from_slice(&(1u32 << ESTABLISHED).to_ne_bytes());
            let list = || Request::new(SOCK_DIAG_BY_FAMILY, libc::NLM_F_DUMP, &body);
            for socket in netlink.dump(list, "SOCK_DIAG_BY_FAMILY", &object)? {
                let peer = socket.body.get(PEER_ADDRESS..PEER_ADDRESS + address_bytes).and_then(ip_of);
                let Some(identity) = socket.body.get(SOCKET_IN_ANSWER) else { continue };
                if !peer.is_some_and(|one| peers.contains(&one.to_canonical())) {
                    continue;
                }
                body[SOCKET_IN_REQUEST..].copy_from_slice(identity);
                match netlink.change(Request::new(SOCK_DESTROY, libc::NLM_F_ACK, &body), "SOCK_DESTROY", &object) {
                    Ok(()) => count += 1,
                    // It has ended since the list was made.
                    Err(error) if matches!(error.errno, Errno::ENOENT | Errno::ESTALE) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(count)
    })
}
