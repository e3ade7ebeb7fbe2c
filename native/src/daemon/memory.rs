// Keeps the daemon from holding memory that it doesn't use. A third of what Node takes by default is free space inside malloc's arenas, and
// a copy of the bundle's source text.

use std::ffi::{c_char, c_void};
use std::fs::File;
use std::os::fd::AsRawFd;
use std::{mem, ptr};

use napi::bindgen_prelude::{FromNapiValue, Unknown};
use napi::{Env, check_status, sys};
use napi_derive::napi;
use nix::errno::Errno;

use crate::node::error::{SystemError, SystemResult};

/// Makes malloc return large blocks to the kernel, and forbids transparent huge pages. Debian enables those for all programs, and they
/// would fill the engine's tables, of which a small host touches a few percent.
#[napi(catch_unwind)]
pub fn spare_memory() {
    // Unless they are set, glibc raises both thresholds with the largest block that was ever freed, and each arena keeps that much.
    #[cfg(target_env = "gnu")]
    // SAFETY: no pointers.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 1024 * 1024);
        libc::mallopt(libc::M_TRIM_THRESHOLD, 128 * 1024);
    }
    // SAFETY: no pointers.
    unsafe { libc::prctl(libc::PR_SET_THP_DISABLE, 1, 0, 0, 0) };
}

/// Returns free pages between malloc's blocks to the kernel. V8's compilers leave many of them.
#[napi(catch_unwind)]
pub fn trim_memory() {
    #[cfg(target_env = "gnu")]
    // SAFETY: no pointers.
    unsafe {
        libc::malloc_trim(0);
    }
}

type CreateExternal = unsafe extern "C" fn(
    sys::napi_env,
    *const c_char,
    usize,
    *const c_void,
    *const c_void,
    *mut sys::napi_value,
    *mut bool,
) -> sys::napi_status;

/// Returns `before`, a Latin-1 file and `after` as one string, whose characters stay in the page cache. V8 keeps a script's source for
/// ever, but only reads a function when it compiles it. The mapping is never removed, and the file must be replaced, not overwritten.
#[napi(catch_unwind)]
pub fn map_text<'env>(env: &'env Env, before: String, path: String, after: String) -> napi::Result<Unknown<'env>> {
    // Node has this function, but not in the version of the API that the addon asks for.
    // SAFETY: the name is a C string.
    let found = unsafe { libc::dlsym(libc::RTLD_DEFAULT, c"node_api_create_external_string_latin1".as_ptr()) };
    if found.is_null() {
        return Err(SystemError::new("dlsym", "external strings", Errno::ENOSYS).into_js(env));
    }
    let (text, length) = map_between(before.as_bytes(), &path, after.as_bytes()).map_err(|error| error.into_js(env))?;
    let (mut value, mut is_copied) = (ptr::null_mut(), false);
    // SAFETY: this is the function's signature in js_native_api.h. The text stays mapped, so it needs no finalizer.
    unsafe {
        let create = mem::transmute::<*mut c_void, CreateExternal>(found);
        check_status!(create(env.raw(), text.cast(), length, ptr::null(), ptr::null(), &mut value, &mut is_copied))?;
        Unknown::from_napi_value(env.raw(), value)
    }
}

/// Returns the address and the length of the three parts. Only the pages with `before` and `after` are private.
fn map_between(before: &[u8], path: &str, after: &[u8]) -> SystemResult<(*const u8, usize)> {
    let file = File::open(path).map_err(|error| SystemError::io("open", path, &error))?;
    let size = file.metadata().map_err(|error| SystemError::io("fstat", path, &error))?.len() as usize;
    // SAFETY: no pointers.
    let lead = before.len().next_multiple_of(unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize);
    let map = |at: *mut u8, length, flags, fd| {
        // SAFETY: either the kernel chooses the address, or it is within the first mapping, which nothing else uses.
        match unsafe {
            libc::mmap(at.cast(), length, libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | flags, fd, 0)
        } {
            libc::MAP_FAILED => Err(SystemError::last("mmap", path)),
            address => Ok(address.cast::<u8>()),
        }
    };
    let middle = map(ptr::null_mut(), lead + size + after.len(), libc::MAP_ANONYMOUS, -1)?.wrapping_add(lead);
    map(middle, size, libc::MAP_FIXED, file.as_raw_fd())?;
    let start = middle.wrapping_sub(before.len());
    // SAFETY: both ranges are writable parts of the first mapping. The rest of the file's last page is writable too.
    unsafe {
        ptr::copy_nonoverlapping(before.as_ptr(), start, before.len());
        ptr::copy_nonoverlapping(after.as_ptr(), middle.add(size), after.len());
    }
    Ok((start, before.len() + size + after.len()))
}
