//! The device of one connection: it takes at most one IP packet in, and appends packets to the module's output.

use smoltcp::phy::{self, Checksum, DeviceCapabilities, Medium};
use smoltcp::time::Instant;

/// Each packet of the output follows room for an Ethernet header, whose first two bytes have the packet's length.
pub const HEADROOM_BYTES: usize = 14;

pub struct Device<'a> {
    pub input: Option<&'a [u8]>,
    pub output: &'a mut Vec<u8>,
    pub mtu_bytes: usize,
}

pub struct Received<'a>(&'a [u8]);
pub struct Room<'a>(&'a mut Vec<u8>);

impl phy::RxToken for Received<'_> {
    fn consume<R, F: FnOnce(&[u8]) -> R>(self, read: F) -> R {
        read(self.0)
    }
}

impl phy::TxToken for Room<'_> {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, length: usize, fill: F) -> R {
        let start = self.0.len();
        self.0.resize(start + HEADROOM_BYTES + length, 0);
        self.0[start..start + 2].copy_from_slice(&(length as u16).to_be_bytes());
        fill(&mut self.0[start + HEADROOM_BYTES..])
    }
}

impl phy::Device for Device<'_> {
    type RxToken<'a>
        = Received<'a>
    where
        Self: 'a;
    type TxToken<'a>
        = Room<'a>
    where
        Self: 'a;

    fn receive(&mut self, _: Instant) -> Option<(Received<'_>, Room<'_>)> {
        Some((Received(self.input.take()?), Room(self.output)))
    }

    fn transmit(&mut self, _: Instant) -> Option<Room<'_>> {
        Some(Room(self.output))
    }

    fn capabilities(&self) -> DeviceCapabilities {
        let mut capabilities = DeviceCapabilities::default();
        capabilities.medium = Medium::Ip;
        capabilities.max_transmission_unit = self.mtu_bytes;
        // The checksums of received packets have been verified.
        capabilities.checksum.ipv4 = Checksum::Tx;
        capabilities.checksum.tcp = Checksum::Tx;
        capabilities
    }
}

/// Returns the IP packets in a part of the output.
pub fn packets(mut output: &mut [u8]) -> impl Iterator<Item = &mut [u8]> {
    std::iter::from_fn(move || {
        let length = usize::from(u16::from_be_bytes(*output.first_chunk()?));
        let (packet, rest) = std::mem::take(&mut output)[HEADROOM_BYTES..].split_at_mut(length);
        output = rest;
        Some(packet)
    })
}
