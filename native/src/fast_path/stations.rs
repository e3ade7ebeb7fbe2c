// The tables by which the programs bridge during an outage (native/bpf/outage.h). src/datapath/fast-path/stations.ts encodes the entries.

use std::collections::HashMap;
use std::os::fd::{AsRawFd, OwnedFd};

use napi::Env;
use napi::bindgen_prelude::Uint8Array;
use napi_derive::napi;
use nix::errno::Errno;

use super::bpf::{delete, lookup, update};
use super::{KERNEL, loaded};
use crate::node::error::{SystemError, SystemResult};

/// The maps' names, with the lengths of their keys and values.
const MAPS: [(&str, usize, usize); 3] = [("senders", 4, 4), ("stations", 12, 12), ("neighbors", 24, 8)];
const KEY_BYTES_MAX: usize = 24;
const VALUE_BYTES_MAX: usize = 12;

pub struct Stations(Vec<OwnedFd>);

impl Stations {
    pub fn take(maps: &mut HashMap<String, OwnedFd>) -> SystemResult<Self> {
        MAPS.iter().map(|(name, ..)| super::take_map(maps, name)).collect::<SystemResult<_>>().map(Self)
    }

    fn write(&self, name: &str, key: &[u8], value: Option<&[u8]>) -> Result<(), Errno> {
        let fits = |(one, key_bytes, value_bytes): &(&str, usize, usize)| {
            *one == name && key.len() == *key_bytes && value.is_none_or(|value| value.len() == *value_bytes)
        };
        let map = self.0[MAPS.iter().position(fits).ok_or(Errno::EINVAL)?].as_raw_fd();
        let mut padded = [0; KEY_BYTES_MAX];
        padded[..key.len()].copy_from_slice(key);
        let Some(value) = value else { return delete(map, &padded) };
        // An update frees the entry that programs may be reading, which is only safe while its network is closed.
        let mut present = [0; VALUE_BYTES_MAX];
        if lookup(map, &padded, &mut present).is_ok() && present.starts_with(value) {
            return Ok(());
        }
        update(map, &padded, value)
    }
}

/// Sets an entry of one of the tables, or removes it if there is no value.
#[napi(catch_unwind)]
pub fn write_station_table(env: &Env, table: String, key: Uint8Array, value: Option<Uint8Array>) -> napi::Result<()> {
    let written = loaded().and_then(|kernel| {
        let outcome = kernel.stations.write(&table, &key, value.as_deref());
        outcome.map_err(|errno| SystemError::new("BPF_MAP_UPDATE_ELEM", &table, errno))
    });
    written.map_err(|error| error.into_js(env))
}

/// Says that the tables have all stations of a bridge domain in this generation. `mtu_bytes`: 0 if packets may have any length.
#[napi(catch_unwind)]
pub fn complete_domain(domain: u32, generation: u32, vni: u32, mtu_bytes: u32) {
    if let Some(kernel) = KERNEL.get() {
        kernel.tables.complete(domain, generation, vni, mtu_bytes);
    }
}
