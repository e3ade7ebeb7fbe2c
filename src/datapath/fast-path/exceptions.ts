// Where the engine forwards although the kernel forwards known flows, and why, for `weft info`.
import { isIpv6 } from "../../net/text.ts";
import type { FastPathException } from "../datapath-api.ts";
import type { DatapathState } from "../datapath-state.ts";
import { listVteps } from "../dumps.ts";

/** `hasUplinks`: whether the kernel forwards between hosts at all. */
export function fastPathExceptions(state: DatapathState, hasUplinks: boolean): FastPathException[] {
  const { kernel } = state.fastPath;
  if (kernel === null) return [];
  const gateways = state.openPorts.all.flatMap(({ port, whyNoVeth }) =>
    port.kind === "tap" && whyNoVeth !== undefined ? [{ to: `gateway ${port.interfaceName}`, reason: whyNoVeth }] : [],
  );
  if (!hasUplinks) return gateways;
  const refused = new Map(kernel.refusedPaths().map(({ address, reason }) => [address, reason]));
  const hosts = [...new Set(listVteps(state, undefined).map(({ address }) => address))].flatMap((address) => {
    const reason = isIpv6(address) ? "the kernel only forwards to hosts that are reached over IPv4" : refused.get(address);
    return reason === undefined ? [] : [{ to: `host ${address}`, reason }];
  });
  return [...gateways, ...hosts];
}
