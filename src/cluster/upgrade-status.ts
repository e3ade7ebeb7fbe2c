// How far a cluster's upgrade is (manager/upgrade.ts), and which hosts hold it up.
import { someOf } from "../base/text.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import type { Json } from "../store/store.ts";
import { isPortable } from "./portable-hosts.ts";
import { PROTOCOL, PROTOCOL_WORD, protocolOf, thisVersion, versionRefusal } from "./protocol-number.ts";
import type { Replica } from "./replica.ts";
import { NEEDS_KEY, NODE_PREFIX, type NodeRow } from "./rows.ts";

export interface UpgradeState {
  /** Whether the cluster refuses hosts of the previous release. */
  readonly isFinished: boolean;
  readonly hasOtherHosts: boolean;
}

/** `rows`: a manager's store or a host's copy, with keys such as "meta/needs". */
export function upgradeStateOf(rows: Iterable<{ readonly key: string; readonly value: Json }>): UpgradeState {
  const all = [...rows];
  const needs = all.find(({ key }) => key === NEEDS_KEY)?.value ?? {};
  return {
    isFinished: Object.keys(needs).includes(PROTOCOL_WORD),
    hasOtherHosts: all.filter(({ key }) => key.startsWith(NODE_PREFIX)).length > 1,
  };
}

const orRemove = (name: string) => remedy`If a host is gone for good, run ${command(`weft node rm --force ${name}`)}`;

/** For a manager with this version: a warning for each host that it refuses, and a note for those that it still works with. */
export function upgradeDiagnostics(
  { nodes, protocol }: Pick<Replica, "nodes" | "protocol">,
  version: string,
): { readonly warnings: Diagnostic[]; readonly notes: Diagnostic[] } {
  const warnings: Diagnostic[] = [];
  const awaited: NodeRow[] = [];
  for (const node of nodes.values()) {
    if (protocolOf(node) >= PROTOCOL) continue;
    const refusal = versionRefusal({ ...node, who: `host ${node.name}` }, thisVersion("this manager", version), protocol);
    if (refusal === null) awaited.push(node);
    else warnings.push(diagnostic("host-too-old", node.name)`${refusal}. ${orRemove(node.name)}`);
  }
  return { warnings, notes: awaited.length === 0 ? [] : [unfinished(awaited)] };
}

function unfinished(awaited: readonly NodeRow[]): Diagnostic {
  const names = awaited.map(({ name }) => name).sort();
  const inPrograms = awaited.some(isPortable) ? " (in a program with its own host, update the package weft-cli)" : "";
  const advice = remedy`upgrade Weft there${inPrograms}. ${orRemove(names.length === 1 ? names[0]! : "NAME")}`;
  return diagnostic("upgrade-unfinished")`the cluster's upgrade waits for ${someOf(names)}: ${advice}`;
}
