// The compiled programs of native/bpf as their object file has them: a section for each program, and one with the definitions of the maps.
// Instructions that name a map get its descriptor here.

use std::collections::HashMap;
use std::mem::size_of;
use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;
use object::{File, Object, ObjectSection, ObjectSymbol, RelocationTarget};

use super::bpf::{Hook, MapDefinition, create_map, load_program};
use crate::node::error::{SystemError, SystemResult};

const MAPS: &str = "maps";
const INSTRUCTION_BYTES: u64 = 8;
/// Marks an instruction whose number is a map's descriptor: BPF_PSEUDO_MAP_FD in its source register.
const NAMES_MAP: u64 = 1 << 12;

pub struct Loaded {
    pub maps: HashMap<String, OwnedFd>,
    pub programs: HashMap<String, OwnedFd>,
}

impl Loaded {
    pub fn map(&mut self, name: &str) -> SystemResult<OwnedFd> {
        self.maps.remove(name).ok_or_else(|| broken(&format!("no map {name}")))
    }

    pub fn program(&mut self, name: &str) -> SystemResult<OwnedFd> {
        self.programs.remove(name).ok_or_else(|| broken(&format!("no program {name}")))
    }
}

fn broken(what: &str) -> SystemError {
    SystemError::new("load", format!("the kernel's programs: {what}"), Errno::ENOEXEC)
}

/// Creates all maps and loads all programs. `flows`: how many entries the table of flows gets, whose definition has none.
pub fn load(object: &[u8], flows: u32) -> SystemResult<Loaded> {
    let file = File::parse(object).map_err(|error| broken(&error.to_string()))?;
    let maps = create_maps(&file, flows)?;
    let mut programs = HashMap::new();
    for section in file.sections() {
        let (name, hook) = match section.name().unwrap_or_default().split_once('/') {
            Some(("tc", name)) => (name, Hook::Interface),
            Some(("cgroup", name @ "received")) => (name, Hook::SocketReceives),
            Some(("cgroup", name @ "sent")) => (name, Hook::SocketSends),
            _ => continue,
        };
        let bytes = section.data().map_err(|error| broken(&error.to_string()))?;
        let mut instructions: Vec<u64> = bytes.as_chunks().0.iter().map(|one| u64::from_le_bytes(*one)).collect();
        for (offset, relocation) in section.relocations() {
            let RelocationTarget::Symbol(index) = relocation.target() else { return Err(broken("a relocation")) };
            let map = file.symbol_by_index(index).ok().and_then(|symbol| maps.get(symbol.name().ok()?));
            let map = map.ok_or_else(|| broken("an unknown map"))?;
            let instruction = instructions.get_mut((offset / INSTRUCTION_BYTES) as usize);
            let instruction = instruction.ok_or_else(|| broken("a relocation behind the program"))?;
            *instruction = *instruction & 0xffff_ffff | NAMES_MAP | (map.as_raw_fd() as u64) << 32;
        }
        programs.insert(name.to_owned(), load_program(&format!("weft_{name}"), hook, &instructions)?);
    }
    Ok(Loaded { maps, programs })
}

fn create_maps(file: &File, flows: u32) -> SystemResult<HashMap<String, OwnedFd>> {
    let section = file.section_by_name(MAPS).ok_or_else(|| broken("no maps"))?;
    let bytes = section.data().map_err(|error| broken(&error.to_string()))?;
    let mut maps = HashMap::new();
    for symbol in file.symbols().filter(|symbol| symbol.section_index() == Some(section.index())) {
        let name = symbol.name().unwrap_or_default();
        let words = bytes.get(symbol.address() as usize..).and_then(|rest| rest.get(..size_of::<MapDefinition>()));
        let (Some(words), false) = (words, name.is_empty()) else { continue };
        let word = |index: usize| u32::from_le_bytes(words[index * 4..][..4].try_into().unwrap_or_default());
        let entries = if word(3) == 0 { flows } else { word(3) };
        let definition =
            MapDefinition { kind: word(0), key_bytes: word(1), value_bytes: word(2), entries, flags: word(4) };
        maps.insert(name.to_owned(), create_map(name, definition)?);
    }
    Ok(maps)
}
