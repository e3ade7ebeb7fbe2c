// The kernel's VXLAN device on the second UDP port (wasm/tables/second-port.ts). It only exists so that GRO merges the segments of known
// flows there. Its socket is in the host's namespace. The device itself is in the namespace of all veths, and drops all that it receives.
//
// It is down, and so has no port, until there is plain traffic with another host. Without it, everything works, but more slowly.

use std::fs::File;

use nix::errno::Errno;

use super::Kernel;
use crate::netlink::filters::{Frames, attach};
use crate::netlink::socket::Netlink;
use crate::netlink::veths;
use crate::node::error::SystemResult;

/// Below those of the trunk.
const INDEX: u32 = 0x3fff_fffd;
const OBJECT: &str = "the VXLAN device of the second port";

pub struct Device {
    /// In the namespace of all veths.
    netlink: Netlink,
    /// Whether it has the port, or has left it to another program.
    is_settled: bool,
}

impl Device {
    /// Creates the device unless an earlier daemon has. `host` and `netlink` are in the host's namespace and in `veths`. None: `port` is 0.
    pub fn prepare(
        kernel: &Kernel,
        host: &mut Netlink,
        mut netlink: Netlink,
        veths: &File,
        port: u16,
    ) -> SystemResult<Option<Self>> {
        let name = format!("vxlan{port}");
        let exists = veths::name_of(&mut netlink, INDEX, OBJECT)?.is_some_and(|other| other == name);
        if !exists {
            veths::delete(&mut netlink, INDEX, OBJECT)?;
            if port == 0 {
                return Ok(None);
            }
            veths::create_vxlan(host, &name, INDEX, port, veths, OBJECT)?;
        }
        attach(&mut netlink, INDEX, Frames::Received, &kernel.closed, "weft-closed", OBJECT)?;
        Ok(Some(Self { netlink, is_settled: false }))
    }

    /// Takes the port, unless another program has it. Weft then doesn't retry, so that program can restart.
    pub fn listen(&mut self) {
        if !self.is_settled {
            let error = veths::set_up(&mut self.netlink, INDEX, OBJECT).err();
            self.is_settled = error.is_none_or(|error| error.errno == Errno::EADDRINUSE);
        }
    }
}

impl Drop for Device {
    fn drop(&mut self) {
        let _ = veths::set_down(&mut self.netlink, INDEX, OBJECT);
    }
}
