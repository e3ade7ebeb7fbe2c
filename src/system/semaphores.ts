// On macOS, LMDB's locks are System V semaphores. Elsewhere they are mutexes, which have neither of these limits.
import { IS_MACOS } from "./name.ts";

/** macOS lets a process hold ten semaphores at a time, and fails the next call. A store has three. */
export const BUSY_STORES_MAX: number = IS_MACOS ? 3 : Infinity;

/** A sandbox of macOS, such as that of a coding agent, may forbid them. */
export const MAY_FORBID_STORE_LOCKS: boolean = IS_MACOS;
