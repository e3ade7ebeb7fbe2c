// Programs in sandboxes.
//
//   run        starts them from the command line        watch     reports their ends to the daemon
//   isolation  their hostname and mounts                view      their /etc/hosts, hostname and resolv.conf
//   terminal   pseudo-terminals                         sysfs     their /sys
//   privileges their user, and what they may do         replace   execve, for the launcher
//   mark       which sandbox they belong to             find      which there are
//
// weft-shim (shim/) uses isolation, mark, privileges, sysfs, terminal and view too. So these know nothing of JavaScript, and refer to each other by `super`.

mod find;
mod isolation;
mod mark;
mod privileges;
mod replace;
mod run;
mod sysfs;
mod terminal;
// Only the shim's guard uses all of it.
#[allow(dead_code)]
mod view;
mod watch;
