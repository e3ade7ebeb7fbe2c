// The order of the frames: the networks of clients come before those of their servers, so lines lead down between frames, too.
import type { Frame } from "./layout.ts";
import type { Edge } from "./tiers.ts";

/**
 * `frames`: in the order for those that nothing else decides. `edges`: the lines with traffic. Returns the frames, each with those that
 * call it. Of networks that call each other in a circle, that with the most calls beyond those that it gets comes first.
 */
export function clientsFirst(frames: readonly Frame[], edges: readonly Edge[]): Frame[] {
  const frameOf = new Map(frames.flatMap(({ key, units }) => units.map((unit) => [unit.key, key])));
  const calls = edges.map(({ from, to }) => ({ from: frameOf.get(from), to: frameOf.get(to) })).filter(({ from, to }) => from !== to);
  const left = new Map<string | undefined, Frame>(frames.map((frame) => [frame.key, frame]));
  const ordered: Frame[] = [];
  while (left.size > 0) {
    const among = calls.filter(({ from, to }) => left.has(from) && left.has(to));
    const ranked = [...left.values()].map((frame) => {
      const { key } = frame;
      const callers = calls.flatMap(({ from, to }) => (to === key ? [from] : []));
      const [gets, makes] = [among.filter(({ to }) => to === key).length, among.filter(({ from }) => from === key).length];
      // Visitors from outside come from above. Networks that only call come early, so they don't separate others from their servers.
      const rank = frame.isDoor ? 4 : gets > 0 ? 0 : callers.includes(undefined) ? 3 : callers.length === 0 && makes > 0 ? 2 : 1;
      return { frame: { ...frame, callers: new Set(callers) }, rank, lead: makes - gets };
    });
    const { frame } = ranked.sort((a, b) => b.rank - a.rank || b.lead - a.lead)[0]!;
    ordered.push(frame);
    left.delete(frame.key);
  }
  return ordered;
}
