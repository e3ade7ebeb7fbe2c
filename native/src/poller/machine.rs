// A port that is the NIC of a virtual machine. Its frames have no virtio-net header, so there are no super-frames and no unfinished
// checksums in either direction. The program that runs the machine chooses between two sockets:
//
//   datagram   one frame each. It survives a restart of the daemon, since the next one binds the same path
//   stream     the frame's length in four bytes, big-endian, and the frame. The latest connection counts
//
// Frames to the machine go to the stream if there is a connection. Otherwise they go to the socket that the machine has last sent from, or to
// the one beside ours that QEMU is told to bind.
//
// The machine's owner can put anything at that path, and the daemon has more rights than he has. So before a socket there gets frames, it is
// opened without following links, and must belong to the owner.

use std::cell::RefCell;
use std::ffi::OsStr;
use std::fs::OpenOptions;
use std::mem::{MaybeUninit, size_of, zeroed};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::errno::Errno;

use super::cut::Train;
use super::refused_trains::RefusedTrains;
use crate::node::error::{SystemError, SystemResult, check};
use crate::sockets::machine::{BUFFER_BYTES, as_user, bound, unix_name};
use crate::sockets::{open, set_buffers};

const STREAM_EXTENSION: &str = "stream";
/// For the socket that QEMU binds.
const PEER_EXTENSION: &str = "machine";
/// A machine has one connection.
const BACKLOG: libc::c_int = 4;
/// Pause between attempts to find an absent machine.
const PATIENCE: Duration = Duration::from_millis(100);
/// Longer frames end a connection, as in QEMU (net/stream_data.c: NET_BUFSIZE).
const FRAME_MAX: usize = 4096 + 65536;
const INPUT_BYTES: usize = 2 * FRAME_MAX;
const LENGTH_BYTES: usize = 4;
/// An Ethernet header. Anything shorter isn't a frame, such as the greeting of some programs ("VFKT").
const FRAME_MIN: usize = 14;

pub struct Machine {
    /// Waits for connections, in the same folder as the datagram socket: "eth0.datagram" -> "eth0.stream".
    listener: OwnedFd,
    state: RefCell<State>,
}

struct State {
    owner_uid: u32,
    /// The path of the machine's datagram socket, if it has one.
    peer: PathBuf,
    channel: Option<Channel>,
    tried: Option<Instant>,
    stream: Option<Stream>,
}

/// How datagrams reach the machine.
enum Channel {
    /// Through a socket that is connected to the machine's.
    Connected(OwnedFd),
    /// Through our own socket, because the machine's is connected to that and refuses others. The name refers to the open file.
    Named { _file: OwnedFd, name: libc::sockaddr_un, length: libc::socklen_t },
}

struct Stream {
    socket: OwnedFd,
    /// Received but not yet processed: the bytes from `first` to `end`.
    input: Box<[u8]>,
    first: usize,
    end: usize,
    /// The rest of a frame that didn't fit into the socket's buffer.
    output: Vec<u8>,
    iovecs: Vec<libc::iovec>,
}

impl Machine {
    /// `datagrams` is bound to a path.
    pub fn new(datagrams: &OwnedFd) -> SystemResult<Self> {
        let path = path_of(datagrams)?;
        let metadata = std::fs::symlink_metadata(&path)
            .map_err(|error| SystemError::io("stat", path.to_string_lossy(), &error))?;
        let owner_uid = metadata.uid();
        let listener = bound(libc::SOCK_STREAM, &path.with_extension(STREAM_EXTENSION), owner_uid)?;
        // SAFETY: no pointers; the descriptor is open.
        check(unsafe { libc::listen(listener.as_raw_fd(), BACKLOG) }, "listen", &path.to_string_lossy())?;
        let peer = path.with_extension(PEER_EXTENSION);
        let state = State { owner_uid, peer, channel: None, tried: None, stream: None };
        Ok(Self { listener, state: RefCell::new(state) })
    }

    pub fn listener(&self) -> &OwnedFd {
        &self.listener
    }

    /// Accepts the next connection, which replaces the previous one. Returns its descriptor.
    pub fn accept(&self) -> Option<RawFd> {
        let flags = libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;
        // SAFETY: the pointers are null, because the address isn't needed.
        let raw =
            unsafe { libc::accept4(self.listener.as_raw_fd(), std::ptr::null_mut(), std::ptr::null_mut(), flags) };
        if raw < 0 {
            return None;
        }
        // SAFETY: it was just created, and nothing else has it.
        let socket = unsafe { OwnedFd::from_raw_fd(raw) };
        let _ = set_buffers(raw, BUFFER_BYTES, BUFFER_BYTES, "a machine's connection");
        let input = vec![0; INPUT_BYTES].into_boxed_slice();
        let stream = Stream { socket, input, first: 0, end: 0, output: Vec::new(), iovecs: Vec::new() };
        self.state.borrow_mut().stream = Some(stream);
        Some(raw)
    }

    /// Writes the next frame to `to`, which has `room` bytes. Returns its length, or 0 if there is none.
    ///
    /// # Safety
    /// `to` must be valid for writes of `room` bytes.
    pub unsafe fn receive(&self, datagrams: RawFd, to: *mut u8, room: usize) -> Result<usize, Errno> {
        let state = &mut *self.state.borrow_mut();
        if let Some(stream) = &mut state.stream {
            // SAFETY: the caller's promise.
            match unsafe { stream.receive(to, room) } {
                Ok(0) => {}
                Ok(length) => return Ok(length),
                Err(_) => state.stream = None,
            }
        }
        loop {
            let mut name = MaybeUninit::<libc::sockaddr_un>::zeroed();
            let mut length = size_of::<libc::sockaddr_un>() as libc::socklen_t;
            // SAFETY: the kernel writes at most `room` bytes to `to` and `length` bytes to `name`.
            let got = unsafe {
                libc::recvfrom(datagrams, to.cast(), room, libc::MSG_DONTWAIT, name.as_mut_ptr().cast(), &mut length)
            };
            let got = usize::try_from(got).map_err(|_| Errno::last())?;
            // SAFETY: it was zeroed, and all bytes are valid.
            state.note_sender(&unsafe { name.assume_init() }, length);
            if got >= FRAME_MIN {
                return Ok(got);
            }
        }
    }

    /// Reports whether a frame is waiting that epoll doesn't know about.
    pub fn has_frame(&self) -> bool {
        self.state.borrow().stream.as_ref().is_some_and(|stream| stream.next_length().is_some_and(|next| next.is_whole))
    }

    /// Sends a train of frames with `segment` bytes each, except for the last.
    pub fn send(
        &self,
        datagrams: RawFd,
        pieces: &mut [libc::iovec],
        segment: usize,
        refused: &mut RefusedTrains,
        calls: &mut u64,
    ) -> Result<(), Errno> {
        let state = &mut *self.state.borrow_mut();
        if let Some(stream) = &mut state.stream {
            *calls += 1;
            match stream.send(pieces, segment) {
                Err(errno) if errno != Errno::EAGAIN => state.stream = None,
                sent => return sent,
            }
        }
        // The first attempt may find that the machine was restarted, or that it only accepts frames from our own socket.
        for _ in 0..3 {
            let channel = state.channel()?;
            // SAFETY: integers and pointers; all zero is valid.
            let mut train: libc::msghdr = unsafe { zeroed() };
            train.msg_iov = pieces.as_mut_ptr();
            train.msg_iovlen = pieces.len();
            let fd = match channel {
                Channel::Connected(socket) => socket.as_raw_fd(),
                Channel::Named { name, length, .. } => {
                    train.msg_name = (&raw mut *name).cast();
                    train.msg_namelen = *length;
                    datagrams
                }
            };
            match refused.send(fd, &train, segment, calls) {
                Err(Errno::ECONNREFUSED | Errno::ENOTCONN | Errno::ECONNRESET | Errno::ENOENT) => {
                    state.channel = None;
                    state.tried = None;
                }
                Err(Errno::EPERM) if matches!(state.channel, Some(Channel::Connected(_))) => state.name()?,
                sent => return sent,
            }
        }
        Err(Errno::ENOTCONN)
    }

    /// The connection's descriptor if the rest of a frame has yet to be sent.
    pub fn stalled(&self) -> Option<RawFd> {
        let state = self.state.borrow();
        state.stream.as_ref().filter(|stream| !stream.output.is_empty()).map(|stream| stream.socket.as_raw_fd())
    }

    /// Sends the rest of a frame. Returns the connection's descriptor if everything has been sent.
    pub fn resume(&self) -> Option<RawFd> {
        let state = &mut *self.state.borrow_mut();
        let stream = state.stream.as_mut().filter(|stream| !stream.output.is_empty())?;
        match stream.send_rest() {
            Ok(()) => Some(stream.socket.as_raw_fd()),
            Err(Errno::EAGAIN) => None,
            Err(_) => {
                state.stream = None;
                None
            }
        }
    }
}

impl State {
    /// Records the path from which the machine sends, if it has one.
    fn note_sender(&mut self, name: &libc::sockaddr_un, length: libc::socklen_t) {
        let Some(path) = path_in(name, length).filter(|path| path.is_absolute()) else { return };
        if path != self.peer {
            self.peer = path.to_owned();
            self.channel = None;
        }
        if self.channel.is_none() {
            self.tried = None;
        }
    }

    /// How datagrams reach the machine. Looks for it if that isn't known, but not too often.
    fn channel(&mut self) -> Result<&mut Channel, Errno> {
        if self.channel.is_none() {
            if self.tried.is_some_and(|tried| tried.elapsed() < PATIENCE) {
                return Err(Errno::ENOTCONN);
            }
            self.tried = Some(Instant::now());
            // The name only refers to the file while that is open.
            let (_file, name, length) = self.find()?;
            let socket =
                open(libc::AF_UNIX, libc::SOCK_DGRAM | libc::SOCK_NONBLOCK, 0, "").map_err(|error| error.errno)?;
            let _ = set_buffers(socket.as_raw_fd(), 0, BUFFER_BYTES, "");
            // SAFETY: the kernel reads `length` bytes of `name`.
            let result = unsafe { libc::connect(socket.as_raw_fd(), (&raw const name).cast(), length) };
            match Errno::result(result) {
                Ok(_) => self.channel = Some(Channel::Connected(socket)),
                Err(Errno::EPERM) => self.name()?,
                Err(_) => return Err(Errno::ENOTCONN),
            }
        }
        self.channel.as_mut().ok_or(Errno::ENOTCONN)
    }

    fn name(&mut self) -> Result<(), Errno> {
        let (file, name, length) = self.find()?;
        self.channel = Some(Channel::Named { _file: file, name, length });
        Ok(())
    }

    /// Opens the machine's socket as a file, and returns a name that refers to exactly this socket.
    fn find(&self) -> Result<(OwnedFd, libc::sockaddr_un, libc::socklen_t), Errno> {
        let flags = libc::O_PATH | libc::O_NOFOLLOW | libc::O_CLOEXEC;
        let opened = as_user(self.owner_uid, || OpenOptions::new().read(true).custom_flags(flags).open(&self.peer));
        let file = opened.map_err(|_| Errno::ENOTCONN)?;
        let metadata = file.metadata().map_err(|_| Errno::ENOTCONN)?;
        if !metadata.file_type().is_socket() || (metadata.uid() != self.owner_uid && metadata.uid() != 0) {
            return Err(Errno::ENOTCONN);
        }
        let path = format!("/proc/self/fd/{}", file.as_raw_fd());
        let (name, length) = unix_name(Path::new(&path)).ok_or(Errno::ENAMETOOLONG)?;
        Ok((file.into(), name, length))
    }
}

/// The next frame of a stream, starting with its first byte.
struct Next {
    first: usize,
    length: usize,
    is_whole: bool,
}

impl Stream {
    fn next_length(&self) -> Option<Next> {
        let first = self.first + LENGTH_BYTES;
        let header = self.input.get(self.first..first).filter(|_| first <= self.end)?;
        let length = u32::from_be_bytes(header.try_into().ok()?) as usize;
        Some(Next { first, length, is_whole: length <= FRAME_MAX && first + length <= self.end })
    }

    /// # Safety
    /// `to` must be valid for writes of `room` bytes.
    unsafe fn receive(&mut self, to: *mut u8, room: usize) -> Result<usize, Errno> {
        loop {
            match self.next_length() {
                Some(Next { length, .. }) if length > FRAME_MAX => return Err(Errno::EPROTO),
                Some(Next { first, length, is_whole: true }) => {
                    self.first = first + length;
                    if !(FRAME_MIN..=room).contains(&length) {
                        continue;
                    }
                    // SAFETY: the frame is within `input`, and `length` is at most `room`.
                    unsafe { std::ptr::copy_nonoverlapping(self.input[first..].as_ptr(), to, length) };
                    return Ok(length);
                }
                _ => {}
            }
            // This leaves enough room for the rest of the longest frame.
            self.input.copy_within(self.first..self.end, 0);
            self.end -= self.first;
            self.first = 0;
            let free = &mut self.input[self.end..];
            // SAFETY: the kernel writes no more bytes than are free.
            let got = unsafe {
                libc::recv(self.socket.as_raw_fd(), free.as_mut_ptr().cast(), free.len(), libc::MSG_DONTWAIT)
            };
            match usize::try_from(got) {
                Ok(0) => return Err(Errno::ECONNRESET),
                Ok(got) => self.end += got,
                Err(_) if Errno::last() == Errno::EAGAIN => return Ok(0),
                Err(_) => return Err(Errno::last()),
            }
        }
    }

    fn send(&mut self, pieces: &[libc::iovec], segment: usize) -> Result<(), Errno> {
        self.send_rest()?;
        let mut train = Train::new(pieces, segment);
        let mut lengths = [[0_u8; LENGTH_BYTES]; super::FRAMES_PER_TRAIN];
        self.iovecs.clear();
        let mut frames = 0;
        while !train.is_empty() {
            let header = lengths.get_mut(frames).ok_or(Errno::EMSGSIZE)?;
            frames += 1;
            let at = self.iovecs.len();
            self.iovecs.push(libc::iovec { iov_base: header.as_mut_ptr().cast(), iov_len: LENGTH_BYTES });
            let length = train.take(&mut self.iovecs);
            *header = (length as u32).to_be_bytes();
            debug_assert!(self.iovecs.len() > at + 1);
        }
        let sent = self.write(&self.iovecs)?;
        self.keep_rest(sent);
        Ok(())
    }

    fn write(&self, pieces: &[libc::iovec]) -> Result<usize, Errno> {
        // SAFETY: integers and pointers; all zero is valid.
        let mut message: libc::msghdr = unsafe { zeroed() };
        message.msg_iov = pieces.as_ptr().cast_mut();
        message.msg_iovlen = pieces.len();
        let flags = libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL;
        // SAFETY: the pieces are valid, and the kernel only reads them.
        let sent = unsafe { libc::sendmsg(self.socket.as_raw_fd(), &message, flags) };
        usize::try_from(sent).map_err(|_| Errno::last())
    }

    /// Keeps the rest of the frame that was started. Frames after it are lost, as with any full queue.
    fn keep_rest(&mut self, sent: usize) {
        let mut before = 0;
        let mut missing = 0; // of the frame that the piece belongs to
        for piece in &self.iovecs {
            let is_header = missing == 0;
            if is_header {
                if before >= sent {
                    return;
                }
                // SAFETY: a header of `send`, which is LENGTH_BYTES long.
                let header = unsafe { piece.iov_base.cast::<[u8; LENGTH_BYTES]>().read() };
                missing = u32::from_be_bytes(header) as usize;
            } else {
                missing -= piece.iov_len;
            }
            let skipped = sent.saturating_sub(before).min(piece.iov_len);
            before += piece.iov_len;
            if skipped < piece.iov_len {
                // SAFETY: the piece is valid for its length, and `skipped` is less.
                let rest = unsafe {
                    std::slice::from_raw_parts(piece.iov_base.cast::<u8>().add(skipped), piece.iov_len - skipped)
                };
                self.output.extend_from_slice(rest);
            }
        }
    }

    fn send_rest(&mut self) -> Result<(), Errno> {
        while !self.output.is_empty() {
            let rest = libc::iovec { iov_base: self.output.as_mut_ptr().cast(), iov_len: self.output.len() };
            let sent = self.write(&[rest])?;
            self.output.drain(..sent);
        }
        Ok(())
    }
}

/// The path to which a socket is bound.
fn path_of(socket: &OwnedFd) -> SystemResult<PathBuf> {
    let object = format!("descriptor {}", socket.as_raw_fd());
    // SAFETY: integers and bytes; all zero is valid.
    let mut name: libc::sockaddr_un = unsafe { zeroed() };
    let mut length = size_of::<libc::sockaddr_un>() as libc::socklen_t;
    // SAFETY: the kernel writes at most `length` bytes, the size of `name`.
    check(
        unsafe { libc::getsockname(socket.as_raw_fd(), (&raw mut name).cast(), &mut length) },
        "getsockname",
        &object,
    )?;
    path_in(&name, length).map(Path::to_owned).ok_or_else(|| SystemError::new("getsockname", object, Errno::EINVAL))
}

/// The path in an address of `length` bytes. None if there is none.
fn path_in(name: &libc::sockaddr_un, length: libc::socklen_t) -> Option<&Path> {
    let length = (length as usize).checked_sub(size_of::<libc::sa_family_t>())?.min(name.sun_path.len());
    // SAFETY: `length` bytes of the array, as unsigned ones.
    let bytes = unsafe { std::slice::from_raw_parts(name.sun_path.as_ptr().cast::<u8>(), length) };
    let path = bytes.split(|byte| *byte == 0).next().filter(|path| !path.is_empty())?;
    Some(Path::new(OsStr::from_bytes(path)))
}
