// Replaces Node by another program, for bin/weft.cjs. Node's own `process.execve` closes the descriptors that the process has inherited.

use std::os::unix::process::CommandExt;
use std::process::Command;

use napi::Env;
use napi_derive::napi;

use crate::node::error::SystemError;

/// Only returns if it fails. The program gets the environment and `descriptors`, even those that are close-on-exec.
#[napi(catch_unwind)]
pub fn replace_process(env: Env, program: String, arguments: Vec<String>, descriptors: Vec<i32>) -> napi::Result<()> {
    for fd in descriptors {
        // SAFETY: no pointers. The call only fails for a closed descriptor, which has nothing to pass on.
        unsafe { libc::fcntl(fd, libc::F_SETFD, 0) };
    }
    // Node ignores this signal and SIGPIPE, which the program would inherit. `exec` resets the latter.
    // SAFETY: no handler is installed.
    unsafe { libc::signal(libc::SIGXFSZ, libc::SIG_DFL) };
    let error = Command::new(&program).args(arguments).exec();
    Err(SystemError::io("execve", program.as_str(), &error).into_js(&env))
}
