// weft-shim stays with a program of `weft run -d` or `weft exec -d` when the command line has returned.
//
//   weft-shim NAMESPACE HOSTNAME DOMAINNAME LOG LOG_BYTES EXIT_FILE INPUT USER HIDDEN [SOURCE:TARGET]... -- PROGRAM [ARGUMENT]...
//
// It enters the sandbox and starts the program as its child. It writes the program's output to a log of limited size and, when the program
// ends, its exit code to a file, where other processes can read it. This works without daemon and command line. There is one shim for each
// such program, so it is a small program of its own, which takes a megabyte, and not Node.
//
// An empty HOSTNAME keeps the host's. An empty LOG drops the output, and an empty EXIT_FILE the exit code. INPUT is "null", "open" (a pipe that
// stays empty) or "terminal" (a pseudo-terminal for all three streams). USER is "UID:GID" or empty. HIDDEN is empty, or a socket to hide with
// all in /run, for a program that must not get around the limits of its sandbox. On descriptor 3 the shim writes one line and closes it:
// "pid NUMBER", "failed execve ERRNO", or "failed MESSAGE" if it did not get that far. A member of a service that sleeps is started again
// (sleep.rs).
//
//   weft-shim guard plain|covered [SOURCE:TARGET]...
//
// keeps the files of a program's mount namespace (guard.rs).
//
//   weft-shim outside FOLDER PID
//
// opens sockets of the host for a process in other namespaces (outside.rs).
//
//   weft-shim dns STATE_DIR OUTAGE_S
//
// answers the DNS queries of sandboxes, with the daemon or without it (dns/mod.rs).
//
//   weft-shim anchor PID_FILE CLAIM_FILE CLAIM
//
// keeps the firewall rules that no flush removes while the daemon is down (anchor.rs).

#[path = "../../fault.rs"]
mod fault;
#[path = "../../process/isolation.rs"]
mod isolation;
#[path = "../../process/mark.rs"]
#[allow(dead_code)]
mod mark;
#[path = "../../sockets/passing.rs"]
mod passing;
#[path = "../../process/privileges.rs"]
mod privileges;
#[path = "../../process/sysfs.rs"]
mod sysfs;
#[path = "../../process/terminal.rs"]
#[allow(dead_code)]
mod terminal;
#[path = "../../process/view.rs"]
mod view;

mod anchor;
mod dns;
mod guard;
mod log;
mod outside;
mod relay;
mod sleep;

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::{FromRawFd, OwnedFd};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::atomic::{AtomicI32, Ordering};

use fault::{SystemError, SystemResult};
use nix::sched::{CloneFlags, setns};

const REPORT_FD: i32 = 3;
const SIGNALLED: i32 = 128;
const FAILED: i32 = 125;
const FORWARDED: [libc::c_int; 6] =
    [libc::SIGINT, libc::SIGTERM, libc::SIGHUP, libc::SIGQUIT, libc::SIGUSR1, libc::SIGUSR2];

struct Order {
    namespace: String,
    hostname: String,
    domainname: String,
    log: String,
    log_bytes: u64,
    exit_file: String,
    input: String,
    privileges: privileges::Privileges,
    hidden: Vec<String>,
    files: Vec<(String, String)>,
    argv: Vec<String>,
}

/// The program's pid, for the signal handler. 0 if there is none.
static PROGRAM: AtomicI32 = AtomicI32::new(0);

thread_local! {
    static INPUT: Cell<Option<OwnedFd>> = const { Cell::new(None) };
}

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    if words.first().is_some_and(|word| word == "guard") {
        close_inherited(libc::STDERR_FILENO + 1);
        return guard::run(&words[1..]).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    if words.first().is_some_and(|word| word == "outside") {
        close_inherited(libc::STDERR_FILENO + 1);
        return outside::run(&words[1..]).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    if words.first().is_some_and(|word| word == "dns") {
        close_inherited(dns::SOCKETS_FD + 1);
        return dns::run(&words[1..]).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    if words.first().is_some_and(|word| word == "anchor") {
        close_inherited(anchor::SOCKET_FD + 1);
        return anchor::run(&words[1..]).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    let Some(order) = read_order(words) else {
        eprintln!("weft-shim: only `weft run -d` and `weft exec -d` start this program");
        return ExitCode::from(2);
    };
    close_inherited(REPORT_FD + 1);
    if let Some(mark) = std::env::var(mark::VARIABLE).ok().and_then(|id| mark::Mark::of_id(&id)) {
        mark.take();
    }
    if order.privileges.confined {
        forgo_oom_protection();
    }
    // SAFETY: the parent process opened it for this one; nothing else in this process has it.
    let mut report = unsafe { File::from_raw_fd(REPORT_FD) };
    // SAFETY: no pointers; if the program inherited it, its reader would wait for the program to end.
    unsafe { libc::fcntl(REPORT_FD, libc::F_SETFD, libc::FD_CLOEXEC) };
    let (child, output, log) = match start(&order) {
        Ok(started) => started,
        Err(message) => {
            let _ = writeln!(report, "failed {message}");
            return ExitCode::FAILURE;
        }
    };
    PROGRAM.store(child.id() as i32, Ordering::SeqCst);
    forward_signals();
    if !order.exit_file.is_empty() {
        sleep::listen();
    }
    let _ = writeln!(report, "pid {}", child.id());
    drop(report);
    supervise(&order, child, output, log);
    ExitCode::SUCCESS
}

/// Returns when the program has ended for good.
fn supervise(order: &Order, mut child: Child, mut output: OwnedFd, mut log: log::Log) {
    let woken = format!("{}.woken", order.exit_file);
    loop {
        relay::run(&output, &mut log, child.id());
        let ended = child.wait();
        let code = ended.map_or(FAILED, |status| status.code().unwrap_or(SIGNALLED + status.signal().unwrap_or(0)));
        PROGRAM.store(0, Ordering::SeqCst);
        if !order.exit_file.is_empty() {
            let _ = record(&order.exit_file, &code.to_string());
        }
        (child, output) = loop {
            if !sleep::is_woken() {
                return;
            }
            match spawn(order) {
                Ok(started) => break started,
                Err(message) => drop(record(&woken, &format!("failed {message}"))),
            }
        };
        PROGRAM.store(child.id() as i32, Ordering::SeqCst);
        let _ = fs::remove_file(&order.exit_file);
        let _ = record(&woken, &format!("pid {}", child.id()));
    }
}

/// Closes other descriptors inherited from the caller, such as a flock(1) lock, or a pipe whose other end waits for it to close. Otherwise
/// they stay open as long as the program runs, which is what happens on kernels before 5.9.
fn close_inherited(first: i32) {
    // SAFETY: no pointers. This process has opened nothing yet, so nothing in it uses any of these.
    unsafe { libc::syscall(libc::SYS_close_range, first as libc::c_uint, libc::c_uint::MAX, 0) };
}

/// The daemon's service is protected from the OOM killer, but the Caddy that it starts must not be.
fn forgo_oom_protection() {
    const SCORE: &str = "/proc/self/oom_score_adj";
    if fs::read_to_string(SCORE).is_ok_and(|score| score.starts_with('-')) {
        let _ = fs::write(SCORE, "0");
    }
}

fn read_order(words: Vec<String>) -> Option<Order> {
    let mut words = words.into_iter();
    let mut next = || words.next();
    let (namespace, hostname, domainname, log) = (next()?, next()?, next()?, next()?);
    let (log_bytes, exit_file, input) = (next()?.parse().ok()?, next()?, next()?);
    let (user, hidden) = (next()?, next()?);
    let user = match user.split_once(':') {
        Some((uid, gid)) => Some((uid.parse().ok()?, gid.parse().ok()?)),
        None => None,
    };
    let privileges = privileges::Privileges { user, confined: !hidden.is_empty() };
    let hidden = if hidden.is_empty() { Vec::new() } else { vec![hidden] };
    let mut files = Vec::new();
    loop {
        let word = next()?;
        if word == "--" {
            break;
        }
        let (source, target) = word.rsplit_once(':')?;
        files.push((source.to_owned(), target.to_owned()));
    }
    let argv: Vec<String> = words.collect();
    (!argv.is_empty()).then_some(Order {
        namespace,
        hostname,
        domainname,
        log,
        log_bytes,
        exit_file,
        input,
        privileges,
        hidden,
        files,
        argv,
    })
}

fn refused(error: SystemError) -> String {
    format!("cannot enter the sandbox: {error}")
}

fn start(order: &Order) -> Result<(Child, OwnedFd, log::Log), String> {
    let file =
        log::Log::open(&order.log, order.log_bytes).map_err(|error| format!("cannot write {}: {error}", order.log))?;
    let view = enter(order).map_err(refused)?;
    let (child, output) = spawn(order)?;
    if let (Some(view), Ok(shim)) = (view, std::env::current_exe()) {
        view.guard(&shim);
    }
    Ok((child, output, file))
}

/// Starts the program in the namespaces that the shim has entered.
fn spawn(order: &Order) -> Result<(Child, OwnedFd), String> {
    let mut command = Command::new(&order.argv[0]);
    command.args(&order.argv[1..]);
    let output = streams(&mut command, &order.input).map_err(refused)?;
    order.privileges.give(&mut command);
    let child = command
        .spawn()
        .map_err(|error| format!("execve {}", fault::errno_name(SystemError::io("execve", "", &error).errno)))?;
    Ok((child, output))
}

fn enter(order: &Order) -> SystemResult<Option<view::View>> {
    let path = &order.namespace;
    let callers = isolation::network();
    let file = File::open(path).map_err(|error| SystemError::io("open", path, &error))?;
    setns(file, CloneFlags::CLONE_NEWNET).map_err(|errno| SystemError::new("setns", path, errno))?;
    if !order.hostname.is_empty() {
        isolation::own_hostname(&order.hostname, &order.domainname)?;
    }
    if order.files.is_empty() && !order.privileges.confined {
        return Ok(None);
    }
    let pairs: Vec<_> = order.files.iter().map(|(source, target)| (source.as_str(), target.as_str())).collect();
    let view = isolation::own_files(&pairs, isolation::network() != callers)?;
    if order.privileges.confined {
        privileges::hide_sockets(&order.hidden)?;
    }
    Ok(Some(view))
}

/// Sets the program's streams. Returns the descriptor for reading its output.
fn streams(command: &mut Command, input: &str) -> SystemResult<OwnedFd> {
    if input == "terminal" {
        let pair = terminal::open()?;
        terminal::give(command, pair.slave)?;
        return Ok(pair.master);
    }
    // Both use the same pipe, which keeps them in order in the log.
    let (reader, writer) = pipe()?;
    let copy = writer.try_clone().map_err(|error| SystemError::io("dup", "a pipe", &error))?;
    command.stdout(Stdio::from(writer)).stderr(Stdio::from(copy));
    if input == "open" {
        let (empty, writer) = pipe()?;
        command.stdin(Stdio::from(empty));
        // The pipe stays open until this process ends, or starts the program again.
        INPUT.set(Some(writer));
    } else {
        command.stdin(Stdio::null());
    }
    Ok(reader)
}

fn pipe() -> SystemResult<(OwnedFd, OwnedFd)> {
    let mut ends = [-1; 2];
    // SAFETY: the kernel writes two integers into the array.
    fault::check(unsafe { libc::pipe2(ends.as_mut_ptr(), libc::O_CLOEXEC) }, "pipe2", "")?;
    // SAFETY: both were opened just now and nothing else has them.
    Ok(unsafe { (OwnedFd::from_raw_fd(ends[0]), OwnedFd::from_raw_fd(ends[1])) })
}

fn forward_signals() {
    extern "C" fn forward(signal: libc::c_int) {
        sleep::heard(signal);
        let program = PROGRAM.load(Ordering::SeqCst);
        if program > 0 {
            // SAFETY: kill(2) may be called in a handler, and takes no pointers.
            unsafe { libc::kill(program, signal) };
        }
    }
    for signal in FORWARDED {
        // SAFETY: the handler uses atomics and makes one system call.
        unsafe { libc::signal(signal, forward as extern "C" fn(libc::c_int) as libc::sighandler_t) };
    }
}

/// Writes the complete file or nothing.
fn record(path: &str, line: &str) -> io::Result<()> {
    let fresh = format!("{path}.new");
    fs::write(&fresh, format!("{line}\n"))?;
    fs::rename(&fresh, path)
}
