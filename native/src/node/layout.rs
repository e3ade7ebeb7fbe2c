// The numbers of wasm/shared/abi.ts and aead.ts that the addon needs, such as the offsets of a descriptor's fields. Change them there
// first. A test gets these by `layoutConstants` and compares them.

use napi_derive::napi;

macro_rules! constants {
    ($($name:ident = $value:expr;)*) => {
        $(pub const $name: i32 = $value;)*

        /// All constants with their names in abi.ts, for the test that compares them.
        const ALL: &[(&str, i32)] = &[$((stringify!($name), $name)),*];
    };
}

constants! {
    RX_DESCRIPTOR_LENGTH = 16;
    RX_OFFSET = 0;
    RX_LENGTH = 4;
    RX_PORT = 8;
    RX_SEGMENT = 10;
    RX_FLAGS = 12;
    RX_SENDER_ADDRESS = -32;
    RX_SENDER_PORT = -16;
    RX_TOS = -14;
    RX_LOCAL_ADDRESS = -64;
    RX_HANDED_PORT = -12;
    RX_HANDED_SEGMENT = -10;
    HANDOVER_HEADER_LENGTH = 64;
    RX_FLAG_TRUNCATED = 1;
    RX_FLAG_VLAN = 4;
    RX_FLAG_VLAN_SERVICE = 8;
    RX_VLAN_TCI = 14;
    TX_DESCRIPTOR_LENGTH = 32;
    TX_PORT = 0;
    TX_SOCKET = 2;
    TX_IOVEC = 4;
    TX_IOVECS = 8;
    TX_SEGMENT = 12;
    TX_DESTINATION = 16;
    TX_DESTINATION_PORT = 20;
    TX_TOS = 22;
    TX_DELAY_MS = 22;
    TX_ERRNO = 30;
    IOVEC_LENGTH = 8;
    IOVEC_OFFSET = 0;
    IOVEC_BYTES = 4;
    VNET_HEADER_LENGTH = 10;
    FAST_HEADER_LENGTH = 16;
    FAST_LENGTH = 144;
    FAST_PORT = 0;
    FAST_TO_PORT = 2;
    FAST_DOMAIN = 4;
    FAST_MTU = 6;
    FAST_GENERATION = 8;
    FAST_PROTOCOL = 12;
    FAST_TRANSPORT_PORTS = 16;
    FAST_MACS = 20;
    FAST_SOURCE = 32;
    FAST_DESTINATION = 48;
    FAST_REMOTE = 64;
    FAST_VNI = 80;
    FAST_UDP_PORT = 84;
    FAST_IS_IPV6 = 86;
    FAST_CHANGE = 88;
    FAST_BACKEND = 92;
    FAST_NEW_ADDRESS = 96;
    FAST_NEW_MACS = 112;
    FAST_VIP_DOMAIN = 124;
    FAST_MAY_END = 126;
    FAST_VIP_GENERATION = 128;
    FAST_COOKIE = 132;
    FAST_COOKIE_MAX = 0xffffff;
    FAST_UNANSWERED = 0x1000000;
    FAST_TAKEN_BACK = 3;
    AEAD_OP_LENGTH = 48;
    AEAD_KIND = 0;
    AEAD_ICV_BYTES = 1;
    AEAD_KEY = 2;
    AEAD_OFFSET = 4;
    AEAD_BYTES = 8;
    AEAD_STATUS = 12;
    AEAD_AAD = 16;
    AEAD_AAD_BYTES = 28;
    AEAD_IV = 32;
    AEAD_COPY_FROM = 40;
    AEAD_COPY_TO = 44;
    AEAD_COPY_BYTES = 46;
    AEAD_NONE = 0;
    AEAD_SEAL = 1;
    AEAD_OPEN = 2;
    AEAD_DONE = 1;
    AEAD_FORGED = 2;
    AEAD_REFUSED = 3;
    AEAD_ALGORITHM_AES_128_GCM = 1;
    AEAD_ALGORITHM_AES_256_GCM = 2;
    AEAD_ALGORITHM_CHACHA20_POLY1305 = 3;
    AEAD_KEYS = 8192;
    AEAD_OPS = 16384;
    AEAD_BYTES_MAX = 65535;
    AEAD_AAD_MAX = 12;
    AEAD_SALT_BYTES = 4;
}

#[napi(object)]
pub struct LayoutConstant {
    pub name: String,
    pub value: i32,
}

/// The layout constants that this addon was built with.
#[napi(catch_unwind)]
pub fn layout_constants() -> Vec<LayoutConstant> {
    ALL.iter().map(|(name, value)| LayoutConstant { name: (*name).to_owned(), value: *value }).collect()
}
