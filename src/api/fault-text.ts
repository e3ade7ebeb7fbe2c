// How commands and the daemon describe a fault.
import { formatPorts, type ProtocolPorts } from "../net/port-spec.ts";

export interface DescribedFault {
  readonly from: readonly string[];
  readonly to: readonly string[];
  /** Which of these names belong to other hosts' sandboxes, with the hosts' names. */
  readonly hosts: Readonly<Record<string, string>>;
  readonly both: boolean;
  readonly cut: boolean;
  readonly reject: boolean;
  readonly reset?: boolean | undefined;
  readonly loss: number;
  readonly delayMs: number;
  readonly seed: number;
  /** Null: all packets. */
  readonly ports: ProtocolPorts | null;
}

const names = (all: readonly string[]): string => (all.length < 2 ? all.join("") : `${all.slice(0, -1).join(", ")} and ${all.at(-1)}`);
const percent = (loss: number): string => `${Number((loss * 100).toPrecision(6))}%`;

/** "nothing from api arrives at db (host b), 5432", "2% of the packets from api to db are lost (seed 7)" */
export function effectText({ hosts, both, cut, reject, reset, loss, delayMs, seed, ports, ...ends }: DescribedFault): string {
  const placed = (name: string): string => (Object.hasOwn(hosts, name) ? `${name} (host ${hosts[name]})` : name);
  const side = (all: readonly string[], role: string): string[] => (all.length === 0 ? [`its ${role} (none is running)`] : all.map(placed));
  const [from, to] = [side(ends.from, "senders"), side(ends.to, "receivers")];
  const where = ports === null ? "" : `, ${formatPorts(ports)}`;
  if (cut) {
    const told = reset ? ", and connections are reset" : reject ? ", and senders get an error" : "";
    return both
      ? `no traffic passes between ${names(from)} and ${names(to)}${where}${told}`
      : `no traffic from ${names(from)} reaches ${names(to)}${where}${told}`;
  }
  const direction = both ? `between ${names(from)} and ${names(to)}` : `from ${names(from)} to ${names(to)}`;
  const late = `${delayMs} ms later`;
  if (loss === 0) return `packets ${direction}${where} arrive ${late}`;
  const rest = delayMs === 0 ? "" : `, and the rest arrive ${late}`;
  return `${percent(loss)} of the packets ${direction}${where} are lost${rest} (seed ${seed})`;
}

interface Lasting {
  readonly id: string;
  readonly by: string;
  readonly endsAt: string;
  readonly endsWithCall: boolean;
}

/** "fault 1 of anna (process 4711), until its command ends" */
export function originText({ id, by, endsAt, endsWithCall }: Lasting): string {
  return `fault ${id}${by === "" ? "" : ` of ${by}`}, until ${endsWithCall ? "its command ends" : endsAt.replace(/\.\d+Z$/, "Z")}`;
}
