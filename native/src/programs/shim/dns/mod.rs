// The DNS helper. It reads the UDP queries of all sandboxes, and outlives the daemon. src/dns/helper/helper.ts is the other side.
//
//   the daemon answers        a query that was answered before ─> the same answer, until the daemon reports any change
//                             all others ─> the daemon, which also accepts TCP connections itself
//   it is silent, or gone     Weft's names ─> the records that it left (names.rs)
//                             other names ─> Docker's resolver or the upstream servers (upstream.rs), except with an allowlist
//
// So the helper decides nothing while the daemon works. It notices silence only when a query waits, and has no timer until then.
//
// It ends when the next daemon sends SIGTERM, after OUTAGE_S without a daemon, when no sandbox is left, or when the keeper says so.

mod frames;
mod keeper;
mod message;
mod names;
mod priority;
mod sandbox;
mod streams;
mod upstream;

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
use nix::sys::eventfd::{EfdFlags, EventFd};

use crate::passing;
use frames::{Fields, Link};
use keeper::Keeper;
use message::{NOERROR, NXDOMAIN, Query, REFUSED, SERVFAIL, is_query, rcode_of};
use names::{Names, Verdict, View, Zone, Zones};
use priority::Priority;
use sandbox::{Client, Sandbox, Sockets, has_threads};

const LINK_FD: RawFd = 3;
pub const SOCKETS_FD: RawFd = 4;

/// The daemon counts as silent if a query has had no sign of life for so long.
const PATIENCE: Duration = Duration::from_millis(150);
/// The same if its records have changed since it sent them, and for sandboxes with an allowlist, whose addresses only it can open.
const LONG_PATIENCE: Duration = Duration::from_secs(1);
/// No client waits longer for an answer.
const RELAY_LIFETIME: Duration = Duration::from_secs(20);
const UPSTREAM_PATIENCE: Duration = Duration::from_secs(8);
/// As in src/dns/before-docker.ts.
const DOCKER_PATIENCE: Duration = Duration::from_millis(500);
/// Time between two checks while the daemon is away.
const TICK: Duration = Duration::from_millis(500);
/// How long threads may take to answer after SIGTERM, as long as glibc waits. SIGKILL follows a second later (src/dns/helper/helper.ts).
const LINGER: Duration = Duration::from_secs(5);
const LINGER_TICK: Duration = Duration::from_millis(20);

/// For one sandbox. It is above the daemon's own limits (src/dns/resolver.ts).
const RELAYED_MAX: usize = 2304;
/// Longer queries are cut, and so malformed.
const QUERY_BYTES_MAX: usize = 4096;
const REPEATED_BYTES_MAX: usize = 1232;

/// Tokens of epoll. A sandbox has its key, with one of the last two bits.
const LINK: u64 = 1;
const NEW_SOCKETS: u64 = 2;
const STREAMS: u64 = 3;
const SIGNAL: u64 = 4;
const KEEPER: u64 = 5;
const UDP: u64 = 1 << 32;
const TCP: u64 = 1 << 33;

struct Asked {
    key: u32,
    bytes: Vec<u8>,
    client: Client,
    at: Instant,
}

struct Helper {
    epoll: Epoll,
    keeper: Arc<Keeper>,
    /// None: the daemon is gone.
    link: Option<Link>,
    new_sockets: OwnedFd,
    from_streams: (Sender<Asked>, Receiver<Asked>),
    streams_ready: Arc<EventFd>,
    sandboxes: HashMap<u32, Sandbox>,
    zones: Zones,
    /// Whether the daemon's records are unchanged since it sent them.
    is_current: bool,
    /// Queries that wait for a daemon, by their tags.
    relayed: BTreeMap<u32, Asked>,
    last_tag: u32,
    heard_at: Instant,
    /// Since when the daemon owes a sign of life.
    silent_since: Option<Instant>,
    /// When to look at waiting queries and connections again.
    next_check: Option<Instant>,
    /// When SIGTERM came.
    ending_since: Option<Instant>,
    /// How long it goes on without a daemon.
    outage: Duration,
}

pub fn run(words: &[String]) -> io::Result<()> {
    let [state_dir, outage_s] = words else { return Err(io::ErrorKind::InvalidInput.into()) };
    let outage = Duration::from_secs(outage_s.parse().map_err(io::Error::other)?);
    // SAFETY: the name is terminated.
    unsafe { libc::prctl(libc::PR_SET_NAME, c"weft-dns".as_ptr()) };
    // The keeper inherits the blocked signal, and ends with the helper.
    let signal = termination()?;
    let keeper = Keeper::start(Path::new(state_dir), &[LINK_FD, SOCKETS_FD, signal.as_raw_fd()])?;
    let keeper_channel = keeper.duplicate()?;
    let mut helper = Helper::new(keeper, outage)?;
    helper.epoll.add(&signal, EpollEvent::new(EpollFlags::EPOLLIN | EpollFlags::EPOLLONESHOT, SIGNAL))?;
    helper.epoll.add(&keeper_channel, EpollEvent::new(EpollFlags::EPOLLRDHUP, KEEPER))?;
    helper.serve()
}

/// Blocks SIGTERM, and returns a descriptor that is readable when it has come.
fn termination() -> io::Result<OwnedFd> {
    // SAFETY: the set is initialised before it is read. The kernel has just created the descriptor, and nothing else uses it.
    unsafe {
        let mut signals = std::mem::zeroed();
        libc::sigemptyset(&mut signals);
        libc::sigaddset(&mut signals, libc::SIGTERM);
        libc::sigprocmask(libc::SIG_BLOCK, &signals, std::ptr::null_mut());
        let fd = libc::signalfd(-1, &signals, libc::SFD_CLOEXEC);
        if fd < 0 { Err(io::Error::last_os_error()) } else { Ok(OwnedFd::from_raw_fd(fd)) }
    }
}

impl Helper {
    fn new(keeper: Keeper, outage: Duration) -> io::Result<Self> {
        // SAFETY: the daemon has opened them for this process, and nothing else in it has them.
        let (stream, new_sockets) = unsafe { (UnixStream::from_raw_fd(LINK_FD), OwnedFd::from_raw_fd(SOCKETS_FD)) };
        let (epoll, link) = (Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?, Link::new(stream)?);
        let streams_ready = Arc::new(EventFd::from_flags(EfdFlags::EFD_NONBLOCK)?);
        let edges = EpollFlags::EPOLLIN | EpollFlags::EPOLLET;
        epoll.add(&link.stream, EpollEvent::new(edges, LINK))?;
        epoll.add(&new_sockets, EpollEvent::new(edges, NEW_SOCKETS))?;
        epoll.add(&*streams_ready, EpollEvent::new(edges, STREAMS))?;
        Ok(Self {
            epoll,
            keeper: Arc::new(keeper),
            link: Some(link),
            new_sockets,
            from_streams: channel(),
            streams_ready,
            sandboxes: HashMap::new(),
            zones: Zones::new(),
            is_current: false,
            relayed: BTreeMap::new(),
            last_tag: 0,
            heard_at: Instant::now(),
            silent_since: None,
            next_check: None,
            ending_since: None,
            outage,
        })
    }

    fn serve(&mut self) -> io::Result<()> {
        let mut priority = Priority::new();
        let mut events = [EpollEvent::empty(); 64];
        let mut buffer = [0; QUERY_BYTES_MAX];
        loop {
            let left = self.next_check.map(|at| at.saturating_duration_since(Instant::now()).as_millis() as u16 + 1);
            let count = match self.epoll.wait(&mut events, EpollTimeout::from(left)) {
                Err(nix::errno::Errno::EINTR) => continue,
                waited => waited?,
            };
            let now = Instant::now();
            let is_check_due = self.next_check.is_some_and(|at| at <= now);
            // First, because a query that was sent after a change must see that change.
            if is_check_due || count == events.len() || events[..count].iter().any(|event| event.data() == LINK) {
                self.hear_daemon(now);
            }
            for token in events[..count].iter().map(EpollEvent::data) {
                match token {
                    LINK => {}
                    NEW_SOCKETS => self.take_sockets(),
                    STREAMS => self.take_stream_queries(),
                    SIGNAL => self.begin_ending(now),
                    KEEPER => return Err(io::ErrorKind::BrokenPipe.into()),
                    _ if token & TCP != 0 => self.note_caller(token as u32, now),
                    // One datagram in each round, so that sandboxes take turns.
                    _ => self.read_datagram(token as u32, &mut buffer, now),
                }
            }
            if is_check_due && !self.check(now) {
                return Ok(());
            }
            if self.link.as_mut().is_some_and(|link| !link.flush()) {
                self.check_by(now + LINGER_TICK);
            }
            priority.review(&self.keeper, now);
        }
    }

    fn check_by(&mut self, at: Instant) {
        self.next_check = Some(self.next_check.map_or(at, |planned| planned.min(at)));
    }

    // ── what the daemon says ──

    fn hear_daemon(&mut self, now: Instant) {
        let Some((frames, is_gone)) = self.link.as_mut().map(Link::receive) else { return };
        if !frames.is_empty() {
            (self.silent_since, self.heard_at) = (None, now);
        }
        let mut frames = Fields(&frames);
        while let Some([kind, fields @ ..]) = frames.bytes() {
            self.obey(*kind, Fields(fields));
        }
        if is_gone {
            self.link = None;
            self.silent_since.get_or_insert(now);
            self.sandboxes.values_mut().for_each(Sandbox::forget);
            self.check_by(now);
        }
    }

    fn obey(&mut self, kind: u8, mut fields: Fields<'_>) -> Option<()> {
        if [frames::VIEW, frames::OWN_NAMES, frames::REMOVE].contains(&kind) {
            // Its sockets were sent earlier, on the other channel.
            self.take_sockets();
        }
        match kind {
            frames::ANSWER => self.pass_answer(fields.number()?, fields.number()?, fields.0)?,
            frames::CHANGED => {
                self.is_current = false;
                self.sandboxes.values_mut().for_each(Sandbox::forget);
            }
            frames::CURRENT => self.is_current = true,
            frames::ZONE => {
                let (id, network) = (fields.text()?.to_owned(), fields.text()?.to_owned());
                self.zones.insert(id, Zone { network, names: Names::read(fields) });
            }
            frames::DROP_ZONE => drop(self.zones.remove(fields.text()?)),
            frames::VIEW => {
                let sandbox = self.sandboxes.get_mut(&fields.number()?)?;
                sandbox.view = View::read(fields);
            }
            frames::OWN_NAMES => {
                let sandbox = self.sandboxes.get_mut(&fields.number()?)?;
                sandbox.own_names = Names::read(fields);
            }
            frames::REMOVE => self.remove(fields.number()?),
            frames::OUTAGE => self.outage = Duration::from_secs(fields.number()?.into()),
            frames::CHECK => drop(self.link.as_mut()?.send(frames::PING, &[], &[])),
            _ => {}
        }
        Some(())
    }

    /// An empty answer means that the query gets none.
    fn pass_answer(&mut self, tag: u32, lifetime_s: u32, answer: &[u8]) -> Option<()> {
        let asked = self.relayed.remove(&tag)?;
        let sandbox = self.sandboxes.get_mut(&asked.key)?;
        sandbox.relayed -= 1;
        if answer.len() < message::HEADER_BYTES {
            return None;
        }
        asked.client.reply(&sandbox.sockets, answer.to_vec());
        if lifetime_s > 0 && !asked.client.is_stream() && answer.len() <= REPEATED_BYTES_MAX {
            sandbox.keep(&Query::parse(&asked.bytes).ok()?, answer, Duration::from_secs(lifetime_s.into()));
        }
        Some(())
    }

    fn take_sockets(&mut self) {
        let mut bytes = [0; 4 + libc::PATH_MAX as usize];
        while let Ok((length @ 1.., fds)) =
            passing::receive(self.new_sockets.as_raw_fd(), &mut bytes, libc::MSG_DONTWAIT)
        {
            let (mut fields, mut fds) = (Fields(&bytes[..length]), fds.into_iter());
            // Descriptors are missing if this process may open no more. The daemon then answers by itself.
            let (Some(key), Some(udp), Some(tcp)) = (fields.number(), fds.next(), fds.next()) else {
                std::process::exit(1)
            };
            let watched = self.epoll.add(&udp, EpollEvent::new(EpollFlags::EPOLLIN, UDP | u64::from(key)));
            let edges = EpollEvent::new(EpollFlags::EPOLLIN | EpollFlags::EPOLLET, TCP | u64::from(key));
            if watched.and(self.epoll.add(&tcp, edges)).is_err() {
                std::process::exit(1);
            }
            let sockets = Sockets { udp: udp.into(), tcp: tcp.into(), _owner: fds.next() };
            self.sandboxes.insert(key, Sandbox::new(sockets, fields.0.to_vec()));
        }
    }

    /// Other processes have the sockets too, so closing them wouldn't end the watch.
    fn stop_watching(&self, sandbox: &Sandbox) {
        let _ = (self.epoll.delete(&sandbox.sockets.udp), self.epoll.delete(&sandbox.sockets.tcp));
    }

    fn remove(&mut self, key: u32) {
        let Some(sandbox) = self.sandboxes.remove(&key) else { return };
        self.stop_watching(&sandbox);
        self.relayed.retain(|_, asked| asked.key != key);
        // Closing the owner of a table waits for the kernel.
        let _ = std::thread::Builder::new().spawn(move || drop(sandbox));
    }

    // ── queries ──

    fn read_datagram(&mut self, key: u32, buffer: &mut [u8], now: Instant) {
        let Some(sandbox) = self.sandboxes.get(&key) else { return };
        let Ok((length, from)) = sandbox.sockets.udp.recv_from(buffer) else { return };
        let (bytes, client) = (&buffer[..length], Client::Datagram(from));
        // Programs with raw sockets can send from port 0, but nothing can be sent to it.
        if !is_query(bytes) || from.port() == 0 {
            return;
        }
        match Query::parse(bytes).ok().and_then(|query| sandbox.repeat(&query, now)) {
            Some(answer) => {
                client.reply(&sandbox.sockets, answer);
                // Otherwise a hung daemon would go unnoticed, and its outage would never end.
                if now > self.heard_at + LONG_PATIENCE {
                    self.ping(now);
                }
            }
            None => self.handle(Asked { key, bytes: bytes.to_vec(), client, at: now }),
        }
    }

    fn take_stream_queries(&mut self) {
        let _ = self.streams_ready.read();
        while let Ok(asked) = self.from_streams.1.try_recv() {
            self.handle(asked);
        }
    }

    /// Reports whether the helper stands in for the daemon in this sandbox.
    fn stands_in(&self, sandbox: &Sandbox, now: Instant) -> bool {
        let is_sure = self.is_current && sandbox.view.as_ref().is_some_and(|view| !view.is_limited());
        let patience = if is_sure { PATIENCE } else { LONG_PATIENCE };
        self.link.is_none() || self.silent_since.is_some_and(|since| since + patience <= now)
    }

    fn expect_daemon(&mut self, now: Instant) {
        if self.silent_since.is_none() {
            self.silent_since = Some(now);
            self.check_by(now + PATIENCE);
        }
    }

    fn ping(&mut self, now: Instant) {
        if let (Some(link), None) = (&mut self.link, self.silent_since) {
            link.send(frames::PING, &[], &[]);
        }
        self.expect_daemon(now);
    }

    fn handle(&mut self, asked: Asked) {
        let now = asked.at;
        let Some(asked) = self.answer_alone(asked, now) else { return };
        let Some(sandbox) = self.sandboxes.get_mut(&asked.key) else { return };
        self.last_tag = self.last_tag.wrapping_add(1);
        let numbers = [asked.key, self.last_tag, u32::from(asked.client.is_stream())];
        if sandbox.relayed < RELAYED_MAX
            && self.link.as_mut().is_none_or(|link| link.send(frames::QUERY, &numbers, &asked.bytes))
        {
            sandbox.relayed += 1;
            self.relayed.insert(self.last_tag, asked);
        }
        self.expect_daemon(now);
    }

    /// Returns the query if it has to wait for a daemon.
    fn answer_alone(&self, asked: Asked, now: Instant) -> Option<Asked> {
        let sandbox = self.sandboxes.get(&asked.key)?;
        let Some(view) = sandbox.view.as_ref().filter(|_| self.stands_in(sandbox, now)) else { return Some(asked) };
        let reply = |answer| {
            asked.client.reply(&sandbox.sockets, answer);
            None
        };
        let over_tcp = asked.client.is_stream();
        let query = match Query::parse(&asked.bytes) {
            Ok(query) => query,
            Err(answer) => return reply(answer),
        };
        let own = match view.judge(&self.zones, &sandbox.own_names, &query, over_tcp) {
            Verdict::Wait => return Some(asked),
            Verdict::Answer(answer) => return reply(answer),
            Verdict::AskDocker(answer) => Some(answer),
            Verdict::Forward => None,
        };
        if !sandbox.has_room() {
            return reply(own.unwrap_or_else(|| query.failure(REFUSED)));
        }
        let (keeper, servers) = (Arc::clone(&self.keeper), Arc::clone(&view.servers));
        sandbox.spawn(move |sockets| {
            let patience = if own.is_some() { DOCKER_PATIENCE } else { UPSTREAM_PATIENCE };
            let answer = servers.ask(&keeper, sockets.udp.as_fd(), &query, over_tcp, patience);
            let answer = answer.filter(|answer| own.is_none() || [NOERROR, NXDOMAIN].contains(&rcode_of(answer)));
            asked.client.reply(sockets, answer.or(own).unwrap_or_else(|| query.failure(SERVFAIL)));
        });
        None
    }

    /// A connection has arrived. The daemon accepts it, unless it is silent.
    fn note_caller(&mut self, key: u32, now: Instant) {
        let Some(sandbox) = self.sandboxes.get_mut(&key) else { return };
        sandbox.has_callers = true;
        self.ping(now);
        self.accept(key, now);
    }

    fn accept(&mut self, key: u32, now: Instant) {
        let Some(sandbox) = self.sandboxes.get(&key).filter(|one| self.stands_in(one, now)) else { return };
        while sandbox.may_accept() && self.ending_since.is_none() {
            let Ok((stream, _)) = sandbox.sockets.tcp.accept() else { break };
            let (queries, ready) = (self.from_streams.0.clone(), Arc::clone(&self.streams_ready));
            sandbox.spawn(move |_| {
                let _ = streams::converse(&stream, |mut bytes, answers| {
                    bytes.truncate(QUERY_BYTES_MAX);
                    bytes.shrink_to_fit();
                    let _ = queries.send(Asked { key, bytes, client: Client::Stream(answers), at: Instant::now() });
                    let _ = ready.write(1);
                });
            });
        }
        let is_full = !sandbox.may_accept();
        self.sandboxes.entry(key).and_modify(|sandbox| sandbox.has_callers = is_full);
    }

    // ── while the daemon is away ──

    /// Reports whether the helper goes on.
    fn check(&mut self, now: Instant) -> bool {
        self.next_check = None;
        let Some(since) = self.silent_since else { return true };
        if now < since + PATIENCE && self.link.is_some() {
            self.check_by(since + PATIENCE);
            return true;
        }
        for (tag, asked) in std::mem::take(&mut self.relayed) {
            let key = asked.key;
            match self.answer_alone(asked, now).filter(|asked| now < asked.at + RELAY_LIFETIME) {
                Some(asked) => drop(self.relayed.insert(tag, asked)),
                None => drop(self.sandboxes.entry(key).and_modify(|sandbox| sandbox.relayed -= 1)),
            }
        }
        if let Some(ending) = self.ending_since {
            self.hand_over_waiting();
            self.check_by(now + LINGER_TICK);
            return has_threads() && now < ending + LINGER;
        }
        for key in self.keys_where(|sandbox| sandbox.has_callers) {
            self.accept(key, now);
        }
        self.check_by(if now < since + LONG_PATIENCE { (since + LONG_PATIENCE).min(now + TICK) } else { now + TICK });
        if self.link.is_none() {
            // Sockets keep their namespace alive, with its interfaces.
            for key in self.keys_where(|one| !self.keeper.is_at(one.sockets.udp.as_fd(), &one.namespace_path)) {
                self.remove(key);
            }
            if self.sandboxes.is_empty() || !self.keeper.is_wanted() {
                return false;
            }
        }
        now < since + self.outage
    }

    fn keys_where(&self, is_wanted: impl Fn(&Sandbox) -> bool) -> Vec<u32> {
        self.sandboxes.iter().filter(|(_, sandbox)| is_wanted(sandbox)).map(|(key, _)| *key).collect()
    }

    /// Leaves new queries to whoever else has the sockets.
    fn begin_ending(&mut self, now: Instant) {
        self.sandboxes.values().for_each(|sandbox| self.stop_watching(sandbox));
        self.link = None;
        self.silent_since.get_or_insert(now);
        self.ending_since = Some(now);
        self.check_by(now);
    }

    /// Asks the next daemon for the waiting clients. After SERVFAIL, glibc wouldn't ask again over TCP, nor if it has the answer for the
    /// other address family.
    fn hand_over_waiting(&mut self) {
        for asked in std::mem::take(&mut self.relayed).into_values() {
            let (Some(sandbox), Ok(query)) = (self.sandboxes.get(&asked.key), Query::parse(&asked.bytes)) else {
                continue;
            };
            if !sandbox.has_room() {
                asked.client.reply(&sandbox.sockets, query.failure(SERVFAIL));
                continue;
            }
            let keeper = Arc::clone(&self.keeper);
            sandbox.spawn(move |sockets| {
                let answer = upstream::ask_next_daemon(&keeper, &sockets.udp, &query, asked.client.is_stream(), LINGER);
                asked.client.reply(sockets, answer.unwrap_or_else(|_| query.failure(SERVFAIL)));
            });
        }
    }
}
