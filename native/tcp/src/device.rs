//! The device of one connection: it takes at most one IP packet in, and appends packets to the module's output.

use smoltcp::phy::{self, Checksum, DeviceCapabilities, Medium, PacketMeta};
use smoltcp::time::Instant;
use std::num::NonZeroUsize;

/// Each packet of the output follows room for an Ethernet header, whose first two bytes have the packet's length. The
/// next two have the size of the segments into which the NIC has to split it, or zero.
pub const HEADROOM_BYTES: usize = 14;
const LARGE_PACKET_BYTES: Option<NonZeroUsize> = NonZeroUsize::new(65_535);

#[derive(Clone, Copy)]
pub struct Nic {
    pub mtu_bytes: usize,
    /// Whether it splits large TCP segments, and computes their checksums.
    pub has_tso: bool,
}

pub struct Device<'a> {
    pub input: Option<&'a [u8]>,
    pub output: &'a mut Vec<u8>,
    pub nic: Nic,
}

pub struct Received<'a>(&'a [u8]);
pub struct Room<'a> {
    output: &'a mut Vec<u8>,
    segment_bytes: u16,
}

impl phy::RxToken for Received<'_> {
    fn consume<R, F: FnOnce(&[u8]) -> R>(self, read: F) -> R {
        read(self.0)
    }
}

impl phy::TxToken for Room<'_> {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, length: usize, fill: F) -> R {
        let start = self.output.len();
        self.output.resize(start + HEADROOM_BYTES + length, 0);
        self.output[start..start + 2].copy_from_slice(&(length as u16).to_be_bytes());
        self.output[start + 2..start + 4].copy_from_slice(&self.segment_bytes.to_be_bytes());
        fill(&mut self.output[start + HEADROOM_BYTES..])
    }

    fn set_meta(&mut self, meta: PacketMeta) {
        self.segment_bytes = meta.segmentation_offload_size.map_or(0, u16::from);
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
        Some((Received(self.input.take()?), Room { output: self.output, segment_bytes: 0 }))
    }

    fn transmit(&mut self, _: Instant) -> Option<Room<'_>> {
        Some(Room { output: self.output, segment_bytes: 0 })
    }

    fn capabilities(&self) -> DeviceCapabilities {
        let mut capabilities = DeviceCapabilities::default();
        capabilities.medium = Medium::Ip;
        capabilities.max_transmission_unit = self.nic.mtu_bytes;
        // The checksums of received packets have been verified, and connection.rs fills in TCP's.
        capabilities.checksum.ipv4 = Checksum::Tx;
        capabilities.checksum.tcp = Checksum::None;
        if self.nic.has_tso {
            capabilities.segmentation.tcpv4 = LARGE_PACKET_BYTES;
            capabilities.segmentation.tcpv6 = LARGE_PACKET_BYTES;
        }
        capabilities
    }
}

/// Returns the IP packets in a part of the output, and whether each is a large one.
pub fn packets(mut output: &mut [u8]) -> impl Iterator<Item = (&mut [u8], bool)> {
    std::iter::from_fn(move || {
        let length = usize::from(u16::from_be_bytes(*output.first_chunk()?));
        let is_large = output[2..4] != [0, 0];
        let (packet, rest) = std::mem::take(&mut output)[HEADROOM_BYTES..].split_at_mut(length);
        output = rest;
        Some((packet, is_large))
    })
}
