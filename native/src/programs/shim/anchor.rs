// Keeps the socket open that owns the nftables table `weft_anchor`, so that the table outlives the daemon. src/nat/anchor-holder.ts is the
// other side. It never reads or writes the socket.
//
//   weft-shim anchor PID_FILE CLAIM_FILE CLAIM
//
// The next daemon kills it. It ends by itself when PID_FILE is gone, as with the state directory. It also ends when CLAIM_FILE has
// another text than CLAIM, so that another daemon has the host's rules (src/nat/claim.ts). That one may be of a release that doesn't know
// this process, and the table would drop its sandboxes' connections.

use std::fs;
use std::os::fd::RawFd;
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use crate::privileges::give_up_capabilities;

pub const SOCKET_FD: RawFd = 3;
const PAUSE: Duration = Duration::from_secs(1);

/// Returns when the table is no longer wanted; None if the arguments are wrong.
pub fn run(words: &[String]) -> Option<()> {
    let [pid_file, claim_file, claim] = words else { return None };
    // SAFETY: the name is terminated.
    unsafe { libc::prctl(libc::PR_SET_NAME, c"weft-anchor".as_ptr()) };
    give_up_capabilities().ok()?;
    loop {
        // The pause gives another daemon the time to set its rules first.
        let is_succeeded = fs::read_to_string(claim_file).is_ok_and(|text| !text.is_empty() && text != *claim);
        sleep(PAUSE);
        if is_succeeded || Path::new(pid_file).try_exists().is_ok_and(|exists| !exists) {
            return Some(());
        }
    }
}
