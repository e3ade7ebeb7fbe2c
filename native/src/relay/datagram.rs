// UDP clients of a held port. Each client has a socket of its own to the sandbox, so the sandbox can tell clients apart by their ports. The
// socket accepts datagrams from the sandbox only. Answers leave by the address that the client used, since a client accepts no others.
//
// A client that was silent for a while is forgotten. If there is no room for a new client, the one that was silent longest is forgotten: of
// the fullest port, or else of the same port.

use std::collections::HashMap;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::epoll::{EpollFlags, EpollTimeout};

use super::admitted::Admitted;
use super::sockets::{Client, datagrams_to, receive, send};
use super::state::{Item, Session, State, UdpPort};
use super::{Relay, Token};

/// How many datagrams are handled in one turn.
const SHARE: usize = 64;

impl UdpPort {
    pub fn new(socket: UdpSocket) -> Self {
        Self { socket: Arc::new(socket), place: None, admitted: Admitted::default(), sessions: HashMap::new() }
    }
}

impl Session {
    /// Sends datagrams from the sandbox to the client.
    pub fn answer(&mut self, buffer: &mut [u8]) {
        for _ in 0..SHARE {
            match self.socket.recv(buffer) {
                Ok(length) => send(&self.back, &buffer[..length], &self.client),
                Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => return,
                Err(_) => {} // no socket has this port at the moment, but the next datagram may reach one
            }
        }
        self.heard = Instant::now();
    }
}

impl State {
    /// Sends datagrams from clients to the sandbox.
    pub fn receive(&mut self, relay: &Relay, token: Token, port: &mut UdpPort) {
        for _ in 0..SHARE {
            let (length, client) = match receive(&port.socket, &mut self.buffer) {
                Ok(Some(received)) => received,
                Ok(None) => return,
                Err(_) => continue,
            };
            let (Some(place), Some(client)) = (port.place, client) else { continue };
            if !port.admitted.has(client.address.into(), Some(client.asked.into())) {
                continue;
            }
            let known = port.sessions.get(&client).copied();
            let Some(session) = known.or_else(|| self.begin(relay, token, port, client, place)) else { continue };
            if let Some(Item::Session(session)) = self.items.get_mut(&session) {
                session.heard = Instant::now();
                let bytes = &self.buffer[..length];
                // The first error may be about the previous datagram: no program received it.
                if session.socket.send(bytes).is_err() {
                    let _ = session.socket.send(bytes);
                }
            }
        }
    }

    fn begin(
        &mut self,
        relay: &Relay,
        token: Token,
        port: &mut UdpPort,
        client: Client,
        place: SocketAddr,
    ) -> Option<Token> {
        if !self.has_room(token) {
            let heard = |session: &Token| match self.items.get(session) {
                Some(Item::Session(session)) => Some(session.heard),
                _ => None,
            };
            let (silent, session) = port.sessions.iter().min_by_key(|(_, session)| heard(session))?;
            let (silent, session) = (*silent, *session);
            port.sessions.remove(&silent);
            self.end(session);
        }
        let socket = datagrams_to(place).ok()?;
        let number = self.number();
        relay.watch(&socket, number, EpollFlags::EPOLLIN).ok()?;
        let (back, heard) = (Arc::clone(&port.socket), Instant::now());
        let session = Session { port: token, place, client, back, socket, heard };
        self.items.insert(number, Item::Session(session));
        self.count(token);
        self.sessions += 1;
        port.sessions.insert(client, number);
        Some(number)
    }

    /// Forgets silent clients. Returns how long the thread may sleep.
    pub fn sweep(&mut self) -> EpollTimeout {
        if !self.again.is_empty() {
            return EpollTimeout::ZERO;
        }
        let pause = (self.idle / 4).clamp(Duration::from_millis(5), Duration::from_secs(5));
        let now = Instant::now();
        if now.duration_since(self.swept) >= pause {
            self.swept = now;
            self.forget_silent(now);
        }
        if self.sessions == 0 {
            return EpollTimeout::NONE;
        }
        EpollTimeout::try_from(pause).unwrap_or(EpollTimeout::from(1000u16))
    }

    fn forget_silent(&mut self, now: Instant) {
        let idle = self.idle;
        let silent = |item: &Item| matches!(item, Item::Session(session) if now.duration_since(session.heard) >= idle);
        let ended: Vec<_> = self.items.iter().filter(|(_, item)| silent(item)).map(|(token, _)| *token).collect();
        for token in ended {
            self.end(token);
        }
    }
}
