//! Lends buffers to sockets while they hold data, so that an idle connection has none and a busy one has a large one.
//!
//! smoltcp gives a socket two buffers of a fixed size for life. Relying on untouched pages doesn't make large ones
//! cheap: a ring visits all of its pages over time, and transparent huge pages commit them at once. So this file
//! replaces the buffers, through the accessor that ../smoltcp.patch adds. That works because a socket keeps no
//! position within them.
//!
//! A stalled connection keeps its buffer. So each gets only what it can use (demand.rs), and only a part of what is
//! left of the budget. The buffers of further connections then shrink gradually.
//!
//! Filling a whole buffer with zeros takes longer than handling a batch of segments. So released buffers are reused, and
//! only their used part is wiped. No buffer holds the bytes of an earlier connection.

use smoltcp::socket::tcp::{Socket, SocketBuffer};
use std::cell::RefCell;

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

/// The buffers of one direction. Their sizes are powers of two.
#[derive(Default)]
struct Pool {
    lent_bytes: usize,
    spare_bytes: usize,
    /// By the logarithm of their size.
    spares: [Vec<Ring>; LARGEST_BYTES.ilog2() as usize + 1],
}

impl Pool {
    fn lend(&mut self, bytes: usize) -> Ring {
        self.lent_bytes += bytes;
        if let Some(spare) = self.spares[bytes.ilog2() as usize].pop() {
            self.spare_bytes -= bytes;
            return spare;
        }
        if self.lent_bytes + self.spare_bytes > BUDGET_BYTES {
            self.spares = Default::default();
            self.spare_bytes = 0;
        }
        Ring::new(vec![0; bytes])
    }

    fn take_back(&mut self, mut ring: Ring) {
        let bytes = ring.capacity();
        let Some(logarithm) = bytes.checked_ilog2() else { return };
        ring.wipe(0);
        self.lent_bytes -= bytes;
        self.spare_bytes += bytes;
        self.spares[logarithm as usize].push(ring);
    }
}

thread_local! {
    static POOLS: RefCell<[Pool; 2]> = RefCell::default();
}

fn with_pool<T>(direction: Direction, work: impl FnOnce(&mut Pool) -> T) -> T {
    POOLS.with_borrow_mut(|pools| work(&mut pools[direction as usize]))
}

fn no_buffer() -> Ring {
    Ring::new(Vec::new())
}

/// Returns a socket without buffers, whose window's scale suffices for the largest one.
pub fn new_socket(open: impl FnOnce(&mut Socket<'static>)) -> Socket<'static> {
    let mut socket = Socket::new(no_buffer(), no_buffer());
    open(&mut socket);
    socket.set_window_scale((LARGEST_BYTES.ilog2() - u16::BITS) as u8);
    socket
}

/// Enlarges the socket's buffer, as far as the budget allows. A receive buffer mustn't have data beyond a gap.
pub fn grow(socket: &mut Socket<'static>, direction: Direction, wanted_bytes: usize) {
    let left = BUDGET_BYTES.saturating_sub(with_pool(direction, |pool| pool.lent_bytes));
    let share = 1 << (left / SHARES).max(ASSURED_BYTES).ilog2();
    let bytes = wanted_bytes.next_power_of_two().min(share);
    let old = ring(socket, direction);
    if bytes > old.capacity() {
        let mut larger = with_pool(direction, |pool| pool.lend(bytes));
        let _ = old.read_allocated(0, larger.enqueue_many(old.len()));
        replace(socket, direction, larger);
    }
}

/// Takes the socket's buffer away, with whatever it contains.
pub fn release(socket: &mut Socket<'static>, direction: Direction) {
    replace(socket, direction, no_buffer());
}

fn replace(socket: &mut Socket<'static>, direction: Direction, new: Ring) {
    let old = std::mem::replace(ring(socket, direction), new);
    with_pool(direction, |pool| pool.take_back(old));
}

fn ring<'a>(socket: &'a mut Socket<'static>, direction: Direction) -> &'a mut Ring {
    let [receive, send] = socket.buffers_mut();
    match direction {
        Direction::Receive => receive,
        Direction::Send => send,
    }
}
