// The helper parses what containers send, so it gives up its privileges. A small second process keeps them, and does four things for it.
// None of them gives the helper more than it has: UDP and TCP sockets in the namespaces where it already has some.

use std::ffi::{CString, OsStr};
use std::fs::{self, File};
use std::io;
use std::net::{IpAddr, SocketAddr, SocketAddrV6};
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use nix::sched::{CloneFlags, setns};

use crate::passing::{pair, receive, send};
use crate::privileges::give_up_capabilities;

const OPEN_UDP: u8 = 1;
const OPEN_TCP: u8 = 2;
const IS_AT: u8 = 3;
const IS_WANTED: u8 = 4;
const SET_PRIORITY: u8 = 5;

const DNS_PORT: u16 = 53;
/// linux/sockios.h
const SIOCGSKNS: libc::Ioctl = 0x894c;
/// Debian and systemd assign this id to no user. Programs that run as `nobody` could stop a helper of that user.
const USER: u32 = 65533;
const RAISED_NICE: libc::c_int = -10;
/// A daemon of a release without a helper has opened its own resolvers by then.
const OTHER_RELEASE: Duration = Duration::from_secs(3);

pub struct Keeper(Mutex<OwnedFd>);

impl Keeper {
    /// Forks the keeper, which closes `foreign`, and drops the privileges of this process. Call this before any thread starts.
    pub fn start(state_dir: &Path, foreign: &[RawFd]) -> io::Result<Self> {
        let (own, other) = pair()?;
        let mut duties = Duties::new(state_dir)?;
        set_nice(0, RAISED_NICE.min(duties.nice));
        // SAFETY: this process has one thread. The child owns the descriptors that it closes, and never returns.
        unsafe {
            match libc::fork() {
                -1 => return Err(io::Error::last_os_error()),
                0 => {
                    drop(own);
                    foreign.iter().for_each(|fd| _ = libc::close(*fd));
                    libc::prctl(libc::PR_SET_NAME, c"weft-dns-keeper".as_ptr());
                    duties.serve(&other);
                    libc::_exit(0);
                }
                _ => {}
            }
            // A user namespace may have no other user. The helper then only loses its capabilities.
            libc::setgroups(0, std::ptr::null());
            libc::setresgid(USER, USER, USER);
            libc::setresuid(USER, USER, USER);
        }
        give_up_capabilities()?;
        Ok(Self(Mutex::new(own)))
    }

    fn call(&self, kind: u8, argument: &[u8], socket: Option<BorrowedFd<'_>>) -> io::Result<(bool, Option<OwnedFd>)> {
        let channel = self.0.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        send(channel.as_raw_fd(), &[&[kind], argument].concat(), socket.map(|fd| fd.as_raw_fd()).as_slice())?;
        let mut reply = [0];
        match receive(channel.as_raw_fd(), &mut reply, 0)? {
            (0, _) => Err(io::ErrorKind::BrokenPipe.into()),
            (_, mut fds) => Ok((reply[0] != 0, fds.pop())),
        }
    }

    /// Opens a socket for a server, in the namespace of `beside` or in the host's.
    pub fn open(&self, beside: Option<BorrowedFd<'_>>, server: &str, over_tcp: bool) -> io::Result<OwnedFd> {
        let (_, socket) = self.call(if over_tcp { OPEN_TCP } else { OPEN_UDP }, server.as_bytes(), beside)?;
        socket.ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// Reports whether the path still leads to the socket's namespace.
    pub fn is_at(&self, socket: BorrowedFd<'_>, path: &[u8]) -> bool {
        self.call(IS_AT, path, Some(socket)).is_ok_and(|(yes, _)| yes)
    }

    /// Reports whether the helper should go on without its daemon.
    pub fn is_wanted(&self) -> bool {
        self.call(IS_WANTED, &[], None).is_ok_and(|(yes, _)| yes)
    }

    pub fn set_priority(&self, is_raised: bool) {
        let _ = self.call(SET_PRIORITY, &[u8::from(is_raised)], None);
    }

    /// The channel, which hangs up if the keeper is killed.
    pub fn duplicate(&self) -> io::Result<OwnedFd> {
        self.0.lock().unwrap_or_else(|poisoned| poisoned.into_inner()).try_clone()
    }
}

/// A server's address may have a zone, as a name or a number.
pub fn peer_of(server: &str) -> io::Result<SocketAddr> {
    let (address, zone) = server.split_once('%').unwrap_or((server, "0"));
    let name = CString::new(zone)?;
    // SAFETY: the name is terminated.
    let scope = zone.parse().unwrap_or_else(|_| unsafe { libc::if_nametoindex(name.as_ptr()) });
    Ok(match address.parse().map_err(io::Error::other)? {
        IpAddr::V6(ipv6) => SocketAddrV6::new(ipv6, DNS_PORT, 0, scope).into(),
        ipv4 => SocketAddr::new(ipv4, DNS_PORT),
    })
}

/// Without CAP_SYS_NICE, the priority stays as it is.
fn set_nice(pid: u32, nice: libc::c_int) {
    // SAFETY: no pointers.
    unsafe { libc::setpriority(libc::PRIO_PROCESS, pid, nice) };
}

fn owned(fd: RawFd) -> io::Result<OwnedFd> {
    // SAFETY: each caller passes what a system call has just returned, and nothing else uses it.
    if fd < 0 { Err(io::Error::last_os_error()) } else { Ok(unsafe { OwnedFd::from_raw_fd(fd) }) }
}

fn namespace_of(socket: &OwnedFd) -> io::Result<File> {
    // SAFETY: no pointers.
    owned(unsafe { libc::ioctl(socket.as_raw_fd(), SIOCGSKNS) }).map(File::from)
}

struct Duties {
    helper: u32,
    /// The priority that the daemon has.
    nice: libc::c_int,
    home: File,
    state_dir: PathBuf,
    /// The last owner of the state directory that knows about helpers, and since when another has it.
    daemon: String,
    other_since: Option<Instant>,
}

impl Duties {
    fn new(state_dir: &Path) -> io::Result<Self> {
        Ok(Self {
            helper: std::process::id(),
            // SAFETY: no pointers.
            nice: unsafe { libc::getpriority(libc::PRIO_PROCESS, 0) },
            home: File::open("/proc/self/ns/net")?,
            state_dir: state_dir.to_owned(),
            daemon: fs::read_to_string(state_dir.join("lock")).unwrap_or_default(),
            other_since: None,
        })
    }

    /// Returns when the helper has ended.
    fn serve(&mut self, channel: &OwnedFd) {
        let mut request = [0; 1 + libc::PATH_MAX as usize];
        while let Ok((length @ 1.., mut fds)) = receive(channel.as_raw_fd(), &mut request, 0) {
            let (argument, beside) = (&request[1..length], fds.pop());
            let mut socket = None;
            let yes = match request[0] {
                kind @ (OPEN_UDP | OPEN_TCP) => {
                    socket = self.open(beside, &String::from_utf8_lossy(argument), kind == OPEN_TCP).ok();
                    socket.is_some()
                }
                IS_AT => beside.is_some_and(|socket| is_at(&socket, Path::new(OsStr::from_bytes(argument)))),
                IS_WANTED => self.is_wanted(),
                SET_PRIORITY => {
                    let nice = if argument == [1] { RAISED_NICE.min(self.nice) } else { self.nice };
                    [self.helper, 0].into_iter().for_each(|pid| set_nice(pid, nice));
                    true
                }
                _ => false,
            };
            let _ = send(channel.as_raw_fd(), &[u8::from(yes)], socket.as_ref().map(AsRawFd::as_raw_fd).as_slice());
        }
    }

    fn open(&self, beside: Option<OwnedFd>, server: &str, over_tcp: bool) -> io::Result<OwnedFd> {
        let family = if server.contains(':') { libc::AF_INET6 } else { libc::AF_INET };
        let kind = if over_tcp { libc::SOCK_STREAM } else { libc::SOCK_DGRAM };
        // SAFETY: no pointers.
        let open = || owned(unsafe { libc::socket(family, kind | libc::SOCK_CLOEXEC, 0) });
        let Some(beside) = beside else { return open() };
        setns(namespace_of(&beside)?, CloneFlags::CLONE_NEWNET)?;
        let socket = open();
        // Staying there would keep the namespace alive, and open the host's sockets in it.
        if setns(&self.home, CloneFlags::CLONE_NEWNET).is_err() {
            std::process::exit(1);
        }
        socket
    }

    /// The files are described in src/dns/helper/processes.ts.
    fn is_wanted(&mut self) -> bool {
        let read = |name: &str| fs::read_to_string(self.state_dir.join(name)).unwrap_or_default();
        let owner = read("lock");
        if owner == self.daemon || owner == read("dns-helpers/successor") {
            (self.daemon, self.other_since) = (owner, None);
        } else if self.other_since.get_or_insert_with(Instant::now).elapsed() > OTHER_RELEASE {
            return false;
        }
        self.state_dir.join(format!("dns-helpers/{}", self.helper)).exists()
    }
}

fn is_at(socket: &OwnedFd, path: &Path) -> bool {
    let identity = |found: fs::Metadata| (found.dev(), found.ino());
    let own = namespace_of(socket).and_then(|namespace| namespace.metadata()).map(identity);
    own.is_ok_and(|own| fs::metadata(path).map(identity).is_ok_and(|there| there == own))
}
