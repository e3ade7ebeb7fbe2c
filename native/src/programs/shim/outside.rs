// Does for a daemon without root what is impossible inside its namespaces: opens sockets of the host, and starts pasta, which carries the
// traffic to the outside. bin/gvproxy and bin/rootless start it as
//
//   weft-shim outside FOLDER PID [LASTING]
//
// It listens at FOLDER/outside, and answers one request a connection by one line:
//
//   tcp ADDRESS PORT             "ok" with a listening socket, or "errno NUMBER"
//   udp ADDRESS PORT             "ok" with a bound socket, which is for IPv6 in any case: ::ffff:127.0.0.1 stands for 127.0.0.1
//   connect tcp|udp ADDRESS PORT "ok" with a socket that connects by TCP, or can connect by UDP. ADDRESS may have a zone: fe80::1%eth0
//   pasta ARGUMENT...            "ok" when pasta runs, or "failed" with its reason. PID's namespaces are added to the arguments
//
// However the process PID ends, weft-shim then removes the folder, and ends too. pasta ends with it, unless its files are in a folder
// LASTING: then it serves the next daemon of the same namespaces.

use std::ffi::CString;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::mem::{size_of, zeroed};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

const BACKLOG: libc::c_int = 511;
/// How long to wait for a request. The sender writes it immediately.
const PATIENCE: Duration = Duration::from_secs(2);
/// asm-generic/socket.h, which libc lacks for some targets.
const SO_BINDTOIFINDEX: libc::c_int = 62;

/// Returns when the process has ended; None if it or the folder doesn't exist.
pub fn run(words: &[String]) -> Option<()> {
    let (folder, pid, lasting) = match words {
        [folder, pid] => (Path::new(folder), pid, None),
        [folder, pid, lasting] => (Path::new(folder), pid, Some(Path::new(lasting))),
        _ => return None,
    };
    let pasta = Pasta { folder: lasting.unwrap_or(folder), pid };
    let process = open_process(pid.parse().ok()?)?;
    let listener = UnixListener::bind(folder.join("outside")).ok()?;
    // The caller waits for the end of this stream.
    let nowhere = fs::File::open("/dev/null").ok()?;
    // SAFETY: no pointers; nothing in this process writes to it.
    unsafe { libc::dup2(nowhere.as_raw_fd(), libc::STDOUT_FILENO) };
    survive_signals();
    loop {
        let mut both =
            [PollFd::new(process.as_fd(), PollFlags::POLLIN), PollFd::new(listener.as_fd(), PollFlags::POLLIN)];
        match poll(&mut both, PollTimeout::NONE) {
            Err(Errno::EINTR) => continue,
            Err(_) => break,
            Ok(_) => {}
        }
        if both[0].any().unwrap_or(true) {
            break;
        }
        if let Ok((client, _)) = listener.accept() {
            // A client that has disconnected needs no answer.
            let _ = answer(client, &pasta);
        }
    }
    if lasting.is_none() {
        pasta.end();
    }
    let _ = fs::remove_dir_all(folder);
    Some(())
}

/// Whoever stops the daemon may signal all its processes, but this one must still clean up. Unlike an ignored signal, a handler isn't
/// inherited by pasta.
fn survive_signals() {
    extern "C" fn go_on(_: libc::c_int) {}
    for signal in [libc::SIGTERM, libc::SIGINT, libc::SIGHUP] {
        // SAFETY: the handler does nothing.
        unsafe { libc::signal(signal, go_on as extern "C" fn(libc::c_int) as libc::sighandler_t) };
    }
}

fn open_process(pid: libc::pid_t) -> Option<OwnedFd> {
    // SAFETY: no pointers.
    let raw = unsafe { libc::syscall(libc::SYS_pidfd_open, pid, 0) };
    // SAFETY: it was just opened, and nothing else has it.
    (raw >= 0).then(|| unsafe { OwnedFd::from_raw_fd(raw as libc::c_int) })
}

fn answer(mut client: UnixStream, pasta: &Pasta) -> std::io::Result<()> {
    client.set_read_timeout(Some(PATIENCE))?;
    let mut line = String::new();
    BufReader::new(&client).read_line(&mut line)?;
    let words: Vec<&str> = line.split_whitespace().collect();
    match words[..] {
        ["pasta", ref arguments @ ..] => match pasta.start(arguments) {
            Ok(()) => client.write_all(b"ok\n"),
            Err(reason) => writeln!(client, "failed {reason}"),
        },
        ["connect", protocol, address, port] => match connect(protocol, address, port) {
            Ok(socket) => hand_over(&client, &socket),
            Err(errno) => refuse(&mut client, errno),
        },
        [protocol, address, port] => match open_socket(protocol, address, port) {
            Ok(socket) => hand_over(&client, &socket),
            Err(errno) => refuse(&mut client, errno),
        },
        _ => refuse(&mut client, Errno::EINVAL),
    }
}

/// Writes the whole line at once, because the reader only reads once.
fn refuse(client: &mut UnixStream, errno: Errno) -> std::io::Result<()> {
    client.write_all(format!("errno {}\n", errno as i32).as_bytes())
}

fn open_socket(protocol: &str, address: &str, port: &str) -> Result<OwnedFd, Errno> {
    let ip: IpAddr = address.parse().map_err(|_| Errno::EINVAL)?;
    let port: u16 = port.parse().map_err(|_| Errno::EINVAL)?;
    let (kind, ip, only_ipv6) = match (protocol, ip) {
        ("tcp", ip) => (libc::SOCK_STREAM, ip, ip.is_ipv6()),
        ("udp", IpAddr::V4(ip)) => (libc::SOCK_DGRAM, IpAddr::V6(ip.to_ipv6_mapped()), false),
        ("udp", ip) => (libc::SOCK_DGRAM, ip, true),
        _ => return Err(Errno::EPROTONOSUPPORT),
    };
    let socket = new_socket(ip, kind)?;
    if kind == libc::SOCK_STREAM {
        // Remnants of earlier connections must not block the port.
        set(&socket, libc::SOL_SOCKET, libc::SO_REUSEADDR, 1)?;
    }
    if ip.is_ipv6() {
        set(&socket, libc::IPPROTO_IPV6, libc::IPV6_V6ONLY, only_ipv6.into())?;
    }
    bind(&socket, SocketAddr::new(ip, port))?;
    if kind == libc::SOCK_STREAM {
        // SAFETY: no pointers.
        Errno::result(unsafe { libc::listen(socket.as_raw_fd(), BACKLOG) })?;
    }
    Ok(socket)
}

fn new_socket(ip: IpAddr, kind: libc::c_int) -> Result<OwnedFd, Errno> {
    let family = if ip.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    // SAFETY: no pointers.
    let raw = Errno::result(unsafe { libc::socket(family, kind | libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK, 0) })?;
    // SAFETY: it was just opened, and nothing else has it.
    Ok(unsafe { OwnedFd::from_raw_fd(raw) })
}

/// Doesn't wait for TCP's connection. Node connects UDP sockets itself, and rejects ones that are already connected.
fn connect(protocol: &str, address: &str, port: &str) -> Result<OwnedFd, Errno> {
    let port: u16 = port.parse().map_err(|_| Errno::EINVAL)?;
    let (ip, zone) = address.split_once('%').map_or((address, None), |(ip, zone)| (ip, Some(zone)));
    let ip: IpAddr = ip.parse().map_err(|_| Errno::EINVAL)?;
    let socket = match protocol {
        "tcp" => new_socket(ip, libc::SOCK_STREAM)?,
        "udp" => new_socket(ip, libc::SOCK_DGRAM)?,
        _ => return Err(Errno::EPROTONOSUPPORT),
    };
    if let Some(zone) = zone {
        // This way, nobody else needs to know the interface.
        set(&socket, libc::SOL_SOCKET, SO_BINDTOIFINDEX, zone_index(zone)?)?;
    }
    if protocol == "udp" {
        return Ok(socket);
    }
    match with_name(SocketAddr::new(ip, port), |name, length| {
        // SAFETY: `name` has `length` bytes.
        Errno::result(unsafe { libc::connect(socket.as_raw_fd(), name, length) }).map(drop)
    }) {
        Ok(()) | Err(Errno::EINPROGRESS) => Ok(socket),
        Err(errno) => Err(errno),
    }
}

/// resolv.conf may contain the interface's name or number.
fn zone_index(zone: &str) -> Result<libc::c_int, Errno> {
    if let Ok(index) = zone.parse() {
        return Ok(index);
    }
    let name = CString::new(zone).map_err(|_| Errno::EINVAL)?;
    // SAFETY: the string ends with a zero.
    match unsafe { libc::if_nametoindex(name.as_ptr()) } {
        0 => Err(Errno::ENODEV),
        index => Ok(index as libc::c_int),
    }
}

fn set(socket: &OwnedFd, level: libc::c_int, name: libc::c_int, value: libc::c_int) -> Result<(), Errno> {
    let length = size_of::<libc::c_int>() as libc::socklen_t;
    // SAFETY: the kernel reads `length` bytes of `value`.
    let result = unsafe { libc::setsockopt(socket.as_raw_fd(), level, name, (&raw const value).cast(), length) };
    Errno::result(result).map(drop)
}

fn bind(socket: &OwnedFd, address: SocketAddr) -> Result<(), Errno> {
    with_name(address, |name, length| {
        // SAFETY: `name` has `length` bytes.
        Errno::result(unsafe { libc::bind(socket.as_raw_fd(), name, length) }).map(drop)
    })
}

/// Calls `use_name` with the address in the kernel's format, and its length.
fn with_name<T>(address: SocketAddr, use_name: impl FnOnce(*const libc::sockaddr, libc::socklen_t) -> T) -> T {
    // SAFETY: integers; all zero is valid.
    let (mut v4, mut v6) = unsafe { (zeroed::<libc::sockaddr_in>(), zeroed::<libc::sockaddr_in6>()) };
    match address {
        SocketAddr::V4(address) => {
            v4.sin_family = libc::AF_INET as libc::sa_family_t;
            v4.sin_port = address.port().to_be();
            v4.sin_addr.s_addr = u32::from_ne_bytes(address.ip().octets());
            use_name((&raw const v4).cast(), size_of::<libc::sockaddr_in>() as libc::socklen_t)
        }
        SocketAddr::V6(address) => {
            v6.sin6_family = libc::AF_INET6 as libc::sa_family_t;
            v6.sin6_port = address.port().to_be();
            v6.sin6_addr.s6_addr = address.ip().octets();
            use_name((&raw const v6).cast(), size_of::<libc::sockaddr_in6>() as libc::socklen_t)
        }
    }
}

fn hand_over(client: &UnixStream, socket: &OwnedFd) -> std::io::Result<()> {
    crate::passing::send(client.as_raw_fd(), b"ok\n", &[socket.as_raw_fd()])
}

struct Pasta<'a> {
    /// Contains its log and the file with its pid.
    folder: &'a Path,
    /// The process whose namespaces it serves.
    pid: &'a str,
}

impl Pasta<'_> {
    /// Returns when pasta has created its interface. pasta keeps running in the background. If it is already running, it stays, unless it
    /// was started without a network and the host now has one.
    fn start(&self, arguments: &[&str]) -> Result<(), String> {
        if let Some(pid) = self.running() {
            if !(is_offline(pid) && has_default_route()) {
                return Ok(());
            }
            self.end();
            // It ends immediately. If it doesn't, the next order finds it again.
            for _ in 0..100 {
                if self.running().is_none() {
                    break;
                }
                std::thread::sleep(std::time::Duration::from_millis(10));
            }
        }
        let (log, pid_file) = (self.folder.join("pasta.log"), self.folder.join("pasta.pid"));
        let _ = fs::remove_file(&log);
        let mut command = Command::new("pasta");
        // SAFETY: no pointers.
        if unsafe { libc::geteuid() } == 0 {
            // Otherwise it would switch to another user, who can't enter the namespaces.
            command.args(["--runas", "0"]);
        }
        command.args(arguments).arg("--pid").arg(pid_file).arg("--log-file").arg(&log).arg(self.pid);
        let status = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).status();
        match status {
            Ok(status) if status.success() => Ok(()),
            Ok(_) => {
                let text = fs::read_to_string(&log).unwrap_or_default();
                Err(text.trim_end().lines().last().unwrap_or("it gives no reason").to_owned())
            }
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Err("it isn't installed".to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }

    fn running(&self) -> Option<libc::pid_t> {
        let text = fs::read_to_string(self.folder.join("pasta.pid")).ok()?;
        text.trim().parse().ok().filter(|pid| *pid > 1 && is_pasta(*pid))
    }

    /// pasta doesn't notice when the process whose namespaces it serves ends.
    fn end(&self) {
        if let Some(pid) = self.running() {
            // SAFETY: no pointers.
            unsafe { libc::kill(pid, libc::SIGTERM) };
        }
    }
}

/// Reports whether a running pasta copies the loopback interface because there was no other (src/daemon/rootless.ts).
fn is_offline(pid: libc::pid_t) -> bool {
    fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| line.windows(15).any(|part| part == b"--interface\0lo\0"))
}

/// Reports whether the host has a default route. pasta copies the interface of that route.
fn has_default_route() -> bool {
    let ipv4 = fs::read_to_string("/proc/net/route").unwrap_or_default();
    let ipv6 = fs::read_to_string("/proc/net/ipv6_route").unwrap_or_default();
    let leads_out =
        |line: &str| line.starts_with(&"0".repeat(32)) && line[32..].starts_with(" 00 ") && !line.ends_with(" lo");
    ipv4.lines().any(|line| line.split_whitespace().nth(1) == Some("00000000")) || ipv6.lines().any(leads_out)
}

/// Its pid may belong to another process by now. On some processors, pasta calls itself passt.avx2.
fn is_pasta(pid: libc::pid_t) -> bool {
    fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name.starts_with("pas"))
}
