//! A link with a rate, a delay, a drop-tail queue, loss and reordering, for kernels without netem. It carries frames between the TAPs `ta`
//! and `tb`, which must exist. Each line on stdin changes the link, and is answered with `ready`:
//!
//!   MBIT DELAY_MS QUEUE_KB LOSS REORDERING        the delay is for one direction; the last two are probabilities

use std::collections::VecDeque;
use std::fs::File;
use std::io::{Error, ErrorKind, Read, Result, Write};
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

use crate::{tap, until};

const FRAME_MAX: usize = 1600;

#[derive(Default)]
struct Shape {
    bytes_per_second: f64,
    delay: Duration,
    queue_bytes: f64,
    loss: f64,
    reordering: f64,
}

impl Shape {
    fn parse(text: &str) -> Option<Self> {
        let words = text.split_whitespace().map(|word| word.parse().ok());
        let numbers: Vec<f64> = words.collect::<Option<_>>()?;
        let [mbit, delay_ms, queue_kb, loss, reordering] = numbers[..] else {
            return None;
        };
        (mbit > 0.0).then_some(Self {
            bytes_per_second: mbit * 125e3,
            delay: Duration::try_from_secs_f64(delay_ms / 1e3).ok()?,
            queue_bytes: queue_kb * 1e3,
            loss,
            reordering,
        })
    }
}

fn happens(probability: f64) -> bool {
    // SAFETY: no arguments, and only one thread calls it.
    unsafe { libc::drand48() < probability }
}

struct Direction {
    /// The frames on their way, and when each arrives.
    frames: VecDeque<Vec<u8>>,
    arrivals: VecDeque<Instant>,
    /// When the queue will be empty.
    busy_until: Instant,
}

impl Direction {
    fn new() -> Self {
        Self {
            frames: VecDeque::new(),
            arrivals: VecDeque::new(),
            busy_until: Instant::now(),
        }
    }

    /// Queues or drops all frames that the TAP has.
    fn receive(&mut self, mut from: &File, shape: &Shape) {
        let mut frame = [0; FRAME_MAX];
        while let Ok(length) = from.read(&mut frame) {
            let now = Instant::now();
            self.busy_until = self.busy_until.max(now);
            let queued = (self.busy_until - now).as_secs_f64() * shape.bytes_per_second;
            if queued >= shape.queue_bytes || happens(shape.loss) {
                continue;
            }
            self.busy_until += Duration::from_secs_f64(length as f64 / shape.bytes_per_second);
            self.arrivals.push_back(self.busy_until + shape.delay);
            self.frames.push_back(frame[..length].to_vec());
            let count = self.frames.len();
            if count > 1 && happens(shape.reordering) {
                self.frames.swap(count - 2, count - 1);
            }
        }
    }

    /// Writes the frames that are due. Returns when the next one is.
    fn deliver(&mut self, mut to: &File) -> Option<Instant> {
        while *self.arrivals.front()? <= Instant::now() {
            self.arrivals.pop_front();
            // An interface that is down loses the frame.
            let _ = to.write(&self.frames.pop_front()?);
        }
        self.arrivals.front().copied()
    }
}

/// Sleeps until a TAP or stdin is readable, or until `due`. Reports whether stdin is.
fn wait(taps: &[File; 2], due: Option<Instant>) -> bool {
    let mut watched = [0, taps[0].as_raw_fd(), taps[1].as_raw_fd()].map(|fd| libc::pollfd {
        fd,
        events: libc::POLLIN,
        revents: 0,
    });
    let left = due.map_or(Duration::from_secs(1), |due| {
        due.saturating_duration_since(Instant::now())
    });
    let timeout = libc::timespec {
        tv_sec: left.as_secs() as libc::time_t,
        tv_nsec: left.subsec_nanos().into(),
    };
    // SAFETY: the array has three entries, and both it and the timeout outlive the call.
    unsafe { libc::ppoll(watched.as_mut_ptr(), 3, &timeout, std::ptr::null()) };
    watched[0].revents != 0
}

pub fn run() -> Result<String> {
    let taps = [tap::open("ta", 0)?, tap::open("tb", 0)?];
    let mut directions = [Direction::new(), Direction::new()];
    // Until the first line, the queue has no room.
    let mut shape = Shape::default();
    // SAFETY: takes an integer. Each run loses other frames.
    unsafe { libc::srand48(std::process::id().into()) };
    loop {
        for (direction, from) in directions.iter_mut().zip(&taps) {
            direction.receive(from, &shape);
        }
        let next = [
            directions[0].deliver(&taps[1]),
            directions[1].deliver(&taps[0]),
        ];
        if wait(&taps, next.into_iter().flatten().min()) {
            let mut text = String::new();
            if std::io::stdin().read_line(&mut text)? == 0 {
                return Ok("{}".into());
            }
            let complaint = format!("{text:?} isn't MBIT DELAY_MS QUEUE_KB LOSS REORDERING");
            shape = Shape::parse(&text).ok_or(Error::new(ErrorKind::InvalidInput, complaint))?;
            until::say_ready()?;
        }
    }
}
