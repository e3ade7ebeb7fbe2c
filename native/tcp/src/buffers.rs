//! Lends buffers to sockets while they hold data, so that an idle connection has none and a busy one has a large one.
//!
//! smoltcp gives a socket two buffers of a fixed size for life. Relying on untouched pages doesn't make large ones
//! cheap: a ring visits all of its pages over time, and transparent huge pages commit them at once. So this file
//! replaces the buffers, through the accessor that ../smoltcp.patch adds. That works because a socket keeps no
//! position within them, and only derives its window's scale from the first receive buffer.

use smoltcp::socket::tcp::{Socket, SocketBuffer};
use std::cell::RefCell;

pub type Ring = SocketBuffer<'static>;

/// Enough for 400 Mbit/s at a round-trip time of 20 ms.
pub const LARGE_BYTES: usize = 1 << 20;
/// The most that a connection gets while all large buffers are in use.
pub const SMALL_BYTES: usize = 1 << 15;
/// The number of large buffers for each direction.
const LARGE_COUNT: usize = 32;

#[derive(Clone, Copy)]
pub enum Direction {
    Receive,
    Send,
}

#[derive(Default)]
struct Pool {
    free: Vec<Ring>,
    lent: usize,
}

thread_local! {
    static POOLS: RefCell<[Pool; 2]> = RefCell::default();
}

pub fn with_capacity(bytes: usize) -> Ring {
    Ring::new(vec![0; bytes])
}

/// Takes new pages, which cost no memory until they are used. The allocator would write zeros to all of them.
fn new_large() -> Ring {
    const PAGE_BYTES: usize = 1 << 16;
    let first_page = core::arch::wasm32::memory_grow::<0>(LARGE_BYTES / PAGE_BYTES);
    assert_ne!(first_page, usize::MAX);
    // SAFETY: The pages are new and zeroed, the allocator doesn't know them, and memory never shrinks.
    Ring::new(unsafe { std::slice::from_raw_parts_mut((first_page * PAGE_BYTES) as *mut u8, LARGE_BYTES) })
}

/// Returns a large buffer, even if that exceeds their number.
pub fn large(direction: Direction) -> Ring {
    POOLS.with_borrow_mut(|pools| {
        let pool = &mut pools[direction as usize];
        pool.lent += 1;
        pool.free.pop().unwrap_or_else(new_large)
    })
}

/// Returns a large buffer, or a small one if all of those are in use.
pub fn largest(direction: Direction) -> Ring {
    let is_free = POOLS.with_borrow(|pools| pools[direction as usize].lent < LARGE_COUNT);
    if is_free { large(direction) } else { with_capacity(SMALL_BYTES) }
}

/// Takes the socket's buffer away, with whatever it contains.
pub fn release(socket: &mut Socket<'static>, direction: Direction) {
    let mut old = std::mem::replace(ring(socket, direction), with_capacity(0));
    if old.capacity() == LARGE_BYTES {
        old.clear();
        POOLS.with_borrow_mut(|pools| {
            pools[direction as usize].lent -= 1;
            pools[direction as usize].free.push(old);
        });
    }
}

pub fn ring<'a>(socket: &'a mut Socket<'static>, direction: Direction) -> &'a mut Ring {
    let [receive, send] = socket.buffers_mut();
    match direction {
        Direction::Receive => receive,
        Direction::Send => send,
    }
}
