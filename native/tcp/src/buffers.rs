//! Lends buffers to sockets while they hold data, so that an idle connection has none and a busy one has a large one.
//!
//! smoltcp gives a socket two buffers of a fixed size for life. Relying on untouched pages doesn't make large ones
//! cheap: a ring visits all of its pages over time, and transparent huge pages commit them at once. So this file
//! replaces the buffers, through the accessor that ../smoltcp.patch adds. That works because a socket keeps no
//! position within them, and only derives its window's scale from the first receive buffer.
//!
//! A stalled connection keeps its buffer. So each gets only what it can use (demand.rs), and only a part of what is
//! left of the budget. The buffers of further connections then shrink gradually.

use smoltcp::socket::tcp::{Socket, SocketBuffer};
use std::cell::Cell;

pub type Ring = SocketBuffer<'static>;

/// Enough for 130 Mbit/s at a round-trip time of 250 ms.
pub const LARGEST_BYTES: usize = 4 << 20;
/// What a connection may have even if the budget is used up.
const ASSURED_BYTES: usize = 32 << 10;
/// For each direction.
const BUDGET_BYTES: usize = 40 << 20;
/// One buffer takes at most an eighth of the rest.
const SHARES: usize = 8;

#[derive(Clone, Copy)]
pub enum Direction {
    Receive,
    Send,
}

thread_local! {
    static LENT_BYTES: [Cell<usize>; 2] = const { [Cell::new(0), Cell::new(0)] };
}

/// Returns a buffer that isn't filled with zeros, which would take longer than handling a batch of segments.
#[expect(clippy::uninit_vec)]
fn allocate(bytes: usize) -> Ring {
    let mut storage = Vec::with_capacity(bytes);
    // SAFETY: The capacity is that large. A ring only returns bytes that were written to it, and WebAssembly's memory
    // has no undefined values.
    unsafe { storage.set_len(bytes) };
    Ring::new(storage)
}

/// Returns a socket without buffers, whose window's scale suffices for the largest one.
pub fn new_socket(open: impl FnOnce(&mut Socket<'static>)) -> Socket<'static> {
    // smoltcp chooses a scale that reaches almost twice the size of this buffer.
    let mut socket = Socket::new(allocate(LARGEST_BYTES / 2), allocate(0));
    open(&mut socket);
    *ring(&mut socket, Direction::Receive) = allocate(0);
    socket
}

/// Enlarges the socket's buffer, as far as the budget allows. A receive buffer mustn't have data beyond a gap.
pub fn grow(socket: &mut Socket<'static>, direction: Direction, wanted_bytes: usize) {
    let left = BUDGET_BYTES.saturating_sub(LENT_BYTES.with(|lent| lent[direction as usize].get()));
    let share = 1 << (left / SHARES).max(ASSURED_BYTES).ilog2();
    let bytes = wanted_bytes.next_power_of_two().min(share);
    let old = ring(socket, direction);
    if bytes > old.capacity() {
        let mut larger = allocate(bytes);
        let _ = old.read_allocated(0, larger.enqueue_many(old.len()));
        replace(socket, direction, larger);
    }
}

/// Takes the socket's buffer away, with whatever it contains.
pub fn release(socket: &mut Socket<'static>, direction: Direction) {
    replace(socket, direction, allocate(0));
}

fn replace(socket: &mut Socket<'static>, direction: Direction, new: Ring) {
    let new_bytes = new.capacity();
    let old = std::mem::replace(ring(socket, direction), new);
    LENT_BYTES.with(|lent| lent[direction as usize].update(|bytes| bytes + new_bytes - old.capacity()));
}

fn ring<'a>(socket: &'a mut Socket<'static>, direction: Direction) -> &'a mut Ring {
    let [receive, send] = socket.buffers_mut();
    match direction {
        Direction::Receive => receive,
        Direction::Send => send,
    }
}
