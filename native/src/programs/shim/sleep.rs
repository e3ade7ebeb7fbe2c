// Lets the program sleep while its service is idle. The shim stays when the program ends, and starts it again on request. So the program
// gets the variables, folder, user, mounts and control group that it had, and the daemon needs to know none of them.
//
//   signal 40   stay when the program ends
//   signal 41   start it again. The shim reports in EXIT_FILE.woken, with the words of its first report. It still stays, so
//               that a start that fails can be repeated
//   signal 42   the program has started well: end with it
//   SIGTERM, SIGINT, SIGHUP, SIGQUIT   don't stay any more
//
// src/sleep/programs.ts sends them. It recognises a shim that can do this by its handler for signal 40.

use std::mem::zeroed;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicBool, Ordering};

const STAY: libc::c_int = 40;
const AGAIN: libc::c_int = 41;
const AWAKE: libc::c_int = 42;

static STAYS: AtomicBool = AtomicBool::new(false);
static IS_CALLED: AtomicBool = AtomicBool::new(false);

pub fn listen() {
    for signal in [STAY, AGAIN, AWAKE] {
        // SAFETY: the handler only writes atomics.
        unsafe { libc::signal(signal, heard as extern "C" fn(libc::c_int) as libc::sighandler_t) };
    }
}

/// May be called in a signal handler.
pub extern "C" fn heard(signal: libc::c_int) {
    match signal {
        STAY => {
            IS_CALLED.store(false, Ordering::SeqCst);
            STAYS.store(true, Ordering::SeqCst);
        }
        AGAIN => IS_CALLED.store(true, Ordering::SeqCst),
        AWAKE | libc::SIGTERM | libc::SIGINT | libc::SIGHUP | libc::SIGQUIT => STAYS.store(false, Ordering::SeqCst),
        _ => {}
    }
}

/// Waits while the program sleeps. Reports whether it has to start again.
pub fn is_woken() -> bool {
    // SAFETY: an empty set of signals is all zeros, and the calls only read and write these two sets.
    unsafe {
        let (mut all, mut usual) = (zeroed::<libc::sigset_t>(), zeroed::<libc::sigset_t>());
        libc::sigfillset(&mut all);
        // Signals only arrive within sigsuspend, so none is missed between a look at the flags and the wait.
        libc::sigprocmask(libc::SIG_BLOCK, &all, &mut usual);
        while STAYS.load(Ordering::SeqCst) && !IS_CALLED.load(Ordering::SeqCst) {
            libc::sigsuspend(&usual);
        }
        libc::sigprocmask(libc::SIG_SETMASK, &usual, null_mut());
    }
    IS_CALLED.store(false, Ordering::SeqCst);
    STAYS.load(Ordering::SeqCst)
}
