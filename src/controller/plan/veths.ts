// Decides which sandboxes may have veths, which the fast path needs (ports/veths.ts). All others get TAPs.
//
// A veth gives its namespace an id for the namespace of its other end, and that id can't be revoked. Netlink accepts it from any program
// with NET_ADMIN in the host's user namespace (net/core/rtnetlink.c). Such a program can delete the interfaces there, send and receive on
// them, and go on to every namespace that they lead to. A TAP leads nowhere. So a namespace only gets a veth if Weft knows that nothing in
// it can have NET_ADMIN.
//
// Nothing is stored. The answer only matters when an interface is created, and an existing one keeps its kind.
import type { Declaration, PortDeclaration } from "../../datapath/declarations.ts";
import type { EndpointRecord, SandboxRecord } from "../../records/records.ts";
import { type HasRights, rightsOf } from "../state/rights.ts";

/** Weft's own programs have no capabilities, or they are root on the host anyway. */
export const isDoubted = (context: HasRights, { stack }: SandboxRecord): boolean => stack.kind === "given" && !rightsOf(context).areTrusted;

/** Returns why the sandbox may have no veth. Null: it may. */
export function vethRisk(context: HasRights, sandbox: SandboxRecord): string | null {
  if (!isDoubted(context, sandbox)) return null;
  const risk = rightsOf(context).riskOf(sandbox);
  return risk === undefined ? "Weft can't tell whether its programs have NET_ADMIN" : risk;
}

export const wantsVeth = ({ ports = [] }: Declaration): boolean => ports.some((port) => port.kind === "tap" && port.veth === true);

/** The answers may come from files, and an endpoint is declared again whenever its rules change. */
const verdicts = new WeakMap<EndpointRecord, boolean>();

/** Returns the endpoint's declaration, without veths unless they are safe. */
export function withSafeInterfaces(
  context: HasRights,
  sandbox: SandboxRecord,
  endpoint: EndpointRecord,
  declared: Declaration,
): Declaration {
  if (!isDoubted(context, sandbox) || !wantsVeth(declared)) return declared;
  const isSafe = verdicts.getOrInsertComputed(endpoint, () => vethRisk(context, sandbox) === null);
  return isSafe ? declared : { ...declared, ports: declared.ports!.map(withoutVeth) };
}

function withoutVeth(port: PortDeclaration): PortDeclaration {
  if (port.kind !== "tap") return port;
  const { veth: _veth, ...tap } = port;
  return tap;
}
