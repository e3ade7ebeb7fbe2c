//! Keeps one host busy at little cost. One thread sends trains into the host, and counts what comes out in another namespace. It copies
//! neither. Only a window of datagrams is on its way, so none are lost. The thread wakes by a timer, which spares the host from waking it.

use std::fs::File;
use std::io::{Error, ErrorKind, Result, Write};
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

use crate::{namespace, options};

/// So many datagrams of an Ethernet's size fit into one train.
const TRAIN: usize = 44;
/// Datagrams on their way: about 6 MB. With less, a host that works on several batches at once would run dry.
const WINDOW: usize = 96 * TRAIN;
/// With this pause, the window allows about 50 Gbit/s.
const PAUSE: Duration = Duration::from_micros(750);
/// After this silence, the missing datagrams are lost.
const QUIET: Duration = Duration::from_secs(1);
const RECEIVE_BUFFER_BYTES: libc::c_int = 64 << 20;

/// One end of the path, and the length that datagrams have there.
pub struct End {
    pub address: SocketAddr,
    pub bytes: usize,
}

struct Sink {
    socket: UdpSocket,
    bytes: usize,
    /// None: the kernel only reports lengths.
    file: Option<File>,
    train: Vec<u8>,
}

impl Sink {
    fn open(netns: &str, end: &End, recording: Option<&str>) -> Result<Self> {
        let socket = namespace::within(netns, || UdpSocket::bind(end.address))?;
        options::set(
            &socket,
            libc::SOL_SOCKET,
            libc::SO_RCVBUFFORCE,
            RECEIVE_BUFFER_BYTES,
        )?;
        options::set(&socket, libc::SOL_UDP, libc::UDP_GRO, 1)?;
        let file = recording.map(File::create).transpose()?;
        let train = vec![0; if file.is_some() { 1 << 16 } else { 0 }];
        Ok(Self {
            socket,
            bytes: end.bytes,
            file,
            train,
        })
    }

    /// Returns how many datagrams of the expected length have arrived since the last call.
    fn drain(&mut self) -> Result<usize> {
        let mut count = 0;
        loop {
            // SAFETY: the kernel writes at most `train.len()` bytes. With MSG_TRUNC, it returns the whole length.
            let length = unsafe {
                libc::recv(
                    self.socket.as_raw_fd(),
                    self.train.as_mut_ptr().cast(),
                    self.train.len(),
                    libc::MSG_TRUNC | libc::MSG_DONTWAIT,
                )
            };
            let Ok(length) = usize::try_from(length) else {
                let error = Error::last_os_error();
                return match error.kind() {
                    ErrorKind::WouldBlock => Ok(count),
                    _ => Err(error),
                };
            };
            let whole = length / self.bytes;
            if let Some(file) = &mut self.file {
                file.write_all(&self.train[..whole * self.bytes])?;
            }
            count += whole;
        }
    }
}

/// Sends the file's train with this number. The kernel refers to the file's pages instead of copying them.
fn send_train(socket: &UdpSocket, file: &File, number: usize, train_bytes: usize) -> Result<()> {
    let mut offset = (number * train_bytes) as libc::off_t;
    // SAFETY: both descriptors are open, and the kernel only writes to `offset`.
    let sent = unsafe {
        libc::sendfile(
            socket.as_raw_fd(),
            file.as_raw_fd(),
            &raw mut offset,
            train_bytes,
        )
    };
    usize::try_from(sent)
        .map(drop)
        .map_err(|_| Error::last_os_error())
}

/// Sends `count` datagrams to `entrance`, from the file at `path`, which is repeated if necessary. Receives them at `exit` in the namespace
/// `netns`, and writes them to the file `recording`.
pub fn run(
    path: &str,
    count: usize,
    entrance: &End,
    netns: &str,
    exit: &End,
    recording: Option<&str>,
) -> Result<String> {
    let mut sink = Sink::open(netns, exit, recording)?;
    let source = crate::blast::connected(entrance.address)?;
    let segment = entrance.bytes as libc::c_int;
    options::set(&source, libc::SOL_UDP, libc::UDP_SEGMENT, segment)?;
    let file = File::open(path)?;
    let train_bytes = TRAIN * entrance.bytes;
    let trains = file.metadata()?.len() as usize / train_bytes;
    if trains == 0 {
        return Err(Error::other("the file is shorter than one train"));
    }
    let total = count - count % TRAIN;

    let started = Instant::now();
    let mut last_arrival = started;
    let mut sent = 0;
    let mut received = 0;
    // A recording may contain a few datagrams that the host keeps to itself, so the last train isn't awaited.
    while received + TRAIN < total {
        while sent < total.min(received + WINDOW) {
            send_train(&source, &file, sent / TRAIN % trains, train_bytes)?;
            sent += TRAIN;
        }
        std::thread::sleep(PAUSE);
        let arrived = sink.drain()?;
        received += arrived;
        if arrived > 0 {
            last_arrival = Instant::now();
        } else if last_arrival.elapsed() > QUIET {
            return Err(Error::other(format!(
                "only {received} of {sent} datagrams have arrived"
            )));
        }
    }
    let seconds = started.elapsed().as_secs_f64();
    Ok(format!(
        "{{\"received\":{received},\"seconds\":{seconds:.6}}}"
    ))
}
