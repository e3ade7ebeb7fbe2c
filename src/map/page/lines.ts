// Turns links between boxes into the lines of the picture, and finds points on them. Members of a group share lines. Only lines with drops
// start and end at the individual boxes, because there it matters which box it is.
import type { MapDomain } from "../line.ts";
import { domainsOf, serviceKeys } from "./door.ts";
import type { Box, Graph, Link } from "./graph.ts";

export interface Line {
  readonly key: string;
  /** The keys of boxes or groups. */
  readonly from: string;
  readonly to: string;
  /** What the line is about. A pair may have one of each kind. */
  readonly kind: "traffic" | "drops" | "fault";
  readonly links: Link[];
  /** Bytes per second in both directions. */
  rate: number;
  /** The names that lead along it, if it starts at the front door. */
  domains: readonly MapDomain[];
}

/** Returns what represents a box on the map: the frame of its service, its closed group, or the box itself. */
export function nodeOf({ groups }: Graph, box: Box): string {
  const group = groups.get(box.group);
  return group !== undefined && (!group.open || box.kind === "service") ? group.key : box.key;
}

/** The names at both ends of a line. If the line is about one member of a closed group, this is the member's name. */
export function endNames({ boxes, groups }: Graph, { from, to, kind, links }: Line): [from: string, to: string] {
  const nameOf = (node: string, side: "from" | "to"): string => {
    const names = new Set(links.map((link) => link[side].name));
    const [only] = names;
    return kind !== "traffic" && names.size === 1 ? only! : (boxes.get(node)?.name ?? groups.get(node)?.name ?? "");
  };
  return [nameOf(from, "from"), nameOf(to, "to")];
}

const SIGNS = { traffic: ">", drops: "x", fault: "~" };
export const lineKey = (from: string, to: string, kind: Line["kind"]): string => `${from} ${SIGNS[kind]} ${to}`;

export function linesOf(graph: Graph): Map<string, Line> {
  const lines = new Map<string, Line>();
  const add = (from: string, to: string, kind: Line["kind"], link: Link): void => {
    if (from === to) return;
    const key = lineKey(from, to, kind);
    let line = lines.get(key);
    if (line === undefined) {
      line = { key, from, to, kind, links: [], rate: 0, domains: [] };
      lines.set(key, line);
    }
    line.links.push(link);
    if (kind === "traffic") line.rate += link.up + link.down;
  };
  for (const link of graph.links.values()) {
    const { from, to } = link;
    const [one, other] = [nodeOf(graph, from), nodeOf(graph, to)];
    if (link.faults.length > 0) add(one, other, "fault", link);
    if (link.drops.length > 0) add(one, other, "drops", link);
    if (link.drops.length + link.faults.length > 0 && link.flows.every(({ bytes }) => bytes === 0)) continue;
    if (from.group !== "" && from.group === to.group) add(one, other, "traffic", link);
    else add(from.group || one, to.group || other, "traffic", link);
  }
  addDomains(graph, lines);
  return lines;
}

/** With more services behind the front door, lines without connections would hide the others. */
const SITES_MAX = 10;

/** Gives the front door's lines their domains. A service that has no visitors at the moment gets a line without connections. */
function addDomains(graph: Graph, lines: Map<string, Line>): void {
  const door = [...graph.boxes.values()].find(({ isDoor, kind }) => isDoor && kind === "service");
  if (door === undefined) return;
  const from = door.group || door.key;
  const leads = ({ redirect }: MapDomain): boolean => redirect === "";
  const left = new Set(graph.domains.filter(leads));
  for (const line of lines.values()) {
    const servers = line.links.filter((link) => link.from.isDoor).map(({ to }) => to);
    if (servers.length === 0) continue;
    line.domains = domainsOf(graph, servers).filter(leads);
    if (line.kind === "traffic") for (const domain of line.domains) left.delete(domain);
  }
  if (new Set(graph.domains.map(({ service }) => service)).size > SITES_MAX) return;
  const keys = serviceKeys(graph);
  for (const domain of left) {
    const to = keys.get(domain.service);
    if (to === undefined || to === from) continue;
    const key = lineKey(from, to, "traffic");
    const line: Line = lines.get(key) ?? { key, from, to, kind: "traffic", links: [], rate: 0, domains: [] };
    line.domains = [...line.domains, domain];
    lines.set(key, line);
  }
}

/** Consecutive cubic Bézier curves: a point, then two handles and a point for each. */
export type Curve = readonly number[];

/** Returns the point of a curve at 0 <= t <= 1. */
export function pointOf(curve: Curve, t: number): readonly [x: number, y: number] {
  const count = (curve.length - 2) / 6;
  const part = Math.min(count - 1, Math.floor(t * count));
  const [x1, y1, a, b, c, d, x2, y2] = curve.slice(part * 6, part * 6 + 8) as [
    number,
    number,
    number,
    number,
    number,
    number,
    number,
    number,
  ];
  const u = t * count - part;
  const s = 1 - u;
  const [p, q, r, v] = [s * s * s, 3 * s * s * u, 3 * s * u * u, u * u * u];
  return [p * x1 + q * a + r * c + v * x2, p * y1 + q * b + r * d + v * y2];
}

const REACH = 9;

/** Returns the key of the line nearest to a point, if it is close enough to be meant. */
export function lineAt(curves: ReadonlyMap<string, Curve>, x: number, y: number): string | undefined {
  let [found, best]: [string | undefined, number] = [undefined, REACH ** 2];
  for (const [key, curve] of curves) {
    const xs = curve.filter((_, n) => n % 2 === 0);
    if (x < Math.min(...xs) - REACH || x > Math.max(...xs) + REACH) continue;
    const steps = (curve.length - 2) * 3;
    let [px, py] = pointOf(curve, 0);
    for (let step = 1; step <= steps; step++) {
      const [qx, qy] = pointOf(curve, step / steps);
      const [dx, dy] = [qx - px, qy - py];
      const along = Math.min(1, Math.max(0, ((x - px) * dx + (y - py) * dy) / (dx * dx + dy * dy || 1)));
      const away = (x - px - along * dx) ** 2 + (y - py - along * dy) ** 2;
      if (away < best) [found, best] = [key, away];
      [px, py] = [qx, qy];
    }
  }
  return found;
}
