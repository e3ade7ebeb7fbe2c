// The few DNS messages that the helper reads and writes itself. They are the same as in src/dns/message.ts and answer.ts.

pub const HEADER_BYTES: usize = 12;
const UDP_BYTES_MIN: usize = 512;
const UDP_BYTES_MAX: usize = 65507;
const EDNS_BYTES: u16 = 1232;
const OPT_BYTES: usize = 11;
/// Type, class, TTL and length.
const RECORD_FIXED_BYTES: usize = 10;
const LABEL_BYTES_MAX: usize = 63;
const NAME_BYTES_MAX: usize = 255;
const POINTER: u8 = 0xc0;

pub const NOERROR: u8 = 0;
const FORMERR: u8 = 1;
pub const SERVFAIL: u8 = 2;
pub const NXDOMAIN: u8 = 3;
const NOTIMP: u8 = 4;
pub const REFUSED: u8 = 5;

pub const A: u16 = 1;
pub const PTR: u16 = 12;
pub const AAAA: u16 = 28;
const OPT: u16 = 41;
pub const SVCB: u16 = 64;
pub const HTTPS: u16 = 65;
const IXFR: u16 = 251;
const AXFR: u16 = 252;
pub const ANY: u16 = 255;
const CLASS_IN: u16 = 1;

const RESPONSE: u16 = 0x8000;
const OPCODE: u16 = 0x7800;
const TRUNCATED: u16 = 0x0200;
const RECURSION_DESIRED: u16 = 0x0100;
const RECURSION_AVAILABLE: u16 = 0x0080;
const AUTHENTIC_DATA: u16 = 0x0020;
const CHECKING_DISABLED: u16 = 0x0010;
const DNSSEC_OK: u16 = 0x8000;

/// A type and its data. The name is the question's.
pub type Record<'a> = (u16, &'a [u8]);

pub struct Query {
    id: u16,
    flags: u16,
    /// Name, type and class as received.
    question: Vec<u8>,
    pub kind: u16,
    /// The size that the client accepts, and its flags.
    edns: Option<(u16, u16)>,
}

fn u16_at(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_be_bytes(bytes.get(at..at + 2)?.try_into().ok()?))
}

/// Reports whether a message gets an answer at all.
pub fn is_query(bytes: &[u8]) -> bool {
    bytes.len() >= HEADER_BYTES && u16_at(bytes, 2).is_some_and(|flags| flags & RESPONSE == 0)
}

pub fn rcode_of(answer: &[u8]) -> u8 {
    answer.get(3).map_or(SERVFAIL, |byte| byte & 0xf)
}

/// The position after the name at `at`.
fn skip_name(bytes: &[u8], mut at: usize) -> Option<usize> {
    loop {
        match *bytes.get(at)? {
            0 => return Some(at + 1),
            POINTER.. => return Some(at + 2),
            length => at += 1 + usize::from(length),
        }
    }
}

/// For each of `count` records from `at`: the position after its name, and its end.
fn records(bytes: &[u8], mut at: usize, count: usize) -> Option<Vec<(usize, usize)>> {
    let next = |_| {
        let fixed = skip_name(bytes, at)?;
        at = fixed + RECORD_FIXED_BYTES + usize::from(u16_at(bytes, fixed + 8)?);
        (at <= bytes.len()).then_some((fixed, at))
    };
    (0..count).map(next).collect()
}

impl Query {
    /// The error is the answer to a query that is malformed, or that no resolver of Weft serves.
    pub fn parse(bytes: &[u8]) -> Result<Self, Vec<u8>> {
        let field = |at| u16_at(bytes, at).unwrap_or(0);
        let mut query = Self { id: field(0), flags: field(2), question: Vec::new(), kind: 0, edns: None };
        let read = if query.flags & OPCODE == 0 { query.read(bytes).unwrap_or(FORMERR) } else { NOTIMP };
        if read == NOERROR { Ok(query) } else { Err(query.failure(read)) }
    }

    /// Returns the response code. None: it is malformed.
    fn read(&mut self, bytes: &[u8]) -> Option<u8> {
        let mut end = HEADER_BYTES;
        loop {
            let length = usize::from(*bytes.get(end)?);
            end += 1 + length;
            if length > LABEL_BYTES_MAX || end - HEADER_BYTES > NAME_BYTES_MAX || u16_at(bytes, 4)? != 1 {
                return None;
            }
            if length == 0 {
                break;
            }
        }
        self.question = bytes.get(HEADER_BYTES..end + 4)?.to_vec();
        self.kind = u16_at(bytes, end)?;
        let count = [6, 8, 10].iter().filter_map(|at| u16_at(bytes, *at)).map(usize::from).sum();
        for (at, _) in records(bytes, end + 4, count)? {
            if u16_at(bytes, at)? != OPT {
                continue;
            }
            // A second one, or a later version.
            if self.edns.is_some() || bytes[at + 5] != 0 {
                return None;
            }
            self.edns = Some((u16_at(bytes, at + 2)?, u16_at(bytes, at + 6)? & DNSSEC_OK));
        }
        let is_served = [CLASS_IN, ANY].contains(&u16_at(bytes, end + 2)?) && ![AXFR, IXFR].contains(&self.kind);
        Some(if is_served { NOERROR } else { REFUSED })
    }

    /// In lower case, without the final dot. Bytes that could be mistaken for a separator are escaped (`\046`).
    pub fn name(&self) -> String {
        let (mut text, mut rest) = (String::new(), &self.question[..]);
        while let [length @ 1..=u8::MAX, after @ ..] = rest {
            let label;
            (label, rest) = after.split_at(usize::from(*length));
            if !text.is_empty() {
                text.push('.');
            }
            for byte in label {
                if byte.is_ascii_graphic() && !b".\\".contains(byte) {
                    text.push(char::from(byte.to_ascii_lowercase()));
                } else {
                    text.push_str(&format!("\\{byte:03}"));
                }
            }
        }
        text
    }

    fn message(&self, header: [u16; 4], body: &[u8], edns_bytes: impl Fn(u16) -> u16) -> Vec<u8> {
        let counts = [0, u16::from(self.edns.is_some())];
        let mut bytes: Vec<u8> = header.iter().chain(&counts).flat_map(|field| field.to_be_bytes()).collect();
        bytes.extend(&self.question);
        bytes.extend(body);
        if let Some((size, flags)) = self.edns {
            bytes.push(0);
            bytes.extend([OPT, edns_bytes(size), 0, flags, 0].iter().flat_map(|field| field.to_be_bytes()));
        }
        bytes
    }

    /// The query for another server, without options that only concern one hop. With a fixed id, it identifies all that an answer depends on.
    pub fn forwarded(&self, id: u16) -> Vec<u8> {
        let flags = self.flags & (RECURSION_DESIRED | AUTHENTIC_DATA | CHECKING_DISABLED);
        self.message([id, flags, 1, 0], &[], |size| size)
    }

    /// Reports whether `bytes` answers the query that was forwarded with this id.
    pub fn is_answered_by(&self, bytes: &[u8], id: u16) -> bool {
        let echoed = bytes.get(HEADER_BYTES..HEADER_BYTES + self.question.len());
        u16_at(bytes, 0) == Some(id)
            && u16_at(bytes, 2).is_some_and(|flags| flags & RESPONSE != 0)
            && u16_at(bytes, 4) == Some(1)
            && echoed.is_some_and(|question| question.eq_ignore_ascii_case(&self.question))
    }

    /// Gives an answer to the same question this query's id.
    pub fn adopt(&self, answer: &mut [u8]) {
        answer[..2].copy_from_slice(&self.id.to_be_bytes());
    }

    pub fn failure(&self, rcode: u8) -> Vec<u8> {
        self.response(u16::from(rcode), 0, &[])
    }

    fn response(&self, flags: u16, count: usize, body: &[u8]) -> Vec<u8> {
        let flags =
            flags | RESPONSE | RECURSION_AVAILABLE | self.flags & (OPCODE | RECURSION_DESIRED | CHECKING_DISABLED);
        self.message([self.id, flags, u16::from(!self.question.is_empty()), count as u16], body, |_| EDNS_BYTES)
    }

    /// The largest datagram that the client accepts.
    pub fn udp_bytes(&self) -> usize {
        self.edns.map_or(0, |(size, _)| usize::from(size)).clamp(UDP_BYTES_MIN, UDP_BYTES_MAX)
    }

    /// If not all records fit, the answer is marked as truncated.
    pub fn answer(&self, records: &[Record<'_>], ttl_s: u32, over_tcp: bool) -> Vec<u8> {
        let limit = if over_tcp { usize::from(u16::MAX) } else { self.udp_bytes() };
        let room = limit - HEADER_BYTES - self.question.len() - self.edns.map_or(0, |_| OPT_BYTES);
        let mut body = Vec::new();
        for (count, (kind, data)) in records.iter().enumerate() {
            if body.len() + 2 + RECORD_FIXED_BYTES + data.len() > room {
                return self.response(TRUNCATED, count, &body);
            }
            body.extend([POINTER, HEADER_BYTES as u8]);
            body.extend([*kind, CLASS_IN].iter().flat_map(|field| field.to_be_bytes()));
            body.extend(ttl_s.to_be_bytes());
            body.extend((data.len() as u16).to_be_bytes());
            body.extend(*data);
        }
        self.response(0, records.len(), &body)
    }
}

pub fn random() -> u16 {
    let mut value = 0u16;
    // SAFETY: the kernel writes two bytes. So few are never cut short (getrandom(2)).
    unsafe { libc::getrandom((&raw mut value).cast(), 2, 0) };
    value
}

/// Puts the addresses of each family in an answer in random order, to spread clients over sandboxes with the same name.
pub fn shuffle(answer: &mut [u8]) {
    let count = u16_at(answer, 6).map_or(0, usize::from);
    let start = skip_name(answer, HEADER_BYTES).filter(|_| count > 1);
    let all = start.and_then(|end| records(answer, end + 4, count)).unwrap_or_default();
    for (kind, length) in [(A, 4), (AAAA, 16)] {
        let is_wanted =
            |(at, end): &&(usize, usize)| u16_at(answer, *at) == Some(kind) && end - at == RECORD_FIXED_BYTES + length;
        let places: Vec<usize> = all.iter().filter(is_wanted).map(|(_, end)| end - length).collect();
        for last in 1..places.len() {
            let other = usize::from(random()) % (last + 1);
            (0..length).for_each(|byte| answer.swap(places[last] + byte, places[other] + byte));
        }
    }
}
