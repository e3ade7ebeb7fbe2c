// Runs nft's language by its own library, libnftables, without the program `nft`.
//
// One context lives as long as the process. A process for each change would cost twenty times as much as the change: the daemon has to
// fork, and when the process ends, the kernel makes it wait until the memory of replaced rules is free (nfnetlink flushes when its socket
// is released, some 12 ms).
//
// The library is opened at run time, so hosts without rules need no nftables. It ends the whole process in two cases. If it can't open a
// netlink socket: so this is tried before. If memory runs out: that ends Node too. It also waits for its socket by select(2), and the C
// library ends a process that does so with a descriptor above FD_SETSIZE. So the daemon creates the context while few descriptors are open,
// and later it is refused if there are too many.

use std::ffi::{CStr, CString};
use std::fs::File;
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Mutex;

use napi::Env;
use napi::bindgen_prelude::Object;
use napi_derive::napi;
use nix::errno::Errno;

use crate::netlink::{require_netfilter, rule_watch};
use crate::node::error::{SystemError, SystemResult};
use crate::node::promise::on_thread;

const LIBRARY: &CStr = c"libnftables.so.1";
/// nftables/libnftables.h, NFT_CTX_OUTPUT_STATELESS: listings without counters, and without elements added by packets. Ports are numbers,
/// because NFT_CTX_OUTPUT_SERVICE (1 << 1) isn't set.
const OUTPUT_STATELESS: libc::c_uint = 1 << 2;

type Handle = *mut libc::c_void;
type Text = *const libc::c_char;

#[napi(object)]
pub struct NftablesOutcome {
    /// 0 on success.
    pub code: i32,
    pub output: String,
    pub error: String,
    /// The number of the namespace's rule set before the commands. Each transaction that changes rules adds 1.
    pub generation: Option<u32>,
}

struct Library {
    context: Handle,
    run: unsafe extern "C" fn(Handle, Text) -> libc::c_int,
    set_dry_run: unsafe extern "C" fn(Handle, bool),
    output: unsafe extern "C" fn(Handle) -> Text,
    error: unsafe extern "C" fn(Handle) -> Text,
}

// SAFETY: the context is used by whichever thread holds the lock, and by one at a time; the library has no thread-specific state.
unsafe impl Send for Library {}

static OPENED: Mutex<Option<Library>> = Mutex::new(None);

/// Runs commands in the daemon's own namespace. If `code` isn't 0, none of them took effect. With `dry_run`, the kernel only reports
/// whether it would accept them.
#[napi(catch_unwind)]
pub fn run_nftables(env: &Env, commands: String, dry_run: Option<bool>) -> napi::Result<Object<'_>> {
    on_thread(env, move || {
        let commands = CString::new(commands).map_err(|_| SystemError::new("nftables", "commands", Errno::EINVAL))?;
        rename_thread();
        let mut opened = OPENED.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        if opened.is_none() {
            *opened = Some(open()?);
        }
        opened
            .as_ref()
            .map(|library| run(library, &commands, dry_run == Some(true)))
            .ok_or_else(|| missing("nft_ctx_new"))
    })
}

/// The kernel reports the thread's name with each change, which lets the daemon recognise its own changes.
pub(super) fn rename_thread() {
    let name = CString::new(rule_watch::OUR_THREAD).unwrap_or_default();
    // SAFETY: PR_SET_NAME reads a terminated text; it names the calling thread, which only serves this call.
    unsafe { libc::prctl(libc::PR_SET_NAME, name.as_ptr()) };
}

fn run(library: &Library, commands: &CStr, dry_run: bool) -> NftablesOutcome {
    let generation = rule_watch::generation().ok();
    // SAFETY: the context is live and only used here; the answers are strings that stay valid until the next call.
    unsafe {
        (library.set_dry_run)(library.context, dry_run);
        let code = (library.run)(library.context, commands.as_ptr());
        NftablesOutcome {
            code,
            output: text((library.output)(library.context)),
            error: text((library.error)(library.context)),
            generation,
        }
    }
}

/// SAFETY: null, or a string that lives until this returns.
unsafe fn text(pointer: Text) -> String {
    if pointer.is_null() {
        return String::new();
    }
    // SAFETY: by this function's contract.
    unsafe { CStr::from_ptr(pointer) }.to_string_lossy().into_owned()
}

fn missing(symbol: &str) -> SystemError {
    SystemError::new("dlopen", format!("{} of {}", symbol, LIBRARY.to_string_lossy()), Errno::ENOENT)
}

fn open() -> SystemResult<Library> {
    require_netfilter()?;
    // SAFETY: the name is terminated; the library is never closed.
    let handle = unsafe { libc::dlopen(LIBRARY.as_ptr(), libc::RTLD_NOW | libc::RTLD_LOCAL) };
    if handle.is_null() {
        return Err(SystemError::new("dlopen", LIBRARY.to_string_lossy(), Errno::ENOENT));
    }
    let symbol = |name: &CStr| {
        // SAFETY: the handle is open and the name terminated.
        let found = unsafe { libc::dlsym(handle, name.as_ptr()) };
        if found.is_null() { Err(missing(&name.to_string_lossy())) } else { Ok(found) }
    };
    type New = unsafe extern "C" fn(u32) -> Handle;
    type SetFlags = unsafe extern "C" fn(Handle, libc::c_uint);
    type Buffer = unsafe extern "C" fn(Handle) -> libc::c_int;
    type Run = unsafe extern "C" fn(Handle, Text) -> libc::c_int;
    type Switch = unsafe extern "C" fn(Handle, bool);
    type Read = unsafe extern "C" fn(Handle) -> Text;
    // SAFETY: these are the types of nftables/libnftables.h, which are the same for every library of this name.
    let (new, set_flags, buffer_output, buffer_error, run, set_dry_run, output, error) = unsafe {
        (
            std::mem::transmute::<Handle, New>(symbol(c"nft_ctx_new")?),
            std::mem::transmute::<Handle, SetFlags>(symbol(c"nft_ctx_output_set_flags")?),
            std::mem::transmute::<Handle, Buffer>(symbol(c"nft_ctx_buffer_output")?),
            std::mem::transmute::<Handle, Buffer>(symbol(c"nft_ctx_buffer_error")?),
            std::mem::transmute::<Handle, Run>(symbol(c"nft_run_cmd_from_buffer")?),
            std::mem::transmute::<Handle, Switch>(symbol(c"nft_ctx_set_dry_run")?),
            std::mem::transmute::<Handle, Read>(symbol(c"nft_ctx_get_output_buffer")?),
            std::mem::transmute::<Handle, Read>(symbol(c"nft_ctx_get_error_buffer")?),
        )
    };
    let next = File::open("/dev/null").map_err(|error| SystemError::io("open", "/dev/null", &error))?;
    if next.as_raw_fd() >= libc::FD_SETSIZE as RawFd {
        return Err(SystemError::new("nft_ctx_new", "with too many open descriptors", Errno::EMFILE));
    }
    drop(next);
    // SAFETY: a context is made, checked, and then used as the library's header says.
    unsafe {
        let context = new(0);
        if context.is_null() {
            return Err(SystemError::new("nft_ctx_new", "", Errno::ENOMEM));
        }
        set_flags(context, OUTPUT_STATELESS);
        if buffer_output(context) != 0 || buffer_error(context) != 0 {
            return Err(SystemError::new("nft_ctx_buffer_output", "", Errno::ENOMEM));
        }
        Ok(Library { context, run, set_dry_run, output, error })
    }
}
