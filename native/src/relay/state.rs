// The relay's state, and how the thread handles an event.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::epoll::EpollFlags;

use super::admitted::Admitted;
use super::stream::{Pair, Progress};
use super::{Relay, Token, sockets};

/// How many connections a listener accepts in one turn.
const ACCEPTED: usize = 64;
/// The most that a connection buffers for a slow peer.
const BUFFER_BYTES: usize = 32 * 1024;
const NO_DESCRIPTORS_PAUSE: Duration = Duration::from_millis(5);

pub enum Item {
    Tcp(TcpPort),
    Udp(UdpPort),
    Pair(Box<Pair>),
    Session(Session),
}

pub struct TcpPort {
    pub listener: TcpListener,
    pub place: Option<SocketAddr>,
    pub admitted: Admitted,
    pub pairs: HashSet<Token>,
}

pub struct UdpPort {
    pub socket: Arc<UdpSocket>,
    pub place: Option<SocketAddr>,
    pub admitted: Admitted,
    pub sessions: HashMap<sockets::Client, Token>,
}

/// A client of a UDP port (datagram.rs).
pub struct Session {
    pub port: Token,
    pub place: SocketAddr,
    pub client: sockets::Client,
    pub back: Arc<UdpSocket>,
    pub socket: UdpSocket,
    pub heard: Instant,
}

pub struct State {
    /// By the number that epoll reports. Numbers aren't reused, so late events refer to nothing.
    pub items: HashMap<Token, Item>,
    pub last: Token,
    /// The number of connections and UDP clients.
    pub open: usize,
    /// The same for each port that has clients.
    loads: HashMap<Token, usize>,
    /// The UDP clients among them, which expire after a silence.
    pub sessions: usize,
    pub most: usize,
    pub idle: Duration,
    pub swept: Instant,
    /// Items that have used up their turn and may have more to do.
    pub again: Vec<Token>,
    pub buffer: Box<[u8]>,
    /// Closed when no descriptors are left, to make it possible to accept and reject a client.
    pub spare: Option<File>,
}

impl State {
    pub fn new() -> Self {
        Self {
            items: HashMap::new(),
            last: 0,
            open: 0,
            loads: HashMap::new(),
            sessions: 0,
            most: 0,
            idle: Duration::from_secs(90),
            swept: Instant::now(),
            again: Vec::new(),
            buffer: vec![0; BUFFER_BYTES.max(sockets::DATAGRAM_BYTES)].into_boxed_slice(),
            spare: File::open("/dev/null").ok(),
        }
    }

    pub fn number(&mut self) -> Token {
        self.last += 1;
        self.last
    }

    pub fn turn(&mut self, relay: &Relay, token: Token, flags: EpollFlags) {
        // The item is removed during its turn, to let it change others.
        let Some(item) = self.items.remove(&token) else { return };
        let kept = match item {
            Item::Tcp(mut port) => {
                self.accept(relay, token, &mut port);
                Some(Item::Tcp(port))
            }
            Item::Udp(mut port) => {
                self.receive(relay, token, &mut port);
                Some(Item::Udp(port))
            }
            Item::Session(mut session) => {
                session.answer(&mut self.buffer);
                Some(Item::Session(session))
            }
            Item::Pair(mut pair) => match pair.turn(flags, &mut self.buffer[..BUFFER_BYTES]) {
                Progress::Waits => Some(Item::Pair(pair)),
                Progress::HasMore => {
                    self.again.push(token);
                    Some(Item::Pair(pair))
                }
                Progress::Over => {
                    self.forget(token, pair.port);
                    None
                }
                Progress::Broken => {
                    self.forget(token, pair.port);
                    pair.reset();
                    None
                }
            },
        };
        if let Some(item) = kept {
            self.items.insert(token, item);
        }
    }

    fn accept(&mut self, relay: &Relay, token: Token, port: &mut TcpPort) {
        for _ in 0..ACCEPTED {
            match port.listener.accept() {
                Ok((client, from)) if !port.admitted.has(from.ip(), client.local_addr().ok().map(|own| own.ip())) => {
                    sockets::reset(client);
                }
                Ok((client, _)) => match port.place {
                    Some(place) if self.has_room(token) => {
                        let number = self.number();
                        if let Ok(pair) = Pair::open(relay, number, token, client, place) {
                            self.count(token);
                            port.pairs.insert(number);
                            self.items.insert(number, Item::Pair(Box::new(pair)));
                        }
                    }
                    _ => sockets::reset(client),
                },
                Err(error) => match error.raw_os_error().map(Errno::from_raw) {
                    Some(Errno::EINTR | Errno::ECONNABORTED) => {}
                    Some(Errno::EMFILE | Errno::ENFILE | Errno::ENOBUFS | Errno::ENOMEM) => {
                        return self.turn_away(&port.listener);
                    }
                    _ => return,
                },
            }
        }
    }

    /// Rejects one client. Otherwise, a listener that can't accept would keep waking the thread.
    fn turn_away(&mut self, listener: &TcpListener) {
        drop(self.spare.take());
        match listener.accept() {
            Ok((client, _)) => sockets::reset(client),
            Err(_) => thread::sleep(NO_DESCRIPTORS_PAUSE),
        }
        self.spare = File::open("/dev/null").ok();
    }

    pub fn count(&mut self, port: Token) {
        self.open += 1;
        *self.loads.entry(port).or_default() += 1;
    }

    pub fn discount(&mut self, port: Token) {
        self.open -= 1;
        if let Some(load) = self.loads.get_mut(&port) {
            *load -= 1;
            if *load == 0 {
                self.loads.remove(&port);
            }
        }
    }

    /// Reports whether a port may have another client. At the limit, the port with the most clients loses the one that has been silent
    /// longest, but only if it then still has more than this port. So a flooded port leaves the others their share.
    pub fn has_room(&mut self, port: Token) -> bool {
        if self.open < self.most {
            return true;
        }
        let own = self.loads.get(&port).copied().unwrap_or(0);
        let fullest = self.loads.iter().max_by_key(|(_, load)| **load);
        let Some((fullest, _)) = fullest.filter(|(_, load)| **load > own + 1) else { return false };
        let clients: Vec<Token> = match self.items.get(fullest) {
            Some(Item::Tcp(port)) => port.pairs.iter().copied().collect(),
            Some(Item::Udp(port)) => port.sessions.values().copied().collect(),
            _ => return false,
        };
        let heard = |client: &Token| match self.items.get(client) {
            Some(Item::Pair(pair)) => Some(pair.heard),
            Some(Item::Session(session)) => Some(session.heard),
            _ => None,
        };
        let Some(silentest) = clients.into_iter().min_by_key(heard) else { return false };
        self.end(silentest);
        true
    }

    /// Ends a connection, or forgets a UDP client. Must not be called during its port's turn.
    pub fn end(&mut self, token: Token) {
        match self.items.remove(&token) {
            Some(Item::Pair(pair)) => {
                self.forget(token, pair.port);
                pair.reset();
            }
            Some(Item::Session(session)) => {
                self.discount(session.port);
                self.sessions -= 1;
                if let Some(Item::Udp(port)) = self.items.get_mut(&session.port) {
                    port.sessions.remove(&session.client);
                }
            }
            _ => {}
        }
    }

    /// Removes a connection from the counts and from its port.
    fn forget(&mut self, token: Token, port: Token) {
        self.discount(port);
        if let Some(Item::Tcp(port)) = self.items.get_mut(&port) {
            port.pairs.remove(&token);
        }
    }

    /// Sets the port's destination. Connections to the same port on `kept` addresses stay open.
    pub fn lead(&mut self, token: Token, place: Option<SocketAddr>, kept: &[IpAddr], admitted: Admitted) {
        let clients: Vec<Token> = match self.items.get_mut(&token) {
            Some(Item::Tcp(port)) => {
                (port.place, port.admitted) = (place, admitted);
                port.pairs.iter().copied().collect()
            }
            Some(Item::Udp(port)) => {
                (port.place, port.admitted) = (place, admitted);
                port.sessions.values().copied().collect()
            }
            _ => return,
        };
        let goes_on = |old: &SocketAddr| {
            place.is_some_and(|new| *old == new || old.port() == new.port() && kept.contains(&old.ip()))
        };
        for client in clients {
            let stays = match self.items.get(&client) {
                Some(Item::Pair(pair)) => goes_on(&pair.place),
                Some(Item::Session(session)) => goes_on(&session.place),
                _ => true,
            };
            if !stays {
                self.end(client);
            }
        }
    }
}
