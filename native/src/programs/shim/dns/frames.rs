// The stream between the daemon and its helper. src/dns/helper/frames.ts describes the frames. Both sides are always of the same version.

use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::net::UnixStream;

pub const QUERY: u8 = 1;
pub const PING: u8 = 2;

pub const ANSWER: u8 = 1;
pub const CHANGED: u8 = 3;
pub const CURRENT: u8 = 4;
pub const ZONE: u8 = 5;
pub const DROP_ZONE: u8 = 6;
pub const VIEW: u8 = 7;
pub const OWN_NAMES: u8 = 8;
pub const REMOVE: u8 = 9;
pub const CHECK: u8 = 10;
pub const OUTAGE: u8 = 11;

const LENGTH_BYTES: usize = 4;
/// A daemon that has this much left to read gets no more queries.
const UNSENT_BYTES_MAX: usize = 1 << 20;
const BUFFER_BYTES: usize = 16 * 1024;

/// Reads the fields of a frame. None: it has ended.
#[derive(Clone, Copy)]
pub struct Fields<'a>(pub &'a [u8]);

impl<'a> Fields<'a> {
    pub fn number(&mut self) -> Option<u32> {
        let (first, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(u32::from_be_bytes(*first))
    }

    pub fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.number()? as usize;
        let (first, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(first)
    }

    pub fn text(&mut self) -> Option<&'a str> {
        std::str::from_utf8(self.bytes()?).ok()
    }
}

pub struct Link {
    pub stream: UnixStream,
    received: Vec<u8>,
    unsent: Vec<u8>,
}

impl Link {
    pub fn new(stream: UnixStream) -> io::Result<Self> {
        stream.set_nonblocking(true)?;
        Ok(Self { stream, received: Vec::new(), unsent: Vec::new() })
    }

    /// Queues a frame until `flush`. Reports whether there was room.
    pub fn send(&mut self, kind: u8, numbers: &[u32], rest: &[u8]) -> bool {
        if self.unsent.len() > UNSENT_BYTES_MAX {
            return false;
        }
        self.unsent.extend(((1 + size_of_val(numbers) + rest.len()) as u32).to_be_bytes());
        self.unsent.push(kind);
        self.unsent.extend(numbers.iter().flat_map(|number| number.to_be_bytes()));
        self.unsent.extend(rest);
        true
    }

    /// Writes as much as the socket takes, and reports whether that was all. If the daemon has ended, `receive` reports it.
    pub fn flush(&mut self) -> bool {
        if !self.unsent.is_empty()
            && let Ok(written) = self.stream.write(&self.unsent)
        {
            self.unsent.drain(..written);
            self.unsent.shrink_to(BUFFER_BYTES.max(2 * self.unsent.len()));
        }
        self.unsent.is_empty()
    }

    /// Returns the complete frames that have arrived, and whether the daemon has closed the stream.
    pub fn receive(&mut self) -> (Vec<u8>, bool) {
        let ended = self.stream.read_to_end(&mut self.received);
        let mut rest = Fields(&self.received);
        let mut complete = 0;
        while let Some(frame) = rest.bytes() {
            complete += LENGTH_BYTES + frame.len();
        }
        let incomplete = self.received.split_off(complete);
        (
            std::mem::replace(&mut self.received, incomplete),
            !ended.is_err_and(|error| error.kind() == ErrorKind::WouldBlock),
        )
    }
}
