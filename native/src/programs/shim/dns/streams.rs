// DNS over TCP (RFC 7766) while the daemon is away. Each connection has a thread, which passes one query at a time to the main loop.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use super::message::is_query;

/// As in src/dns/conversation.ts.
const IDLE: Duration = Duration::from_secs(10);

pub fn write_message(mut stream: &TcpStream, message: &[u8]) -> io::Result<()> {
    stream.write_all(&[&(message.len() as u16).to_be_bytes(), message].concat())
}

pub fn read_message(mut stream: &TcpStream, deadline: Instant) -> io::Result<Vec<u8>> {
    let mut read = |length: usize| -> io::Result<Vec<u8>> {
        let (mut bytes, mut filled) = (vec![0; length], 0);
        while filled < length {
            // A timeout of zero is an error.
            stream.set_read_timeout(Some(deadline.saturating_duration_since(Instant::now())))?;
            match stream.read(&mut bytes[filled..])? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => filled += count,
            }
        }
        Ok(bytes)
    };
    let length = read(2)?;
    read(usize::from(u16::from_be_bytes([length[0], length[1]])))
}

/// Calls `ask` with each query, and with where its answer is expected. The connection ends if a query gets none.
pub fn converse(stream: &TcpStream, ask: impl Fn(Vec<u8>, Sender<Vec<u8>>)) -> io::Result<()> {
    stream.set_write_timeout(Some(IDLE))?;
    loop {
        let query = read_message(stream, Instant::now() + IDLE)?;
        if is_query(&query) {
            let (sender, answers) = channel();
            ask(query, sender);
            write_message(stream, &answers.recv().map_err(io::Error::other)?)?;
        }
    }
}
