// weft-docker is the program of Docker's managed plugin: Docker's swarm takes no network driver that only has a socket on the host.
//
//   dockerd ── the plugin's socket ──> weft-docker ── the daemon's socket ──> src/docker
//
// Docker keeps a copy of the plugin, which stays when Weft is upgraded. So it passes requests on as they are, and knows only what must be answered
// while no daemon is there: Docker forgets a driver that doesn't say at Docker's start what it can do.
//
// A request is repeated until a daemon answers. Docker would repeat it too, but without its contents.

// Both programs talk to the daemon in the same way.
#[path = "../cni/daemon.rs"]
mod daemon;

use std::env;
use std::fs;
use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use daemon::{Answer, Failure};
use serde_json::json;

/// Docker gives up after 30 s.
const PATIENCE: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_millis(50);
/// Docker's requests have a few hundred bytes, and more for each published port.
const BODY_MAX: usize = 1 << 20;

struct Request {
    /// "/NetworkDriver.Join"
    path: String,
    body: String,
}

extern "C" fn end(_signal: libc::c_int) {
    // SAFETY: _exit may be called by signal handlers.
    unsafe { libc::_exit(0) }
}

fn main() -> ExitCode {
    // The kernel only delivers signals to a container's first process if it handles them. Without a handler, Docker would wait ten seconds
    // each time it stops the container.
    // SAFETY: the handler calls nothing but _exit.
    unsafe { libc::signal(libc::SIGTERM, end as *const () as libc::sighandler_t) };
    let words: Vec<String> = env::args().skip(1).collect();
    let [own, daemon] = words.as_slice() else {
        eprintln!(
            "Docker starts this program with the paths of two sockets, its own and that of Weft's daemon: see /usr/share/doc/weft/docs/docker.md"
        );
        return ExitCode::from(2);
    };
    let error = match serve(Path::new(own), Path::new(daemon)) {
        Ok(never) => match never {},
        Err(error) => error,
    };
    eprintln!("cannot serve Docker at {own}: {error}");
    ExitCode::FAILURE
}

fn serve(own: &Path, daemon: &Path) -> io::Result<std::convert::Infallible> {
    // Docker keeps the folder, including the socket from the last start.
    match fs::remove_file(own) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = UnixListener::bind(own)?;
    let daemon: Arc<Path> = daemon.into();
    loop {
        let (stream, _) = listener.accept()?;
        let daemon = Arc::clone(&daemon);
        // A problem with one connection doesn't affect others, and Docker opens a new one.
        thread::Builder::new().spawn(move || converse(&stream, &daemon).unwrap_or_default())?;
    }
}

/// Docker sends requests in sequence on one connection.
fn converse(stream: &UnixStream, daemon: &Path) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let mut writer = stream;
    while let Some(request) = read(&mut reader)? {
        let Answer { status, body } = answer(&request, daemon);
        let head =
            format!("HTTP/1.1 {status} -\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n", body.len());
        writer.write_all((head + &body).as_bytes())?;
    }
    Ok(())
}

/// Returns None at the end of the connection.
fn read(reader: &mut impl BufRead) -> io::Result<Option<Request>> {
    let mut line = String::new();
    if reader.read_line(&mut line)? == 0 {
        return Ok(None);
    }
    let path = line.split(' ').nth(1).unwrap_or_default().to_owned();
    let mut length = 0;
    loop {
        line.clear();
        reader.read_line(&mut line)?;
        let Some((name, value)) = line.split_once(':') else { break };
        if name.eq_ignore_ascii_case("content-length") {
            length = value.trim().parse().unwrap_or(usize::MAX);
        }
    }
    if length > BODY_MAX {
        return Err(ErrorKind::InvalidData.into());
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body)?;
    Ok(Some(Request { path, body: String::from_utf8_lossy(&body).into_owned() }))
}

fn answer(request: &Request, daemon: &Path) -> Answer {
    if let Some(body) = known(&request.path) {
        return Answer { status: 200, body: body.to_owned() };
    }
    let end = Instant::now() + PATIENCE;
    loop {
        let reason = match daemon::ask(daemon, &request.path, &request.body) {
            Ok(answer) => return answer,
            Err(Failure::Away(reason) | Failure::Broken(reason)) => reason,
        };
        if Instant::now() < end {
            thread::sleep(PAUSE);
            continue;
        }
        let message = format!("Weft's daemon doesn't answer: {reason}: `systemctl status weft` on this node shows why");
        let field = if request.path.starts_with("/IpamDriver.") { "Error" } else { "Err" };
        return Answer { status: 200, body: json!({ field: message }).to_string() };
    }
}

/// Answers that never change.
fn known(path: &str) -> Option<&'static str> {
    Some(match path {
        // Addresses belong to nodes ("local"): each node gets them from Weft for its own tasks, and the swarm's manager doesn't assign any.
        // So services have no virtual addresses, which Docker only serves on its own overlays. Names refer to all nodes ("global").
        "/NetworkDriver.GetCapabilities" => r#"{"Scope":"local","ConnectivityScope":"global","GwAllocChecker":true}"#,
        "/IpamDriver.GetCapabilities" => r#"{"RequiresMACAddress":false,"RequiresRequestReplay":false}"#,
        "/IpamDriver.GetDefaultAddressSpaces" => {
            r#"{"LocalDefaultAddressSpace":"weft","GlobalDefaultAddressSpace":"weft-global"}"#
        }
        // Reports other nodes of the swarm. Weft already knows its cluster's hosts.
        "/NetworkDriver.DiscoverNew" | "/NetworkDriver.DiscoverDelete" => "{}",
        "/NetworkDriver.EndpointOperInfo" => r#"{"Value":{}}"#,
        _ => return None,
    })
}
