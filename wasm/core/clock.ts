// The engine's time is what the host said last. Nothing here reads a clock, so tests run at any speed and can be repeated exactly.
//
// The host's milliseconds wrap after 49 days, but differences stay right. Ageing counts whole seconds, in some tables modulo 2^16.
//
// @ts-nocheck: AssemblyScript's decorators
let lastMs: u32 = 0;
let elapsedMs: u64 = 0; // since reset
let started = false;

/** Sets the time to the host's. Returns the whole seconds since the last call, for work that is due every second. */
export function advance(nowMs: u32): u32 {
  const before = seconds();
  if (started) elapsedMs += <u64>(nowMs - lastMs);
  started = true;
  lastMs = nowMs;
  return seconds() - before;
}

@inline export function seconds(): u32 {
  return <u32>(elapsedMs / 1000);
}

@inline export function quarters(): u32 {
  return <u32>(elapsedMs / 250);
}

/** Reports whether the host's clock, in milliseconds modulo 2^32, has reached this time. */
@inline export function hasCome(ms: u32): bool {
  return <i32>(lastMs - ms) >= 0;
}

/** The time of the last tick. */
@inline export function milliseconds(): u64 {
  return elapsedMs;
}

export function reset(): void {
  lastMs = 0;
  elapsedMs = 0;
  started = false;
}
