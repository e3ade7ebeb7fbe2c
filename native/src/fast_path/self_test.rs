// Proves that the programs work on this kernel, before any sandbox depends on them. That they load says too little: the modules for filters
// may be missing, and helpers behave differently in different kernels.
//
// The test has two network namespaces of its own, which disappear with it, so it disturbs no daemon that is still running:
//
//   this file ── ARP request ──> TAP ── `engine` ──> veth ───> the network stack of a sandbox
//   this file <── ARP reply ──── TAP <── `cable` ─── veth <────┘

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sched::{CloneFlags, unshare};

use super::tables::{Key, Verdict};
use super::veths::{Wanted, plug};
use super::{Kernel, bpf};
use crate::netlink::socket::Netlink;
use crate::netlink::veths::has_received;
use crate::netlink::{LinkSettings, bring_up};
use crate::network::sysctl::disable_ipv6;
use crate::node::error::{SystemError, SystemResult};
use crate::node::layout::VNET_HEADER_LENGTH;
use crate::node::visit::{Netns, enter};

const OBJECT: &str = "for the self-test";
const INTERFACE: &str = "selftest";
const SANDBOX_MAC: [u8; 6] = [2, 0, 0, 0, 0, 2];
const ASKING_MAC: [u8; 6] = [2, 0, 0, 0, 0, 1];
/// New interfaces may drop frames until the kernel has processed their carrier, which takes it up to a second on a quiet host.
const PATIENCE: Duration = Duration::from_secs(5);
const AGAIN_MS: u8 = 10;

/// Moves the calling thread into a new network namespace, which exists as long as the file is open. Returns a path of it, too.
fn new_namespace() -> SystemResult<(File, String)> {
    const OWN: &str = "/proc/thread-self/ns/net";
    unshare(CloneFlags::CLONE_NEWNET).map_err(|errno| SystemError::new("unshare", OBJECT, errno))?;
    let file = File::open(OWN).map_err(|error| SystemError::io("open", OWN, &error))?;
    let path = format!("/proc/self/fd/{}", file.as_raw_fd());
    Ok((file, path))
}

/// Sends frames through a veth in both directions, and chooses how the programs deliver them. Leaves the calling thread in a namespace of
/// the test.
pub fn pass_frames(kernel: &Kernel) -> SystemResult<()> {
    let (_veths_file, veths) = new_namespace()?;
    // The veth's end would send packets of its own, which the sandbox counts.
    disable_ipv6("default")?;
    let (_sandbox_file, sandbox) = new_namespace()?;
    let mac = SANDBOX_MAC.map(|byte| format!("{byte:02x}")).join(":");
    let settings = LinkSettings { mac: Some(mac), mtu_bytes: None, tx_queue_length: None };
    let wanted = Wanted { name: INTERFACE, create: true, replace: false, open: true };
    let tap = plug(kernel, &veths, &wanted, &settings, &Netns::new(None))?.and_then(|plugged| plugged.tap);
    let tap = File::from(tap.ok_or_else(|| SystemError::new("RTM_NEWLINK", OBJECT, Errno::ENODEV))?);
    enter(&sandbox)?;
    bring_up(INTERFACE, "192.0.2.2/24", OBJECT)?;
    if is_answered(&tap) && has_received(&mut Netlink::open()?, INTERFACE, OBJECT)? {
        return Ok(());
    }
    kernel.tables.transmit_on_veths()?;
    if is_answered(&tap) {
        Ok(())
    } else {
        Err(SystemError::new("send", "a test frame through a veth", Errno::ETIMEDOUT))
    }
}

/// Reports whether the sandbox answers a request for its address. The request goes to its MAC, because kernels treat broadcasts better.
fn is_answered(mut tap: &File) -> bool {
    const ARP: [u8; 8] = [0x08, 0x06, 0, 1, 0x08, 0x00, 6, 4];
    const HEADER: usize = VNET_HEADER_LENGTH as usize;
    let request = [
        &[0; HEADER][..],
        &SANDBOX_MAC,
        &ASKING_MAC,
        &ARP,
        &[0, 1],
        &ASKING_MAC,
        &[192, 0, 2, 1],
        &[0; 6],
        &[192, 0, 2, 2],
    ]
    .concat();
    let reply = [&ASKING_MAC[..], &SANDBOX_MAC, &ARP, &[0, 2]].concat();
    let mut frame = [0; 2048];
    while tap.read(&mut frame).is_ok() {}
    let start = Instant::now();
    while start.elapsed() < PATIENCE {
        let _ = tap.write(&request);
        let _ = poll(&mut [PollFd::new(tap.as_fd(), PollFlags::POLLIN)], PollTimeout::from(AGAIN_MS));
        while let Ok(length) = tap.read(&mut frame) {
            if frame.get(HEADER..length).is_some_and(|frame| frame.starts_with(&reply)) {
                return true;
            }
        }
    }
    false
}

/// Reports whether the program for veths puts VXLAN headers in front of a frame that is known to go to another host. Kernels before Linux
/// 5.13 refuse that. Fails if it also does so for an encrypted network.
pub fn can_encapsulate(kernel: &Kernel) -> SystemResult<bool> {
    // UDP with addresses and ports that are all 0.
    let mut frame = [0; 64];
    (frame[12], frame[14], frame[17], frame[23], frame[39]) = (0x08, 0x45, 50, libc::IPPROTO_UDP as u8, 30);
    let key = Key { veth: 1, protocol: libc::IPPROTO_UDP as u32, ..Key::default() };
    // No port has these numbers, so nothing is counted.
    let verdict = Verdict { remote: [192, 0, 2, 1], from: u16::MAX, to: u16::MAX, ..Verdict::default() };
    let is_sent = |is_plain| {
        kernel.tables.set_plain(0, is_plain);
        let (_, sent) = kernel.tables.with_flow(key, verdict, || bpf::run(&kernel.cable, &frame))?;
        SystemResult::Ok(sent.len() > frame.len() && sent.ends_with(&frame))
    };
    let can_encapsulate = is_sent(true)?;
    if is_sent(false)? {
        return Err(SystemError::new("send", "a test frame of an encrypted network", Errno::EPROTO));
    }
    Ok(can_encapsulate)
}
