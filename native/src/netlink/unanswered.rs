// Finds the clients that wait for an answer from a server in a namespace: on their TCP connection, the last data came from them,
// or the server has data that they haven't taken yet, as when a video is paused.
// sock_diag(7) has the kernel's times of each socket, whichever way its packets took.
//
//   request   struct inet_diag_req_v2   family u8 · protocol u8 · wanted attributes u8 · 0 u8 · states u32 · socket
//   answer    struct inet_diag_msg      family u8 · state u8 · 2 bytes · socket · 20 bytes, and struct tcp_info as an attribute
//   socket    own port be16 · peer's port be16 · own address 16 bytes · peer's address 16 bytes · 12 bytes

use std::collections::HashSet;
use std::net::IpAddr;

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;

use super::addresses::ip_of;
use super::socket::Netlink;
use super::wire::{Request, attributes, u8_at, u16_at, u32_at};
use crate::node::visit::in_namespace;

// linux/sock_diag.h, linux/inet_diag.h
pub const SOCK_DIAG_BY_FAMILY: u16 = 20;
const INET_DIAG_INFO: u16 = 2;
pub const REQUEST_BYTES: usize = 56;
const ANSWER_BYTES: usize = 72;
const STATE: usize = 1;
const OWN_PORT: usize = 4;
const OWN_ADDRESS: usize = 8;
pub const PEER_ADDRESS: usize = 24;
const WRITE_QUEUE: usize = 60;
// netinet/tcp.h
pub const ESTABLISHED: u8 = 1;
const FIN_WAIT1: u8 = 4;
const CLOSE_WAIT: u8 = 8;
const LAST_ACK: u8 = 9;
const LISTEN: u8 = 10;
const CLOSING: u8 = 11;
// struct tcp_info in linux/tcp.h
const RETRANSMITS: usize = 2;
const PROBES: usize = 3;
const LAST_DATA_SENT: usize = 44;
const LAST_DATA_RECEIVED: usize = 52;
const LAST_ACK_RECEIVED: usize = 56;
const DATA_SEGMENTS_IN: usize = 152;
const DATA_SEGMENTS_OUT: usize = 156;

/// The server has closed its side, and its FIN counts as one byte of the queue.
const CLOSED_BY_SERVER: [u8; 3] = [FIN_WAIT1, LAST_ACK, CLOSING];
/// A client is gone if it has left this many packets in a row unanswered, and has been silent for this long. Time alone
/// says nothing, because the kernel probes a closed window as rarely as every two minutes.
const GONE_TRIES: u8 = 3;
const GONE_MS: u32 = 10_000;

#[napi(object)]
pub struct UnansweredClient {
    pub client: String,
    /// Since the client's last data, or since its last acknowledgement if data waits for it.
    pub age_ms: u32,
}

/// Leaves out clients in the namespace itself.
#[napi(catch_unwind)]
pub fn unanswered_clients(env: &Env, namespace: String) -> napi::Result<Object<'_>> {
    in_namespace(env, Some(namespace), |place| {
        let mut netlink = Netlink::open_diagnostics()?;
        let mut sockets = Vec::new();
        let states = [LISTEN, ESTABLISHED, CLOSE_WAIT].iter().chain(&CLOSED_BY_SERVER);
        let states = states.fold(0u32, |all, state| all | (1 << state));
        for family in [libc::AF_INET, libc::AF_INET6] {
            let mut body = [0; REQUEST_BYTES];
            body[..3].copy_from_slice(&[family as u8, libc::IPPROTO_TCP as u8, 1 << (INET_DIAG_INFO - 1)]);
            body[4..8].copy_from_slice(&states.to_ne_bytes());
            let request = || Request::new(SOCK_DIAG_BY_FAMILY, libc::NLM_F_DUMP, &body);
            sockets.extend(netlink.dump(request, "SOCK_DIAG_BY_FAMILY", &place.object("TCP"))?);
        }
        let (listening, connected): (Vec<_>, Vec<_>) =
            sockets.iter().map(|one| &one.body[..]).partition(|one| u8_at(one, STATE) == Some(LISTEN));
        let ports: HashSet<_> = listening.iter().map(|one| u16_at(one, OWN_PORT)).collect();
        let accepted = connected.into_iter().filter(|one| ports.contains(&u16_at(one, OWN_PORT)));
        Ok(accepted.filter_map(unanswered_on).collect::<Vec<_>>())
    })
}

fn unanswered_on(socket: &[u8]) -> Option<UnansweredClient> {
    let length = if i32::from(u8_at(socket, 0)?) == libc::AF_INET { 4 } else { 16 };
    let address = |at: usize| ip_of(socket.get(at..at + length)?).map(|one: IpAddr| one.to_canonical());
    let client = address(PEER_ADDRESS)?;
    if client.is_loopback() || client == address(OWN_ADDRESS)? {
        return None;
    }
    let (_, info) = attributes(socket, ANSWER_BYTES).find(|(kind, _)| *kind == INET_DIAG_INFO)?;
    let state = u8_at(socket, STATE)?;
    let has_data = u32_at(socket, WRITE_QUEUE)? > u32::from(CLOSED_BY_SERVER.contains(&state));
    let age_ms = match state {
        _ if has_data => age_unless_gone(info),
        ESTABLISHED => age_of_request(info),
        _ => None,
    }?;
    Some(UnansweredClient { client: client.to_string(), age_ms })
}

/// The time since the client's last acknowledgement.
fn age_unless_gone(info: &[u8]) -> Option<u32> {
    let age_ms = u32_at(info, LAST_ACK_RECEIVED)?;
    let tries = u8_at(info, RETRANSMITS)?.max(u8_at(info, PROBES)?);
    (tries < GONE_TRIES || age_ms < GONE_MS).then_some(age_ms)
}

/// The time since the client's last data, unless the server has answered it.
fn age_of_request(info: &[u8]) -> Option<u32> {
    let age_ms = u32_at(info, LAST_DATA_RECEIVED)?;
    // The times count in ticks of up to 10 ms. Data in the same tick counts as the answer.
    let is_answered = u32_at(info, DATA_SEGMENTS_OUT)? > 0 && u32_at(info, LAST_DATA_SENT)? <= age_ms;
    (u32_at(info, DATA_SEGMENTS_IN)? > 0 && !is_answered).then_some(age_ms)
}
