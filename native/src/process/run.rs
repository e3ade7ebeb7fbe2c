// Runs programs inside a namespace. A thread enters the namespace and starts the program, so the program is inside from its first
// instruction. Then the thread waits for this child only, and not for Node's own.
//
// isolation.rs has what the program gets of its own besides the network, and terminal.rs its terminal.

use std::collections::HashMap;
use std::fs;
use std::io::{stderr, stdin, stdout};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::mpsc::channel;

use napi::Env;
use napi::bindgen_prelude::{Function, Object};
use napi::threadsafe_function::ThreadsafeFunctionCallMode;
use napi_derive::napi;
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl};

use super::isolation::{network, own_files, own_hostname};
use super::mark::{Mark, VARIABLE, set_limit};
use super::privileges::{Privileges, hide_sockets};
use super::terminal;
use super::view::{FilePair, View};
use crate::node::descriptor::hand_out;
use crate::node::error::{SystemError, SystemResult};
use crate::node::visit::alone_in_namespace;

#[napi(object)]
pub struct RunOptions {
    pub env: Option<HashMap<String, String>>,
    pub cwd: Option<String>,
    pub hostname: Option<String>,
    /// Used only with a hostname.
    pub domainname: Option<String>,
    pub files: Option<Vec<FileMount>>,
    /// The path of weft-shim, which guards `files` for as long as a process uses them.
    pub guard: Option<String>,
    /// Whether the program shares this process's standard input. If not, its input is empty.
    pub input: Option<bool>,
    /// The program's user and group. None: those of this process.
    pub uid: Option<u32>,
    pub gid: Option<u32>,
    /// For a program that must not bypass the limits of the sandbox's network. These sockets are hidden from it, along with everything in
    /// /run.
    pub hidden: Option<Vec<String>>,
    /// The slave of a pseudo-terminal for the program's three streams. It is duplicated.
    pub terminal: Option<i32>,
    /// A descriptor that the program gets as number 3. It is duplicated.
    pub channel: Option<i32>,
}

/// Shows the file `source` at `target`.
#[napi(object)]
pub struct FileMount {
    pub source: String,
    pub target: String,
}

#[napi(object, use_nullable = true)]
pub struct ChildExit {
    pub code: Option<i32>,
    pub signal: Option<i32>,
}

/// Runs a program in the namespace, with this process's output streams and, if requested, its input. Resolves when the program has ended.
#[napi(catch_unwind)]
pub fn run_in_namespace<'env>(
    env: &'env Env,
    namespace: String,
    argv: Vec<String>,
    options: RunOptions,
    on_spawn: Function<'_, u32, ()>,
) -> napi::Result<Object<'env>> {
    let spawned = on_spawn.build_threadsafe_function::<u32>().build()?;
    alone_in_namespace(env, Some(namespace.clone()), move |place| {
        // A removal deletes the namespace's file, and then kills what is marked. So it either finds this process, or has deleted the file.
        let marked = Marked::for_program(&options);
        if marked.is_some() && !Path::new(&namespace).exists() {
            return Err(SystemError::new("open", namespace, Errno::ENOENT));
        }
        let (program, arguments) = argv
            .split_first()
            .ok_or_else(|| SystemError::new("execve", place.object("an empty command"), Errno::EINVAL))?;
        let mut command = Command::new(program);
        let input = if options.input == Some(true) { shared(stdin()) } else { Stdio::null() };
        command.args(arguments).stdin(input).stdout(shared(stdout())).stderr(shared(stderr()));
        if let Some(variables) = &options.env {
            command.env_clear().envs(variables);
        }
        if let Some(folder) = &options.cwd {
            // execve's error wouldn't tell whether the program or the folder is missing.
            if !Path::new(folder).is_dir() {
                return Err(SystemError::new("chdir", place.object(folder), Errno::ENOENT));
            }
            command.current_dir(folder);
        }
        if let Some(slave) = options.terminal {
            terminal::give(&mut command, copy_of(slave, &place.object("a terminal"))?)?;
        }
        if let Some(channel) = options.channel {
            give_channel(&mut command, copy_of(channel, &place.object("a channel"))?);
        }
        if let Some(hostname) = &options.hostname {
            own_hostname(hostname, options.domainname.as_deref().unwrap_or_default())?;
        }
        let confined = options.hidden.is_some();
        let files = options.files.as_deref().or(confined.then_some(&[]));
        let view = files.map(seen).transpose()?;
        if let Some(hidden) = &options.hidden {
            hide_sockets(hidden)?;
        }
        Privileges { user: options.uid.zip(options.gid), confined }.give(&mut command);
        let mut child = command.spawn().map_err(|error| SystemError::io("execve", place.object(program), &error))?;
        drop(marked);
        // It holds copies of the program's descriptors, whose other ends must see the program close them.
        drop(command);
        if let (Some(view), Some(guard)) = (view, &options.guard) {
            view.guard(Path::new(guard));
        }
        let (reported, report) = channel();
        spawned.call_with_return_value(child.id(), ThreadsafeFunctionCallMode::Blocking, move |answer, _| {
            let _ = reported.send(());
            answer
        });
        let status = child.wait().map_err(|error| SystemError::io("waitpid", place.object(program), &error))?;
        // This way, JavaScript gets the pid before the end of even a short program. This fails while the environment is shutting down.
        let _ = report.recv();
        Ok(ChildExit { code: status.code(), signal: status.signal() })
    })
}

fn seen(files: &[FileMount]) -> SystemResult<View> {
    let pairs: Vec<FilePair<'_>> = files.iter().map(|file| (file.source.as_str(), file.target.as_str())).collect();
    // /proc/self is the main thread's namespace.
    let callers = fs::read_link("/proc/self/ns/net").ok();
    own_files(&pairs, network() != callers)
}

/// Duplicates one of this process's standard streams for the child. Plain inheritance doesn't work: when Node starts, it marks its streams
/// as close-on-exec. It also makes pipes and sockets non-blocking, which affects the child as well. The child would then fail with EAGAIN
/// when its reader is slow. Node restores the old state when it ends.
fn shared(stream: impl AsFd) -> Stdio {
    let fd = stream.as_fd();
    if let Ok(flags) = fcntl(fd, FcntlArg::F_GETFL) {
        let blocking = OFlag::from_bits_retain(flags) - OFlag::O_NONBLOCK;
        let _ = fcntl(fd, FcntlArg::F_SETFL(blocking));
    }
    fd.try_clone_to_owned().map_or_else(|_| Stdio::null(), Stdio::from)
}

fn copy_of(raw: i32, object: &str) -> SystemResult<OwnedFd> {
    if raw < 0 {
        return Err(SystemError::new("dup", object, Errno::EBADF));
    }
    // SAFETY: only borrowed for this call; if the descriptor isn't open, copying fails.
    let borrowed = unsafe { BorrowedFd::borrow_raw(raw) };
    borrowed.try_clone_to_owned().map_err(|error| SystemError::io("dup", object, &error))
}

/// Gives this process a sandbox's mark while it starts the program. Setting it in `pre_exec` would replace posix_spawn with execvp, which
/// hands files of an unknown format to a shell.
struct Marked {
    limit_before: u64,
}

impl Marked {
    fn for_program(options: &RunOptions) -> Option<Self> {
        let mark = Mark::of_id(options.env.as_ref()?.get(VARIABLE)?)?;
        Some(Self { limit_before: mark.take()? })
    }
}

impl Drop for Marked {
    fn drop(&mut self) {
        set_limit(self.limit_before);
    }
}

const CHANNEL_FD: i32 = 3;

/// `channel` can't have that number itself, because Node has opened others before.
fn give_channel(command: &mut Command, channel: OwnedFd) {
    // SAFETY: dup2 is async-signal-safe, and the closure owns the descriptor.
    unsafe { command.pre_exec(move || Ok(Errno::result(libc::dup2(channel.as_raw_fd(), CHANNEL_FD)).map(drop)?)) };
}

/// Returns two connected stream sockets. Both are close-on-exec.
#[napi(catch_unwind)]
pub fn open_channel(env: &Env) -> napi::Result<Vec<i32>> {
    let (near, far) =
        UnixStream::pair().map_err(|error| SystemError::io("socketpair", "a channel", &error).into_js(env))?;
    Ok(vec![hand_out(near.into()), hand_out(far.into())])
}

#[napi(object)]
pub struct TerminalPair {
    pub master: i32,
    pub slave: i32,
}

#[napi(catch_unwind)]
pub fn open_terminal(env: &Env) -> napi::Result<TerminalPair> {
    let pair = terminal::open().map_err(|error| error.into_js(env))?;
    Ok(TerminalPair { master: hand_out(pair.master), slave: hand_out(pair.slave) })
}

#[napi(object)]
pub struct TerminalSize {
    pub rows: u32,
    pub columns: u32,
}

/// The terminal's size. None if the descriptor isn't a terminal.
#[napi(catch_unwind)]
pub fn terminal_size(fd: i32) -> Option<TerminalSize> {
    terminal::size(fd).map(|(rows, columns)| TerminalSize { rows: rows.into(), columns: columns.into() })
}

/// Reports whether a read of the terminal's master would return something now.
#[napi(catch_unwind)]
pub fn terminal_has_output(env: &Env, master: i32) -> napi::Result<bool> {
    terminal::has_output(master).map_err(|error| error.into_js(env))
}

static BEFORE_RAW: Mutex<Option<libc::termios>> = Mutex::new(None);

/// With `raw`, all bytes pass through the terminal unchanged. Otherwise, restores the previous settings.
#[napi(catch_unwind)]
pub fn raw_terminal(env: &Env, fd: i32, raw: bool) -> napi::Result<()> {
    let mut before = BEFORE_RAW.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
    let change = match before.take() {
        Some(settings) if !raw => terminal::restore(fd, &settings),
        None if raw => terminal::make_raw(fd).map(|settings| *before = Some(settings)),
        same => {
            *before = same;
            Ok(())
        }
    };
    change.map_err(|error| error.into_js(env))
}

#[napi(catch_unwind)]
pub fn resize_terminal(env: &Env, fd: i32, rows: u32, columns: u32) -> napi::Result<()> {
    let fitted = |number: u32| u16::try_from(number).unwrap_or(u16::MAX);
    terminal::resize(fd, fitted(rows), fitted(columns)).map_err(|error| error.into_js(env))
}
