// Work for the moment when the process exits. All hosts of a process share one listener, because Node warns of the eleventh.
const steps = new Set<() => void>();

function runAll(): void {
  for (const step of [...steps].reverse()) step();
}

/** Runs the step when the process exits, before those that were added earlier. Returns a function that withdraws it. */
export function atExit(step: () => void): () => void {
  if (steps.size === 0) process.on("exit", runAll);
  steps.add(step);
  return () => {
    if (steps.delete(step) && steps.size === 0) process.off("exit", runAll);
  };
}
