// The poller's ports: the descriptors and the state of each.
//
//   open     it is read in each turn
//   faulty   there was an error that may pass (EIO while a TAP is down): it is read only when epoll reports a change
//   resting  it is not read for a moment, because its floods cost others too much, or so that its frames gather
//   muted    it has failed for good (EBADFD: the interface was deleted). It is kept until `remove`, and `failed` reports it once

use std::os::fd::{AsRawFd, OwnedFd, RawFd};

use nix::errno::Errno;

use super::machine::Machine;
use super::moderation::Moderation;
use super::receive::MessageLength;
use crate::fast_path::Attachment;
use crate::sockets;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum State {
    Open,
    Faulty,
    Resting,
    Muted,
}

/// When a port is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reading {
    EachTurn,
    /// When epoll reports it, because it rarely receives anything.
    WhenReported,
    /// Another poller reads it; this one only sends.
    Never,
}

pub enum Kind {
    Tap,
    Udp {
        ipv6: bool,
    },
    /// An AF_PACKET socket with virtio-net headers.
    Packet,
    /// A virtual machine, over Unix sockets.
    Machine(Box<Machine>),
    /// Datagrams that other pollers have received for this one.
    Handover,
}

pub struct Port {
    pub kind: Kind,
    /// The first receives.
    pub fds: Vec<OwnedFd>,
    pub state: State,
    /// The length of the messages that a socket receives.
    pub message: MessageLength,
    pub moderation: Moderation,
    /// The index of the veth to its sandbox, or 0.
    pub veth: u32,
}

impl Port {
    #[inline]
    pub fn receiver(&self) -> RawFd {
        self.fds[0].as_raw_fd()
    }

    /// How the kernel reaches what is behind the port, without the engine.
    pub fn attachment(&self) -> Option<Attachment> {
        match &self.kind {
            Kind::Udp { ipv6: false } => sockets::own_ipv4(self.receiver()).map(Attachment::Underlay),
            _ if self.veth != 0 => Some(Attachment::Veth(self.veth)),
            _ => None,
        }
    }

    /// The socket that sends for `socket`. It isn't the receiving one, unless that is the only one: a fixed source port wouldn't spread
    /// flows (RFC 7348 section 5).
    #[inline]
    pub fn sender(&self, socket: u16) -> RawFd {
        let senders = if self.fds.len() > 1 { &self.fds[1..] } else { &self.fds[..] };
        senders[usize::from(socket) % senders.len()].as_raw_fd()
    }
}

#[derive(Default)]
pub struct Ports {
    slots: Vec<Option<Port>>,
    /// The numbers of all ports that are read in each turn. Turns with few ports try each of them.
    pub numbers: Vec<u16>,
    failures: Vec<(u16, Errno)>,
}

impl Ports {
    #[inline]
    pub fn get(&self, number: u16) -> Option<&Port> {
        self.slots.get(usize::from(number))?.as_ref()
    }

    pub fn insert(&mut self, number: u16, port: Port, reading: Reading) {
        let index = usize::from(number);
        if self.slots.len() <= index {
            self.slots.resize_with(index + 1, || None);
        }
        self.slots[index] = Some(port);
        if reading == Reading::EachTurn {
            self.numbers.push(number);
        }
    }

    pub fn take(&mut self, number: u16) -> Option<Port> {
        let port = self.slots.get_mut(usize::from(number))?.take();
        self.numbers.retain(|other| *other != number);
        self.failures.retain(|(other, _)| *other != number);
        port
    }

    pub fn set_state(&mut self, number: u16, state: State) {
        if let Some(Some(port)) = self.slots.get_mut(usize::from(number)) {
            port.state = state;
        }
    }

    pub fn set_veth(&mut self, number: u16, veth: u32) {
        if let Some(Some(port)) = self.slots.get_mut(usize::from(number)) {
            port.veth = veth;
        }
    }

    pub fn mute(&mut self, number: u16, errno: Errno) {
        self.set_state(number, State::Muted);
        self.failures.push((number, errno));
    }

    /// The ports that have failed since the last call.
    pub fn take_failures(&mut self) -> Vec<(u16, Errno)> {
        std::mem::take(&mut self.failures)
    }
}
