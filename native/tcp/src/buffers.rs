//! Lends buffers to sockets while they hold data, so that an idle connection has none and a busy one has a large one.
//!
//! smoltcp gives a socket two buffers of a fixed size for life. Relying on untouched pages doesn't make large ones
//! cheap: a ring visits all of its pages over time, and transparent huge pages commit them at once. So this file
//! replaces the buffers, which are private fields of a public type. It finds their places in a sample socket, and
//! checks them with smoltcp's own accessors.

use smoltcp::socket::tcp::{Socket, SocketBuffer};
use std::cell::RefCell;
use std::sync::LazyLock;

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

/// Returns the offset of the only word in `value` that is `address`.
fn offset_of<T>(value: &T, address: usize) -> usize {
    let words = std::ptr::from_ref(value).cast::<usize>();
    // SAFETY: The words are within `value`, which is aligned for them. Some are padding, but WebAssembly's memory has
    // no undefined bytes, and the compiler assumes nothing about a volatile read.
    let is_address = |index: &usize| unsafe { words.add(*index).read_volatile() } == address;
    let found: Vec<usize> = (0..size_of::<T>() / size_of::<usize>()).filter(is_address).collect();
    assert_eq!(found.len(), 1);
    found[0] * size_of::<usize>()
}

/// Finds the offsets of the two buffers in a socket. It has to run before padding can contain their addresses.
fn find_offsets() -> [usize; 2] {
    let storage = [1, 2, 3].map(|bytes| vec![0u8; bytes]);
    let addresses = storage.each_ref().map(|bytes| bytes.as_ptr() as usize);
    let [receive, send, sample] = storage.map(Ring::new);
    let within_ring = offset_of(&sample, addresses[2]);
    let mut socket = Socket::new(receive, send);
    let offsets = [0, 1].map(|index| offset_of(&socket, addresses[index]) - within_ring);
    *ring_at(&mut socket, offsets[0]) = with_capacity(4);
    *ring_at(&mut socket, offsets[1]) = with_capacity(5);
    assert_eq!((socket.recv_capacity(), socket.send_capacity()), (4, 5));
    offsets
}

pub static OFFSETS: LazyLock<[usize; 2]> = LazyLock::new(find_offsets);

fn ring_at<'a>(socket: &'a mut Socket<'static>, offset: usize) -> &'a mut Ring {
    // SAFETY: `find_offsets` has found a field of this type there, and the result borrows the whole socket.
    unsafe { &mut *std::ptr::from_mut(socket).byte_add(offset).cast::<Ring>() }
}

pub fn ring<'a>(socket: &'a mut Socket<'static>, direction: Direction) -> &'a mut Ring {
    ring_at(socket, OFFSETS[direction as usize])
}
