// What a NIC can do, by ethtool's ioctl (linux/ethtool.h). It takes an ifreq that names the interface and points to a structure,
// which begins with the command.

use std::mem::zeroed;
use std::os::fd::RawFd;

const SIOCETHTOOL: libc::Ioctl = 0x8946;
const ETHTOOL_GLINK: u32 = 0x0a;
const ETHTOOL_GSTRINGS: u32 = 0x1b;
const ETHTOOL_GSSET_INFO: u32 = 0x37;
const ETHTOOL_GFEATURES: u32 = 0x3a;
const ETH_SS_FEATURES: u32 = 4;

/// The length of a name in a string set, in words of 4 bytes.
const NAME_WORDS: usize = 8;
/// Length of struct ethtool_get_features_block: available, requested, active, never changed; 32 features each.
const BLOCK_WORDS: usize = 4;
const ACTIVE: usize = 2;
/// More blocks than any kernel has. The kernel fills in as many as it has, up to this number.
const BLOCKS: usize = 16;

pub type InterfaceName = [libc::c_char; libc::IFNAMSIZ];

/// Queries an interface in the namespace of `socket`, which may be of any kind. Reports whether the kernel filled in `words`.
fn ask(socket: RawFd, name: InterfaceName, words: &mut [u32]) -> bool {
    // SAFETY: ifreq is integers, arrays and pointers; all zero bytes are a valid value of it.
    let mut request: libc::ifreq = unsafe { zeroed() };
    request.ifr_name = name;
    request.ifr_ifru.ifru_data = words.as_mut_ptr().cast();
    // SAFETY: a whole ifreq that points to the command's structure, which is as long as what the kernel writes; both
    // outlive the call.
    unsafe { libc::ioctl(socket, SIOCETHTOOL, &mut request) == 0 }
}

/// Requests a link's state. This makes the kernel process any pending change of the link first.
pub fn settle_link(socket: RawFd, name: InterfaceName) {
    ask(socket, name, &mut [ETHTOOL_GLINK, 0]);
}

/// Reports whether a feature, by ethtool's name, is on. Reports false if the kernel doesn't know the feature.
pub fn has_feature(socket: RawFd, name: InterfaceName, feature: &str) -> bool {
    // struct ethtool_sset_info: command, reserved, a 64-bit mask; then the length of each requested set.
    let mut info = [ETHTOOL_GSSET_INFO, 0, 0, 0, 0];
    let mask = (1_u64 << ETH_SS_FEATURES).to_ne_bytes();
    info[2] = u32::from_ne_bytes([mask[0], mask[1], mask[2], mask[3]]);
    info[3] = u32::from_ne_bytes([mask[4], mask[5], mask[6], mask[7]]);
    if !ask(socket, name, &mut info) {
        return false;
    }
    // struct ethtool_gstrings: command, set, length; then the names, as many as were just counted.
    let mut strings = vec![0; 3 + info[4] as usize * NAME_WORDS];
    strings[..3].copy_from_slice(&[ETHTOOL_GSTRINGS, ETH_SS_FEATURES, info[4]]);
    // struct ethtool_gfeatures: command, number of blocks; then the blocks.
    let mut features = [0; 2 + BLOCKS * BLOCK_WORDS];
    features[..2].copy_from_slice(&[ETHTOOL_GFEATURES, BLOCKS as u32]);
    if !ask(socket, name, &mut strings) || !ask(socket, name, &mut features) {
        return false;
    }
    let is_wanted = |words: &[u32; NAME_WORDS]| {
        let bytes = words.iter().flat_map(|word| word.to_ne_bytes()).take_while(|byte| *byte != 0);
        bytes.eq(feature.bytes())
    };
    let Some(bit) = strings[3..].as_chunks().0.iter().position(is_wanted) else { return false };
    features.get(2 + bit / 32 * BLOCK_WORDS + ACTIVE).is_some_and(|active| active >> (bit % 32) & 1 == 1)
}
