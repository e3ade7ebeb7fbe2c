// Authenticated encryption over the engine's memory, by the library ring. wasm/crypto does the same inside the engine, for hosts without a
// native build. wasm/shared/aead.ts defines the operations of both.
//
//   keys       slots outside of every other memory       operation  one operation, from descriptor to status
//   cipher     the library, over a whole ICV             truncated  ICVs of 8 and 12 bytes
//   calls      the call of every batch                   this file  the class as JavaScript sees it

mod calls;
mod cipher;
mod keys;
mod operation;
mod truncated;

use std::cell::RefCell;
use std::rc::Rc;

use napi::Env;
use napi::bindgen_prelude::{This, Uint8Array};
use napi_derive::napi;
use nix::errno::Errno;

use self::keys::Keys;
use crate::node::error::{SystemError, SystemResult};
use crate::node::layout::{AEAD_OP_LENGTH, AEAD_OPS};
use crate::node::memory::Memory;

struct State {
    keys: Keys,
    memory: Option<Memory>,
}

impl State {
    /// Runs the `count` operations at `at`. Returns how many failed. Fails if there are too many for a ring, or if they are outside the
    /// memory.
    fn run(&mut self, env: &Env, at: u32, count: u32) -> SystemResult<u32> {
        let Some(memory) = self.memory.as_mut() else {
            return Err(SystemError::new("run", "before attach", Errno::EINVAL));
        };
        memory.refresh(env)?;
        let each = AEAD_OP_LENGTH as u32;
        if count > AEAD_OPS as u32 || !memory.contains(at, count * each) {
            let object = format!("{count} operations at {at}, which are not inside the memory");
            return Err(SystemError::new("run", object, Errno::EINVAL));
        }
        let failed = (0..count).filter(|i| !operation::run(memory, &self.keys, at + i * each)).count();
        Ok(failed as u32)
    }
}

/// `run` is defined for each instance (calls.rs). All other methods are here.
#[napi]
pub struct Aead {
    state: Rc<RefCell<State>>,
}

#[napi]
impl Aead {
    #[napi(constructor, catch_unwind)]
    pub fn new(env: &Env, this: This) -> napi::Result<Self> {
        let keys = Keys::new().map_err(|error| error.into_js(env))?;
        let state = Rc::new(RefCell::new(State { keys, memory: None }));
        calls::define(env, &this.object, &state)?;
        Ok(Self { state })
    }

    /// Sets the engine's memory, and keeps the keys.
    #[napi(catch_unwind)]
    pub fn attach(&self, env: &Env, memory: Uint8Array) -> napi::Result<()> {
        let mut memory = Memory::new(memory, env).map_err(|error| error.into_js(env))?;
        if memory.is_shared(env) {
            let object = "memory that other threads may write to";
            return Err(SystemError::new("attach", object, Errno::EINVAL).into_js(env));
        }
        self.state.borrow_mut().memory = Some(memory);
        Ok(())
    }

    /// Sets key and salt from `material`, which the caller then overwrites. This function keeps no copy.
    #[napi(catch_unwind)]
    pub fn set_key(&self, env: &Env, slot: u32, algorithm: u32, material: &[u8]) -> napi::Result<()> {
        self.state.borrow_mut().keys.set(slot, algorithm, material).map_err(|error| error.into_js(env))
    }

    /// Overwrites the key of a slot, if there is one.
    #[napi(catch_unwind)]
    pub fn remove_key(&self, slot: u32) {
        self.state.borrow_mut().keys.remove(slot);
    }

    /// Reports whether every page that held a key could be locked in memory.
    #[napi(getter)]
    pub fn locked(&self) -> bool {
        self.state.borrow().keys.locked()
    }

    /// Reports whether the CPU has the instructions with which ring computes AES and GHASH. A Raspberry Pi 4 doesn't.
    #[napi(getter)]
    pub fn has_fast_aes(&self) -> bool {
        #[cfg(target_arch = "x86_64")]
        return is_x86_feature_detected!("aes") && is_x86_feature_detected!("pclmulqdq");
        // On this architecture, the feature includes PMULL.
        #[cfg(target_arch = "aarch64")]
        return std::arch::is_aarch64_feature_detected!("aes");
        #[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
        return false;
    }
}
