// Chooses the cipher that seals and opens ESP: native code (native/src/aead, ten times as fast, with keys outside the engine's memory) or
// the engine's own cipher (wasm/crypto). The worker chooses once, according to `datapath.crypto`, and tests the cipher before it gets a
// key.
//
// "auto" uses native code, or the engine if native code is missing or wrong; "native" and "wasm" use only that one. Without a cipher,
// encrypted networks are refused, and operations stay pending, so nothing is sent in the clear.
import { AEAD_KEY_BYTES, AEAD_KEYS, AEAD_SALT_BYTES } from "../../../wasm/shared/aead.ts";
import { unavailable, WeftError } from "../../base/errors.ts";
import type { Aead as NativeAead } from "../../ports/native.ts";
import type { EngineExports } from "../engine.ts";
import type { Views } from "../memory.ts";
import type { CryptoChoice } from "../messages.ts";
import { selfTest, type Tested } from "./aead-self-test.ts";

export interface Cipher extends Tested {
  /** Empties all slots, after the engine was replaced and its tables start again. */
  clear(): void;
}

export interface Aead extends Cipher {
  /** "none": no cipher passed the test. */
  readonly by: "native" | "wasm" | "none";
  /** Why this cipher was chosen, for `weft info`: "self-test passed", and what was wrong with the others. */
  readonly reason: string;
  /** Whether it uses the CPU's instructions for AES-GCM, which WebAssembly can't. */
  readonly hasFastAes: boolean;
}

type Candidate = Tested & Pick<Aead, "hasFastAes">;

export interface AeadOptions {
  readonly choice: CryptoChoice;
  readonly views: Views;
  /** Returns the current engine, which changes after a trap. */
  readonly engine: () => EngineExports;
  /** Creates the native cipher; throws if there is none. */
  readonly native: () => NativeAead;
}

/** Chooses and tests a cipher. No batch can run, because the test writes to the engine's memory. */
export function openAead(options: AeadOptions): Aead {
  const failures: string[] = [];
  for (const by of options.choice === "auto" ? (["native", "wasm"] as const) : [options.choice]) {
    try {
      const cipher = by === "native" ? nativeCipher(options) : wasmCipher(options);
      const wrong = selfTest(cipher, options.views.bytes);
      if (wrong === null) return opened(by, cipher, ["self-test passed", ...failures].join("; "));
      failures.push(`${by}: the self-test failed: ${wrong}`);
    } catch (error) {
      failures.push(`${by}: ${(error as Error).message}`);
    }
  }
  return closed(failures.join("; "));
}

function nativeCipher({ views, native }: AeadOptions): Candidate {
  const cipher = native();
  cipher.attach(views.bytes);
  return cipher;
}

function wasmCipher({ views, engine }: AeadOptions): Candidate {
  return {
    hasFastAes: false,
    setKey: (slot, algorithm, material) => {
      views.argumentBytes.set(material);
      const refused = engine().aeadSetKey(slot, algorithm);
      views.argumentBytes.fill(0, 0, material.length);
      if (refused !== 0) throw unavailable(`the engine refused the key of slot ${slot} (${refused})`);
    },
    removeKey: (slot) => engine().aeadRemoveKey(slot),
    run: (at, count) => engine().aeadRun(at, count),
  };
}

function opened(by: "native" | "wasm", cipher: Candidate, reason: string): Aead {
  const slots = new Set<number>();
  return {
    by,
    reason,
    hasFastAes: cipher.hasFastAes,
    setKey(slot, algorithm, material) {
      try {
        checkKey(slot, algorithm, material);
        cipher.setKey(slot, algorithm, material);
        slots.add(slot);
      } finally {
        material.fill(0);
      }
    },
    removeKey(slot) {
      cipher.removeKey(slot);
      slots.delete(slot);
    },
    clear() {
      for (const slot of slots) cipher.removeKey(slot);
      slots.clear();
    },
    run: (at, count) => cipher.run(at, count),
  };
}

function checkKey(slot: number, algorithm: number, material: Uint8Array): void {
  const keyBytes = AEAD_KEY_BYTES[algorithm];
  if (!keyBytes || material.length !== keyBytes + AEAD_SALT_BYTES || !(slot > 0 && slot < AEAD_KEYS))
    throw new WeftError("INTERNAL", `slot ${slot} can't hold a key of ${material.length} bytes for algorithm ${algorithm}`);
}

function closed(reason: string): Aead {
  return {
    by: "none",
    reason,
    hasFastAes: false,
    setKey(_slot, _algorithm, material) {
      material.fill(0);
      throw unavailable(
        `encrypted networks are not available, because no cipher passes its test (${reason}): change datapath.crypto, or build Weft again`,
      );
    },
    removeKey: () => {},
    clear: () => {},
    // The operations stay AEAD_PENDING, and the engine drops their packets.
    run: (_at, count) => count,
  };
}
