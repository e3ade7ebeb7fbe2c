// Finds the processes of sandboxes. A process belongs to the sandbox that its environment names, else to that of its mark (mark.rs), else
// to that of its parent. The parent matters below sudo, which resets both.
//
// The daemon asks at each removal of a sandbox, and a host may have thousands of processes. So this is a few system calls for each, on a
// thread of its own.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::iter::successors;

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;

use super::mark::{Mark, VARIABLE};
use super::watch::start_in;
use crate::node::error::{SystemError, SystemResult};
use crate::node::promise::on_thread;

const SHIM: &str = "weft-shim";
/// linux/sched.h
const PF_KTHREAD: u64 = 0x0020_0000;

#[napi(object)]
pub struct FoundProcess {
    pub pid: u32,
    /// In clock ticks since boot.
    pub start: f64,
    /// The short id of its sandbox.
    pub sandbox: String,
    /// Whether it only waits for a program.
    pub is_shim: bool,
}

struct Process {
    parent: u32,
    start: u64,
    mark: Option<Mark>,
    is_shim: bool,
}

/// Returns the processes of all sandboxes. Omits zombies, and guards (view.rs), which end by themselves.
#[napi(catch_unwind)]
pub fn find_processes(env: &Env) -> napi::Result<Object<'_>> {
    on_thread(env, || Ok(of_sandboxes(&all_processes()?)))
}

fn of_sandboxes(all: &HashMap<u32, Process>) -> Vec<FoundProcess> {
    // A parent that is younger than its child only has the pid of the real one.
    let parent = |pid: &u32| {
        let child = all.get(pid)?;
        (all.get(&child.parent)?.start <= child.start).then_some(child.parent)
    };
    let line = |pid: u32| successors(Some(pid), parent).take(all.len());
    let mark = |pid: u32| line(pid).find_map(|one| all.get(&one)?.mark);
    let own = std::process::id();
    let own_mark = mark(own);
    all.iter()
        .filter_map(|(&pid, process)| {
            let sandbox = mark(pid)?;
            // Somebody may have started the daemon from a shell in a sandbox. It and its helpers stay.
            let is_own = Some(sandbox) == own_mark && line(pid).any(|one| one == own);
            let is_guard = process.is_shim && is_guard(pid);
            (!is_own && !is_guard).then(|| FoundProcess {
                pid,
                start: process.start as f64,
                sandbox: sandbox.short_id(),
                is_shim: process.is_shim,
            })
        })
        .collect()
}

/// Reads the folder as it goes, and so also sees the child of a process that forks and ends in the meantime.
fn all_processes() -> SystemResult<HashMap<u32, Process>> {
    let failed = |error: io::Error| SystemError::io("open", "/proc", &error);
    let mut all = HashMap::new();
    let mut buffer = Vec::new();
    for entry in fs::read_dir("/proc").map_err(failed)?.flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse::<u32>().ok()) else { continue };
        if let Some(process) = process(pid, &mut buffer).map_err(failed)? {
            all.insert(pid, process);
        }
    }
    Ok(all)
}

fn process(pid: u32, buffer: &mut Vec<u8>) -> io::Result<Option<Process>> {
    let Some(mut process) = from_stat(&String::from_utf8_lossy(read(pid, "stat", buffer)?)) else { return Ok(None) };
    process.mark = in_environment(read(pid, "environ", buffer)?);
    if process.mark.is_none() {
        process.mark = in_limits(&String::from_utf8_lossy(read(pid, "limits", buffer)?));
    }
    Ok(Some(process))
}

/// The result is empty if the process has ended, or this one isn't allowed to read the file.
fn read<'a>(pid: u32, name: &str, buffer: &'a mut Vec<u8>) -> io::Result<&'a [u8]> {
    buffer.clear();
    match File::open(format!("/proc/{pid}/{name}")).and_then(|mut file| file.read_to_end(buffer)) {
        Err(error) if matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE)) => Err(error),
        _ => Ok(buffer),
    }
}

/// None for zombies and the kernel's threads. In proc(5), field 4 is the parent, and field 9 has the flags.
fn from_stat(stat: &str) -> Option<Process> {
    let (name, rest) = stat.split_once('(')?.1.rsplit_once(')')?;
    let mut fields = rest.split_ascii_whitespace();
    let parent = fields.nth(1)?.parse().ok()?;
    let flags: u64 = fields.nth(4)?.parse().ok()?;
    let start = start_in(stat)?;
    (flags & PF_KTHREAD == 0).then_some(Process { parent, start, mark: None, is_shim: name == SHIM })
}

fn in_environment(environment: &[u8]) -> Option<Mark> {
    let mut variables = environment.split(|byte| *byte == 0);
    let id = variables.find_map(|one| one.strip_prefix(VARIABLE.as_bytes())?.strip_prefix(b"="))?;
    Mark::of_id(std::str::from_utf8(id).ok()?)
}

fn in_limits(limits: &str) -> Option<Mark> {
    let values = limits.lines().find_map(|line| line.strip_prefix("Max file locks"))?;
    Mark::of_limit(values.split_ascii_whitespace().next()?.parse().ok()?)
}

fn is_guard(pid: u32) -> bool {
    fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|words| words.split(|byte| *byte == 0).nth(1) == Some(b"guard"))
}
