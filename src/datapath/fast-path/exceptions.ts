// Where the engine forwards although the fast path is on, and why, for `weft info`.
import { isIpv6 } from "../../net/text.ts";
import type { FastPathException } from "../datapath-api.ts";
import type { DesiredState } from "../desired/desired-state.ts";
import type { OpenPorts } from "../open-ports.ts";
import { vteps } from "../tables/vteps.ts";
import type { FastPath } from "./fast-path.ts";

/** The part of DatapathState that this file needs. */
interface State {
  readonly fastPath: FastPath;
  readonly openPorts: OpenPorts;
  readonly desired: DesiredState;
}

/** `hasUplinks`: whether the kernel forwards between hosts at all. */
export function fastPathExceptions(state: State, hasUplinks: boolean): FastPathException[] {
  const { kernel } = state.fastPath;
  if (kernel === null) return [];
  const gateways = state.openPorts.all.flatMap(({ port, whyNoVeth }) =>
    port.kind === "tap" && whyNoVeth !== undefined ? [{ to: `gateway ${port.interfaceName}`, reason: whyNoVeth }] : [],
  );
  if (!hasUplinks) return gateways;
  const refused = new Map(kernel.refusedPaths().map(({ address, reason }) => [address, reason]));
  const hosts = [...new Set([...state.desired.all(vteps)].map(({ address }) => address))].flatMap((address) => {
    const reason = isIpv6(address) ? "the kernel only forwards to hosts that are reached over IPv4" : refused.get(address);
    return reason === undefined ? [] : [{ to: `host ${address}`, reason }];
  });
  return [...gateways, ...hosts];
}
