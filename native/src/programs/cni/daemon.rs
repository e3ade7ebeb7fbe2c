// One request to the daemon, by HTTP/1.0 on its Unix socket: that version has neither chunks nor connections that stay open.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// No command takes this long, even if it waits for a DHCP server. If the daemon hangs, the runtime must not hang too.
const ANSWER_MAX: Duration = Duration::from_secs(110);

pub struct Answer {
    /// The HTTP status.
    pub status: u16,
    pub body: String,
}

pub enum Failure {
    /// No daemon received the request.
    Away(io::Error),
    /// The connection ended without an answer, so the daemon may have carried out the request.
    Broken(io::Error),
}

pub fn ask(socket: &Path, route: &str, body: &str) -> Result<Answer, Failure> {
    let mut stream = UnixStream::connect(socket).map_err(Failure::Away)?;
    exchange(&mut stream, route, body).map_err(Failure::Broken)
}

fn exchange(stream: &mut UnixStream, route: &str, body: &str) -> io::Result<Answer> {
    stream.set_read_timeout(Some(ANSWER_MAX))?;
    let head = format!("POST {route} HTTP/1.0\r\nContent-Length: {}\r\n\r\n", body.len());
    // A daemon that refuses the request may answer before reading all of it.
    let written = stream.write_all((head + body).as_bytes());
    let mut answer = Vec::new();
    let read = stream.read_to_end(&mut answer);
    if let Some(answer) = parse(&String::from_utf8_lossy(&answer)) {
        return Ok(answer);
    }
    written?;
    read?;
    Err(io::Error::other("the answer is incomplete"))
}

fn parse(answer: &str) -> Option<Answer> {
    let (head, body) = answer.split_once("\r\n\r\n")?;
    let mut lines = head.lines();
    let status = lines.next()?.split(' ').nth(1)?.parse().ok()?;
    let length = lines
        .filter_map(|line| line.split_once(':'))
        .find(|(name, _)| name.eq_ignore_ascii_case("content-length"))
        .and_then(|(_, value)| value.trim().parse::<usize>().ok())?;
    (body.len() == length).then(|| Answer { status, body: body.to_owned() })
}
