// What the daemon needs for itself.
//
//   lock        one daemon for each state directory     log         lines to stderr, without blocking
//   core_files  forbids core files, which could hold keys   clock   whether it is synchronised
//   service_manager  messages to systemd, and the sockets that it opens   contents  whether files have a text
//   priority    lets it run before other programs, within a budget   memory   returns what it doesn't use
//   lease       makes another program wait before it writes a file   watchdog  tells systemd whether it hangs

mod clock;
mod contents;
mod core_files;
mod lease;
mod lock;
mod log;
mod memory;
pub mod priority;
mod service_manager;
mod watchdog;
