// Asks Docker's resolver or a sandbox's upstream servers while the daemon is away. Each query has a thread, and a new socket whose random
// port makes answers hard to forge. Nothing is cached.

use std::io;
use std::net::{Ipv4Addr, TcpStream, UdpSocket};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use super::frames::Fields;
use super::keeper::{Keeper, peer_of};
use super::message::{Query, REFUSED, SERVFAIL, random, rcode_of};
use super::streams::{read_message, write_message};

/// As in src/dns/upstream.ts. The table in front of Docker's resolver lets queries from the second address through.
const DOCKER: &str = "127.0.0.11";
const PAST_THE_TABLE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 12);

/// How long a server gets if another one is left.
const TURN: Duration = Duration::from_millis(1500);

pub struct Servers {
    /// Each address, and whether it is asked from inside the sandbox.
    all: Vec<(String, bool)>,
    /// The one that has answered last is asked first.
    preferred: AtomicUsize,
}

impl Servers {
    pub fn read(mut fields: Fields<'_>) -> Self {
        let all = std::iter::from_fn(|| Some((fields.text()?.to_owned(), fields.number()? != 0))).collect();
        Self { all, preferred: AtomicUsize::new(0) }
    }

    pub fn docker() -> Self {
        Self { all: vec![(DOCKER.to_owned(), true)], preferred: AtomicUsize::new(0) }
    }

    /// `sandbox` is any socket in it. None: no server has an answer.
    pub fn ask(
        &self,
        keeper: &Keeper,
        sandbox: BorrowedFd<'_>,
        query: &Query,
        over_tcp: bool,
        patience: Duration,
    ) -> Option<Vec<u8>> {
        let (count, first) = (self.all.len(), self.preferred.load(Ordering::Relaxed));
        (0..count).find_map(|turn| {
            let index = (first + turn) % count;
            let (address, is_inside) = &self.all[index];
            let socket = keeper.open(is_inside.then_some(sandbox), address, over_tcp).ok()?;
            if address == DOCKER {
                bind(&socket, PAST_THE_TABLE).ok()?;
            }
            let timeout = if turn + 1 < count { TURN } else { patience };
            let mut answer = exchange(socket, address, query, over_tcp, timeout).ok()?;
            if [SERVFAIL, REFUSED].contains(&rcode_of(&answer)) {
                return None;
            }
            self.preferred.store(index, Ordering::Relaxed);
            query.adopt(&mut answer);
            Some(answer)
        })
    }
}

/// Asks the daemon that now serves the resolver's socket. The query takes the same path as one of the sandbox, never the one past the
/// table, so that the daemon applies the sandbox's allowlist.
pub fn ask_next_daemon(
    keeper: &Keeper,
    resolver: &UdpSocket,
    query: &Query,
    over_tcp: bool,
    timeout: Duration,
) -> io::Result<Vec<u8>> {
    let address = resolver.local_addr()?.ip().to_string();
    let socket = keeper.open(Some(resolver.as_fd()), &address, over_tcp)?;
    let mut answer = exchange(socket, &address, query, over_tcp, timeout)?;
    query.adopt(&mut answer);
    Ok(answer)
}

fn exchange(socket: OwnedFd, address: &str, query: &Query, over_tcp: bool, timeout: Duration) -> io::Result<Vec<u8>> {
    let deadline = Instant::now() + timeout;
    // These calls are the same for TCP, for which the standard library can't connect a given socket.
    let socket = UdpSocket::from(socket);
    socket.set_write_timeout(Some(timeout))?;
    socket.set_read_timeout(Some(timeout))?;
    socket.connect(peer_of(address)?)?;
    let id = random();
    if over_tcp {
        let stream = TcpStream::from(OwnedFd::from(socket));
        write_message(&stream, &query.forwarded(id))?;
        let answer = read_message(&stream, deadline)?;
        return if query.is_answered_by(&answer, id) { Ok(answer) } else { Err(io::ErrorKind::InvalidData.into()) };
    }
    socket.send(&query.forwarded(id))?;
    let mut answer = vec![0; query.udp_bytes()];
    loop {
        let length = socket.recv(&mut answer)?;
        if query.is_answered_by(&answer[..length], id) {
            answer.truncate(length);
            return Ok(answer);
        }
        // A timeout of zero is an error, which ends the loop.
        socket.set_read_timeout(Some(deadline.saturating_duration_since(Instant::now())))?;
    }
}

fn bind(socket: &OwnedFd, address: Ipv4Addr) -> io::Result<()> {
    let sin_addr = libc::in_addr { s_addr: address.to_bits().to_be() };
    let name = libc::sockaddr_in { sin_family: libc::AF_INET as u16, sin_port: 0, sin_addr, sin_zero: [0; 8] };
    // SAFETY: the kernel reads as many bytes as `name` has.
    let bound = unsafe { libc::bind(socket.as_raw_fd(), (&raw const name).cast(), size_of_val(&name) as u32) };
    if bound < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
