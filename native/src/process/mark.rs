// Marks a process as a sandbox's, in a way that all its descendants inherit.
//
// The sandbox's id in the environment isn't enough: `env -i` drops it, and servers such as nginx and Redis overwrite it with their title. So
// the id is also the soft value of RLIMIT_LOCKS, which Linux has ignored since 2.4.25 (getrlimit(2)). It survives fork, execve, setsid,
// unshare and a change of user, and a process that only enters the sandbox's namespaces doesn't get it.
//
// A cgroup would need a writable tree, which users without root and many containers lack. It would also take the program out of the
// systemd unit that started it, and so out of that unit's limits.

pub const VARIABLE: &str = "WEFT_SANDBOX_ID";

/// How many digits of the id a mark has. They also name the sandbox's namespace.
const DIGITS: usize = 12;
const ID_BITS: u32 = 4 * DIGITS as u32;
/// The upper bits, which tell a mark from a limit that somebody means.
const TAG: u64 = 0x5746;

#[derive(Clone, Copy, PartialEq)]
pub struct Mark(u64);

impl Mark {
    pub fn of_id(id: &str) -> Option<Self> {
        u64::from_str_radix(id.get(..DIGITS)?, 16).ok().map(Self)
    }

    pub fn of_limit(limit: u64) -> Option<Self> {
        (limit >> ID_BITS == TAG).then_some(Self(limit & ((1 << ID_BITS) - 1)))
    }

    pub fn short_id(self) -> String {
        format!("{:0DIGITS$x}", self.0)
    }

    /// Marks the calling process, and returns its previous limit. None: a hard limit prevents it.
    pub fn take(self) -> Option<u64> {
        set_limit((TAG << ID_BITS) | self.0)
    }
}

/// Sets the soft limit, and returns the previous one.
pub fn set_limit(soft: u64) -> Option<u64> {
    let mut before = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the kernel fills the first structure, and reads the second.
    let is_set = unsafe {
        libc::getrlimit(libc::RLIMIT_LOCKS, &mut before) == 0
            && libc::setrlimit(libc::RLIMIT_LOCKS, &libc::rlimit { rlim_cur: soft, ..before }) == 0
    };
    is_set.then_some(before.rlim_cur)
}
