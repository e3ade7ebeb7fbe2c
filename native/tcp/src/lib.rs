//! The functions that src/tcp/module.ts calls. An instance of the module has the TCP connections of one stack, which it
//! knows by their numbers. It imports nothing: time and randomness are arguments. A panic is a trap.

mod buffers;
mod connection;
mod demand;
mod device;
mod recovery;

use connection::{CLOCK_RATE, Connection, Io, Wishes};
use device::Nic;
use smoltcp::socket::tcp::State;
use smoltcp::time::Instant;
use smoltcp::wire::{IpAddress, IpEndpoint, TcpSeqNumber};
use std::cell::RefCell;

// The bits of `transmit`'s wishes, and those of `status`. src/tcp/module.ts has the same.
const NO_DELAY: u32 = 1;
const PROBE: u32 = 2;
const FINISH: u32 = 4;
const RESET: u32 = 8;
const ACKNOWLEDGE: u32 = 16;

const ESTABLISHED: u32 = 1;
const READABLE: u32 = 2;
const PEER_FINISHED: u32 = 4;
const DATA_QUEUED: u32 = 8;
const TIME_WAIT: u32 = 16;
const CLOSED: u32 = 32;
const FIN_QUEUED: u32 = 64;

#[derive(Default)]
struct Module {
    connections: Vec<Option<Box<Connection>>>,
    free_numbers: Vec<usize>,
    input: Vec<u8>,
    io: Io,
    /// Where the bytes are whose length the last call has returned.
    address: usize,
}

thread_local! {
    static MODULE: RefCell<Module> = RefCell::default();
}

fn connection(connections: &mut [Option<Box<Connection>>], number: usize) -> &mut Connection {
    connections[number].as_mut().unwrap()
}

fn instant(now_ms: f64) -> Instant {
    Instant::from_micros((now_ms * 1000.0 * CLOCK_RATE) as i64)
}

/// Returns the address of the 64 KiB in which the caller passes addresses and segments.
#[unsafe(no_mangle)]
extern "C" fn start() -> *mut u8 {
    MODULE.with_borrow_mut(|module| {
        module.input = vec![0; 1 << 16];
        module.input.as_mut_ptr()
    })
}

/// The input has 8 random bytes, the local address and the remote address. Returns the connection's number.
#[unsafe(no_mangle)]
extern "C" fn open(
    family: u32,
    local_port: u32,
    remote_port: u32,
    is_passive: u32,
    mtu_bytes: usize,
    has_tso: u32,
) -> usize {
    MODULE.with_borrow_mut(|module| {
        let (seed, addresses) = module.input.split_first_chunk().unwrap();
        let address = |index: usize| match family {
            4 => IpAddress::Ipv4(addresses.as_chunks::<4>().0[index].into()),
            _ => IpAddress::Ipv6(addresses.as_chunks::<16>().0[index].into()),
        };
        let local = IpEndpoint::new(address(0), local_port as u16);
        let remote = IpEndpoint::new(address(1), remote_port as u16);
        let nic = Nic { mtu_bytes, has_tso: has_tso != 0 };
        let opened = Connection::new(local, remote, is_passive != 0, nic, u64::from_le_bytes(*seed));
        let number = module.free_numbers.pop().unwrap_or_else(|| {
            module.connections.push(None);
            module.connections.len() - 1
        });
        module.connections[number] = Some(Box::new(opened));
        number
    })
}

#[unsafe(no_mangle)]
extern "C" fn remove(number: usize) {
    MODULE.with_borrow_mut(|module| {
        module.connections[number].take().unwrap();
        module.free_numbers.push(number);
    })
}

/// The input has a TCP segment. Reports whether it is well-formed.
#[unsafe(no_mangle)]
extern "C" fn receive(number: usize, now_ms: f64, length: usize, is_large: u32) -> bool {
    MODULE.with_borrow_mut(|module| {
        connection(&mut module.connections, number).receive(
            &mut module.io,
            instant(now_ms),
            &module.input[..length],
            is_large != 0,
        )
    })
}

/// Returns how many received bytes are at `address`.
#[unsafe(no_mangle)]
extern "C" fn read(number: usize, most: usize) -> usize {
    MODULE.with_borrow_mut(|module| {
        let bytes = connection(&mut module.connections, number).read(most);
        module.address = bytes.as_ptr() as usize;
        bytes.len()
    })
}

/// Returns how many bytes the caller has to put at `address`.
#[unsafe(no_mangle)]
extern "C" fn write(number: usize, most: usize) -> usize {
    MODULE.with_borrow_mut(|module| {
        let bytes = connection(&mut module.connections, number).write(most);
        module.address = bytes.as_mut_ptr() as usize;
        bytes.len()
    })
}

/// Appends what is due to the output. Returns the time of the next call, or infinity.
#[unsafe(no_mangle)]
extern "C" fn transmit(number: usize, now_ms: f64, bits: u32, mtu_bytes: usize) -> f64 {
    let wishes = Wishes {
        no_delay: bits & NO_DELAY != 0,
        probe: bits & PROBE != 0,
        finish: bits & FINISH != 0,
        reset: bits & RESET != 0,
        acknowledge: bits & ACKNOWLEDGE != 0,
        mtu_bytes,
    };
    let next = MODULE.with_borrow_mut(|module| {
        connection(&mut module.connections, number).transmit(&mut module.io, instant(now_ms), &wishes)
    });
    next.map_or(f64::INFINITY, |at| at.total_micros() as f64 / 1000.0 / CLOCK_RATE)
}

/// Gives up the buffers that are empty, as `transmit` does.
#[unsafe(no_mangle)]
extern "C" fn release_buffers(number: usize) {
    MODULE.with_borrow_mut(|module| connection(&mut module.connections, number).release_empty_buffers())
}

/// Empties the output, and returns how many bytes of it are at `address`.
#[unsafe(no_mangle)]
extern "C" fn take_output() -> usize {
    MODULE.with_borrow_mut(|module| {
        let length = module.io.output.len();
        module.address = module.io.output.as_ptr() as usize;
        module.io.output.clear();
        length
    })
}

#[unsafe(no_mangle)]
extern "C" fn address() -> usize {
    MODULE.with_borrow(|module| module.address)
}

#[unsafe(no_mangle)]
extern "C" fn status(number: usize) -> u32 {
    MODULE.with_borrow_mut(|module| {
        let connection = connection(&mut module.connections, number);
        let state = connection.socket().state();
        let bit = |bit: u32, is_set: bool| if is_set { bit } else { 0 };
        bit(ESTABLISHED, connection.was_established)
            | bit(READABLE, connection.socket().can_recv())
            | bit(PEER_FINISHED, connection.has_received_fin)
            | bit(DATA_QUEUED, state != State::Closed && connection.socket().send_queue() > 0)
            | bit(FIN_QUEUED, matches!(state, State::FinWait1 | State::Closing | State::LastAck))
            | bit(TIME_WAIT, state == State::TimeWait)
            | bit(CLOSED, state == State::Closed)
    })
}

#[unsafe(no_mangle)]
extern "C" fn is_in_flight(number: usize, seq: i32) -> bool {
    MODULE.with_borrow_mut(|module| connection(&mut module.connections, number).is_in_flight(TcpSeqNumber(seq)))
}
