// Requests of a virtual machine for its addresses: DHCPv4, DHCPv6 and router solicitations, as whole frames. src/machines composes the
// answers, which are whole frames too. src/dhcp uses such a socket the other way round, for the answers of a LAN's DHCP server, and
// src/ipam/probe for those of its other stations. The same thread reports when the interfaces or addresses of a sandbox change.
//
// A packet socket needs no address and no route of the interface, and answers can have a router's address that the host doesn't have. A
// socket filter drops all other frames before they are copied.
//
// One thread waits for all sockets. It reports a socket once, and watches it again when JavaScript has taken all frames. So a guest that
// floods causes one call and no queue: its frames stay in the socket's buffer, and those that don't fit there are lost.

use std::collections::HashMap;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::{Mutex, MutexGuard};

use napi::bindgen_prelude::{Buffer, Function, Object, Uint8Array};
use napi::threadsafe_function::{ThreadsafeFunction, ThreadsafeFunctionCallMode};
use napi::{Env, Status};
use napi_derive::napi;
use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollEvent, EpollFlags, EpollTimeout};

use super::filter::{
    ACCEPT, DROP, SKF_AD_VLAN_TAG, SKF_AD_VLAN_TAG_PRESENT, attach, if_any_bit, if_equal, jump, statement, unless_equal,
};
use super::packet::{PACKET_IGNORE_OUTGOING, bind_to_interface, interface_index, pass_vlans};
use super::{set_buffers, set_option};
use crate::node::error::{SystemError, SystemResult, check};
use crate::node::promise::on_thread;
use crate::node::service::{Begin, Service};
use crate::node::visit::{Netns, in_namespace};

const STACK_BYTES: usize = 64 * 1024;
/// Room for about ten requests. A client that starts after a flood then only waits a second or two.
const BUFFER_BYTES: u32 = 8 * 1024;
const ANSWER_BUFFER_BYTES: u32 = 256 * 1024;
/// Longer frames don't come from such clients.
const FRAME_BYTES_MAX: usize = 2048;

const DHCPV4_SERVER: u32 = 67;
const DHCPV4_CLIENT: u32 = 68;
const DHCPV6_SERVER: u32 = 547;
const ROUTER_SOLICITATION: u32 = 133;
const NEIGHBOR_ADVERTISEMENT: u32 = 136;

pub type Ready = ThreadsafeFunction<(), (), (), Status, false, true>;

struct Requests {
    epoll: Epoll,
    /// By descriptor.
    sockets: Mutex<HashMap<RawFd, (OwnedFd, Ready)>>,
}

static REQUESTS: Service<Requests> = Service::new();

/// Opens a socket on an interface. `on_request` is called when there is a frame, once each time after `take_request` has found none.
/// With `answers_on`, it receives the answers of DHCPv4 servers on this VLAN instead; 0: untagged ones.
#[napi(catch_unwind)]
pub fn open_requests<'env>(
    env: &'env Env,
    namespace: Option<String>,
    name: String,
    on_request: Function<'_, (), ()>,
    answers_on: Option<u32>,
) -> napi::Result<Object<'env>> {
    let ready = on_request.build_threadsafe_function::<()>().weak::<true>().build()?;
    in_namespace(env, namespace, move |place| {
        let code = answers_on.map_or_else(|| filter().to_vec(), answer_filter);
        running()?.add(open(place, &name, &code, answers_on)?, ready, &place.object(&name))
    })
}

/// Opens such a socket on an interface of the host, for ARP and neighbour advertisements on one VLAN; 0: untagged ones.
#[napi(catch_unwind)]
pub fn open_neighbors<'env>(
    env: &'env Env,
    name: String,
    on_frame: Function<'_, (), ()>,
    vid: u32,
) -> napi::Result<Object<'env>> {
    let ready = on_frame.build_threadsafe_function::<()>().weak::<true>().build()?;
    in_namespace(env, None, move |place| {
        running()?.add(open(place, &name, &neighbor_filter(vid), Some(vid))?, ready, &place.object(&name))
    })
}

/// Serves a socket of another kind in the same way.
pub fn watch(socket: OwnedFd, ready: Ready, object: &str) -> SystemResult<i32> {
    running()?.add(socket, ready, object)
}

/// The next frame. None: there is none, and `on_request` will be called for the next.
#[napi(catch_unwind)]
pub fn take_request(env: &Env, socket: i32) -> napi::Result<Option<Buffer>> {
    let taken = REQUESTS.running().map_or(Err(unknown(socket)), |requests| requests.take(socket));
    taken.map(|frame| frame.map(Buffer::from)).map_err(|error| error.into_js(env))
}

/// Sends a frame with its Ethernet header through a socket's interface.
#[napi(catch_unwind)]
pub fn send_frame(env: &Env, socket: i32, frame: Uint8Array) -> napi::Result<()> {
    let sent = REQUESTS.running().map_or(Err(unknown(socket)), |requests| requests.send(socket, &frame));
    sent.map_err(|error| error.into_js(env))
}

/// Closes a socket, on another thread because the kernel waits for an RCU grace period. Succeeds if it is already closed.
#[napi(catch_unwind)]
pub fn close_requests(env: &Env, socket: i32) -> napi::Result<Object<'_>> {
    on_thread(env, move || {
        let found = REQUESTS.running().and_then(|requests| requests.remove(socket));
        drop(found);
        Ok(())
    })
}

fn open(place: &Netns, name: &str, code: &[libc::sock_filter], answers_on: Option<u32>) -> SystemResult<OwnedFd> {
    let object = place.object(name);
    let index = interface_index(name, &object)?;
    // With protocol 0, it receives nothing until it is bound.
    let socket = super::open(libc::AF_PACKET, libc::SOCK_RAW | libc::SOCK_NONBLOCK, 0, &object)?;
    let fd = socket.as_raw_fd();
    set_option(fd, libc::SOL_PACKET, PACKET_IGNORE_OUTGOING, &1, "PACKET_IGNORE_OUTGOING", &object)?;
    // Each client sees the broadcasts for all others that start with it.
    set_buffers(fd, if answers_on.is_some() { ANSWER_BUFFER_BYTES } else { BUFFER_BYTES }, 0, &object)?;
    attach(fd, code, &object)?;
    bind_to_interface(fd, index, &object)?;
    if answers_on.is_some_and(|vid| vid != 0) {
        pass_vlans(fd, index, &object)?;
    }
    Ok(socket)
}

/// Accepts untagged, unfragmented UDP to the servers' ports, and router solicitations. Requests have no IPv6 extension headers.
fn filter() -> [libc::sock_filter; 32] {
    let byte = |at| statement(libc::BPF_LD | libc::BPF_B | libc::BPF_ABS, at);
    let half = |at| statement(libc::BPF_LD | libc::BPF_H | libc::BPF_ABS, at);
    [
        statement(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, SKF_AD_VLAN_TAG_PRESENT),
        unless_equal(0),
        DROP,
        half(12),
        if_equal(libc::ETH_P_IPV6 as u32),
        jump(13),
        unless_equal(libc::ETH_P_IP as u32),
        DROP,
        byte(14 + 9),
        unless_equal(libc::IPPROTO_UDP as u32),
        DROP,
        half(14 + 6),
        if_any_bit(0x3fff),
        DROP,
        // The length of the IPv4 header, and then the port after it.
        statement(libc::BPF_LDX | libc::BPF_B | libc::BPF_MSH, 14),
        statement(libc::BPF_LD | libc::BPF_H | libc::BPF_IND, 14 + 2),
        if_equal(DHCPV4_SERVER),
        ACCEPT,
        DROP,
        // IPv6
        byte(14 + 6),
        if_equal(libc::IPPROTO_ICMPV6 as u32),
        jump(6),
        unless_equal(libc::IPPROTO_UDP as u32),
        DROP,
        half(14 + 40 + 2),
        if_equal(DHCPV6_SERVER),
        ACCEPT,
        DROP,
        byte(14 + 40),
        if_equal(ROUTER_SOLICITATION),
        ACCEPT,
        DROP,
    ]
}

const fn load(size: u32, at: u32) -> libc::sock_filter {
    statement(libc::BPF_LD | size | libc::BPF_ABS, at)
}

/// Drops the frames of other VLANs.
fn only_vlan(vid: u32) -> [libc::sock_filter; 7] {
    [
        load(libc::BPF_W, SKF_AD_VLAN_TAG_PRESENT),
        if_equal(0),
        jump(2),
        load(libc::BPF_W, SKF_AD_VLAN_TAG),
        statement(libc::BPF_ALU | libc::BPF_AND | libc::BPF_K, 0xfff),
        unless_equal(vid),
        DROP,
    ]
}

/// Accepts ARP and neighbour advertisements on one VLAN.
fn neighbor_filter(vid: u32) -> Vec<libc::sock_filter> {
    let arp = [load(libc::BPF_H, 12), if_equal(libc::ETH_P_ARP as u32), ACCEPT];
    let ipv6 = [unless_equal(libc::ETH_P_IPV6 as u32), DROP];
    let icmp = [load(libc::BPF_B, 14 + 6), unless_equal(libc::IPPROTO_ICMPV6 as u32), DROP];
    let kind = [load(libc::BPF_B, 14 + 40), if_equal(NEIGHBOR_ADVERTISEMENT), ACCEPT, DROP];
    [&only_vlan(vid)[..], &arp, &ipv6, &icmp, &kind].concat()
}

/// Accepts unfragmented UDP to the client's port on one VLAN.
fn answer_filter(vid: u32) -> Vec<libc::sock_filter> {
    let ipv4 = [load(libc::BPF_H, 12), unless_equal(libc::ETH_P_IP as u32), DROP];
    let udp = [load(libc::BPF_B, 14 + 9), unless_equal(libc::IPPROTO_UDP as u32), DROP];
    let whole = [load(libc::BPF_H, 14 + 6), if_any_bit(0x3fff), DROP];
    let port = [
        statement(libc::BPF_LDX | libc::BPF_B | libc::BPF_MSH, 14),
        statement(libc::BPF_LD | libc::BPF_H | libc::BPF_IND, 14 + 2),
        if_equal(DHCPV4_CLIENT),
        ACCEPT,
        DROP,
    ];
    [&only_vlan(vid)[..], &ipv4, &udp, &whole, &port].concat()
}

fn unknown(socket: RawFd) -> SystemError {
    SystemError::new("recv", format!("descriptor {socket}"), Errno::EBADF)
}

fn running() -> SystemResult<&'static Requests> {
    REQUESTS.start(Begin {
        name: "weft-requests",
        stack_bytes: STACK_BYTES,
        share: |epoll| Requests { epoll, sockets: Mutex::new(HashMap::new()) },
        serve: follow,
    })
}

fn follow(requests: &'static Requests) {
    let mut events = [EpollEvent::empty(); 64];
    loop {
        let count = match requests.epoll.wait(&mut events, EpollTimeout::NONE) {
            Ok(count) => count,
            Err(Errno::EINTR) => continue,
            Err(_) => return,
        };
        let sockets = requests.lock();
        for event in &events[..count] {
            if let Some((_, ready)) = sockets.get(&(event.data() as RawFd)) {
                ready.call((), ThreadsafeFunctionCallMode::NonBlocking);
            }
        }
    }
}

impl Requests {
    fn lock(&self) -> MutexGuard<'_, HashMap<RawFd, (OwnedFd, Ready)>> {
        self.sockets.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    /// The socket isn't watched until the first call to `take`.
    fn add(&self, socket: OwnedFd, ready: Ready, object: &str) -> SystemResult<i32> {
        let fd = socket.as_raw_fd();
        let mut sockets = self.lock();
        self.epoll
            .add(&socket, EpollEvent::new(EpollFlags::EPOLLONESHOT, fd as u64))
            .map_err(|errno| SystemError::new("epoll_ctl", object, errno))?;
        sockets.insert(fd, (socket, ready));
        Ok(fd)
    }

    fn remove(&self, fd: RawFd) -> Option<(OwnedFd, Ready)> {
        let removed = self.lock().remove(&fd);
        if let Some((socket, _)) = &removed {
            let _ = self.epoll.delete(socket);
        }
        removed
    }

    fn take(&self, fd: RawFd) -> SystemResult<Option<Vec<u8>>> {
        let sockets = self.lock();
        let (socket, _) = sockets.get(&fd).ok_or_else(|| unknown(fd))?;
        let mut frame = [0u8; FRAME_BYTES_MAX];
        loop {
            // SAFETY: the kernel writes at most the buffer's length. With MSG_TRUNC it returns the frame's whole length.
            let got =
                unsafe { libc::recv(fd, frame.as_mut_ptr().cast(), frame.len(), libc::MSG_TRUNC | libc::MSG_DONTWAIT) };
            match usize::try_from(got) {
                Ok(length) if length <= FRAME_BYTES_MAX => return Ok(Some(frame[..length].to_vec())),
                Ok(_) => {}
                Err(_) => match Errno::last() {
                    Errno::EAGAIN => break,
                    // ENETDOWN is reported once when the interface goes down. The socket works again when it comes back up.
                    // So is ENOBUFS, after netlink has lost messages.
                    Errno::EINTR | Errno::ENETDOWN | Errno::ENOBUFS => {}
                    errno => return Err(SystemError::new("recv", format!("descriptor {fd}"), errno)),
                },
            }
        }
        let mut event = EpollEvent::new(EpollFlags::EPOLLIN | EpollFlags::EPOLLONESHOT, fd as u64);
        let watched = self.epoll.modify(socket, &mut event);
        watched.map(|()| None).map_err(|errno| SystemError::new("epoll_ctl", format!("descriptor {fd}"), errno))
    }

    fn send(&self, fd: RawFd, frame: &[u8]) -> SystemResult<()> {
        // The lock keeps the descriptor open during the call.
        let sockets = self.lock();
        if !sockets.contains_key(&fd) {
            return Err(unknown(fd));
        }
        // SAFETY: the kernel reads the frame, whose length is given.
        let sent = unsafe { libc::send(fd, frame.as_ptr().cast(), frame.len(), libc::MSG_DONTWAIT) };
        check(if sent < 0 { -1 } else { 0 }, "send", &format!("descriptor {fd}")).map(|_| ())
    }
}
