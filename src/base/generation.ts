// State from which names are computed counts its changes in a `generation`, which readers compare. A reader in another process can't do
// that, and is told instead.

const listeners = new Set<() => void>();

/** For state that has no generation. */
export function announceChange(): void {
  for (const listener of listeners) listener();
}

/** Returns the generation after this one, and announces the change. */
export function nextGeneration(generation: number): number {
  announceChange();
  return generation + 1;
}

/** `listener` is called in the middle of each change, so it should only note it. Returns a function that stops the calls. */
export function onAnyChange(listener: () => void): () => void {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}
