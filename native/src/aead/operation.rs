// Runs one operation in place, after checking it (wasm/shared/aead.ts describes operations). Whatever its bytes are, the result is a
// status.
//
// Only this file creates slices of the engine's memory, because the library needs them. There is one at a time, and it has no alias:
// descriptor and ICV are copied first. No other thread can write to it either, since `attach` refuses shared memory, and this thread is
// busy here.

use std::ptr;
use std::slice;

use super::cipher::{self, ICV_FULL, Icv, NONCE_BYTES};
use super::keys::Keys;
use super::truncated;
use crate::node::layout::*;
use crate::node::memory::Region;

const LENGTH: usize = AEAD_OP_LENGTH as usize;
const IV_BYTES: usize = 8;

struct Operation([u8; LENGTH]);

impl Operation {
    fn byte(&self, at: i32) -> usize {
        usize::from(self.0[at as usize])
    }

    fn short(&self, at: i32) -> u16 {
        u16::from_le_bytes([self.0[at as usize], self.0[at as usize + 1]])
    }

    fn word(&self, at: i32) -> u32 {
        u32::from(self.short(at)) | u32::from(self.short(at + 2)) << 16
    }

    fn bytes(&self, at: i32, length: usize) -> &[u8] {
        &self.0[at as usize..at as usize + length]
    }
}

/// Runs the operation at `at`, which must be inside the memory, and writes its status there. Reports false if it failed.
#[inline]
pub fn run(memory: &Region, keys: &Keys, at: u32) -> bool {
    let Some(source) = memory.pointer(at, LENGTH as u32) else { return false };
    let mut operation = Operation([0; LENGTH]);
    // SAFETY: source and target have LENGTH bytes and are different memory.
    unsafe { ptr::copy_nonoverlapping(source, operation.0.as_mut_ptr(), LENGTH) };
    if operation.byte(AEAD_KIND) == AEAD_NONE as usize {
        return true;
    }
    let status = perform(memory, keys, &operation).unwrap_or(AEAD_REFUSED);
    memory.write(at + AEAD_STATUS as u32, status as u32);
    status == AEAD_DONE
}

/// Returns the status, or None if the operation is refused. In that case, nothing was changed.
#[inline]
fn perform(memory: &Region, keys: &Keys, operation: &Operation) -> Option<i32> {
    let seals = match operation.byte(AEAD_KIND) as i32 {
        AEAD_SEAL => true,
        AEAD_OPEN => false,
        _ => return None,
    };
    let icv_bytes = operation.byte(AEAD_ICV_BYTES);
    let aad_bytes = operation.byte(AEAD_AAD_BYTES);
    let length = operation.word(AEAD_BYTES);
    if !matches!(icv_bytes, 8 | 12 | ICV_FULL) || aad_bytes > AEAD_AAD_MAX as usize || length > AEAD_BYTES_MAX as u32 {
        return None;
    }
    let start = memory.pointer(operation.word(AEAD_OFFSET), length + icv_bytes as u32)?;
    let (key, salt) = keys.get(operation.short(AEAD_KEY))?;
    let mut nonce = [0; NONCE_BYTES];
    nonce[..salt.len()].copy_from_slice(salt);
    nonce[salt.len()..].copy_from_slice(operation.bytes(AEAD_IV, IV_BYTES));
    let aad = operation.bytes(AEAD_AAD, aad_bytes);
    if seals {
        copy_in(memory, operation, start, length)?;
    }
    // SAFETY: inside the memory; nothing else refers to it while the slice lives, and no other thread can write to it.
    let whole = unsafe { slice::from_raw_parts_mut(start, length as usize + icv_bytes) };
    let (payload, icv) = whole.split_at_mut(length as usize);
    if seals {
        let tag = cipher::seal(key, nonce, aad, payload)?;
        icv.copy_from_slice(&tag[..icv_bytes]);
        return Some(AEAD_DONE);
    }
    let opened = match Icv::try_from(&*icv) {
        Ok(tag) => cipher::open(key, nonce, aad, payload, tag),
        Err(_) => truncated::open(key, nonce, aad, payload, icv)?,
    };
    Some(if opened { AEAD_DONE } else { AEAD_FORGED })
}

/// Copies the operation's payload into the `length` checked bytes at `start`. None, without a change, if it doesn't fit.
#[inline]
fn copy_in(memory: &Region, operation: &Operation, start: *mut u8, length: u32) -> Option<()> {
    let (to, bytes) = (u32::from(operation.short(AEAD_COPY_TO)), u32::from(operation.short(AEAD_COPY_BYTES)));
    if bytes == 0 {
        return Some(());
    }
    let source = memory.pointer(operation.word(AEAD_COPY_FROM), bytes).filter(|_| to + bytes <= length)?;
    // SAFETY: both ranges are inside the memory, and `copy` allows them to overlap.
    unsafe { ptr::copy(source, start.add(to as usize), bytes as usize) };
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hex;

    /// A datagram as printed in a document, and the algorithm's number.
    struct Vector {
        algorithm: u32,
        key: &'static str,
        salt: &'static str,
        iv: &'static str,
        aad: &'static str,
        plain: &'static str,
        sealed: &'static str,
    }

    /// draft-mcgrew-gcm-test-01, section 4, with an extended sequence number; RFC 7634, appendix A.
    const VECTORS: [Vector; 2] = [
        Vector {
            algorithm: 1,
            key: "4c80cdefbb5d10da906ac73c3613a634",
            salt: "2e443b68",
            iv: "4956ed7e3b244cfe",
            aad: "000043218765432100000000",
            plain: "45000048699a000080114db7c0a80102c0a801010a9bf15638d301000001000000000000045f736970045f756470037369700963796265\
                    726369747902646b000021000101020201",
            sealed: "fecf537e729d5b07dc30df528dd22b768d1b98736696a6fd348509fa13ceac34cfa2436f14a3f3cf65925bf1f4a13c5d15b21e1884f5ff\
                     6247aeabb786b93bce61bc17d768fd9732459018148f6cbe722fd04796562dfdb4",
        },
        Vector {
            algorithm: 3,
            key: "808182838485868788898a8b8c8d8e8f909192939495969798999a9b9c9d9e9f",
            salt: "a0a1a2a3",
            iv: "1011121314151617",
            aad: "0102030400000005",
            plain: "45000054a6f200004001e778c6336405c000020508005b7a3a080000553bec100007362708090a0b0c0d0e0f1011121314151617\
                    18191a1b1c1d1e1f202122232425262728292a2b2c2d2e2f303132333435363701020204",
            sealed: "24039428b97f417e3c13753a4f05087b67c352e6a7fab1b982d466ef407ae5c614ee8099d52844eb61aa95dfab4c02f72aa71e7c\
                     4c4f64c9befe2facc638e8f3cbec163fac469b502773f6fb94e664da9165b82829f641e076aaa8266b7fb0f7b11b369907e1ad43",
        },
    ];

    const SLOT: u8 = 5;
    /// Position of the datagram in the memory. The operation is at 0.
    const AT: usize = 64;

    fn keys(vector: &Vector) -> Keys {
        let mut keys = Keys::new().unwrap();
        keys.set(SLOT.into(), vector.algorithm, &[hex(vector.key), hex(vector.salt)].concat()).unwrap();
        keys
    }

    /// An operation in the format described in wasm/shared/aead.ts, with `content` at AT. `kind`: 1 seals, 2 opens.
    fn memory(kind: u8, icv_bytes: u8, vector: &Vector, content: &[u8]) -> Vec<u8> {
        let aad = hex(vector.aad);
        let mut memory = vec![0; AT];
        memory[..4].copy_from_slice(&[kind, icv_bytes, SLOT, 0]);
        memory[4] = AT as u8;
        memory[8..12].copy_from_slice(&(content.len() as u32 - u32::from(icv_bytes)).to_le_bytes());
        memory[16..16 + aad.len()].copy_from_slice(&aad);
        memory[28] = aad.len() as u8;
        memory[32..40].copy_from_slice(&hex(vector.iv));
        memory.extend_from_slice(content);
        memory
    }

    /// Runs the operation and returns its status. Checks that this matches the result of `run`.
    fn status(keys: &Keys, memory: &mut [u8]) -> u8 {
        let is_done = run(&Region::over(memory), keys, 0);
        assert_eq!(is_done, memory[12] == 1);
        memory[12]
    }

    #[test]
    fn seals_and_opens_the_datagrams_of_documents() {
        for vector in &VECTORS {
            let (keys, plain, sealed) = (keys(vector), hex(vector.plain), hex(vector.sealed));
            // A peer may send the first 8 or 12 bytes of the ICV.
            for icv_bytes in [8, 12, 16] {
                let sent = &sealed[..plain.len() + usize::from(icv_bytes)];
                let mut bytes = memory(1, icv_bytes, vector, &[&plain[..], &[0; 16][..icv_bytes.into()]].concat());
                assert_eq!(status(&keys, &mut bytes), 1);
                assert_eq!(bytes[AT..], *sent);
                let mut bytes = memory(2, icv_bytes, vector, sent);
                assert_eq!(status(&keys, &mut bytes), 1);
                assert_eq!(bytes[AT..AT + plain.len()], plain);
            }
        }
    }

    #[test]
    fn opens_nothing_in_which_a_bit_was_changed() {
        let vector = &VECTORS[0];
        let (keys, sealed) = (keys(vector), hex(vector.sealed));
        for icv_bytes in [8, 16] {
            let end = sealed.len() - 16 + usize::from(icv_bytes);
            // In the AAD, the IV, the first and last byte of the datagram, and the first and last byte of the ICV.
            for place in
                [16, 39, AT, AT + end - usize::from(icv_bytes) - 1, AT + end - usize::from(icv_bytes), AT + end - 1]
            {
                let mut bytes = memory(2, icv_bytes, vector, &sealed[..end]);
                bytes[place] ^= 1;
                assert_eq!(status(&keys, &mut bytes), 2, "byte {place}");
            }
        }
    }

    #[test]
    fn refuses_what_is_impossible_and_changes_nothing() {
        let vector = &VECTORS[0];
        let (keys, sealed) = (keys(vector), hex(vector.sealed));
        // Unknown kind; ICV length; an empty slot and a nonexistent one; past the end of the memory; a length that wraps; a long AAD.
        let wrong: [(usize, &[u8]); 8] = [
            (0, &[3]),
            (1, &[10]),
            (2, &[6]),
            (2, &[0xff, 0xff]),
            (4, &[AT as u8 + 1]),
            (4, &[0xff; 4]),
            (8, &[0xff; 4]),
            (28, &[13]),
        ];
        for kind in [1, 2] {
            for (at, value) in wrong {
                let mut bytes = memory(kind, 16, vector, &sealed);
                bytes[at..at + value.len()].copy_from_slice(value);
                let mut refused = bytes.clone();
                refused[12] = 3;
                assert_eq!(status(&keys, &mut bytes), 3, "{value:?} at {at}");
                assert_eq!(bytes, refused);
            }
        }
    }

    #[test]
    fn skips_operations_without_a_kind_and_those_outside() {
        let vector = &VECTORS[0];
        let mut bytes = memory(0, 16, vector, &hex(vector.sealed));
        let before = bytes.clone();
        let keys = keys(vector);
        assert!(run(&Region::over(&mut bytes), &keys, 0));
        let end = bytes.len() as u32;
        assert!(!run(&Region::over(&mut bytes), &keys, end - 47));
        assert!(!run(&Region::over(&mut bytes), &keys, u32::MAX));
        assert_eq!(bytes, before);
    }
}
