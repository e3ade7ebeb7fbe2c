// Refuses a host whose join would make a plain network cross a public address, unless a user has asked for that network to be plain.
import { forbidden } from "../../base/errors.ts";
import { someOf } from "../../base/text.ts";
import { awaitsEncryption, isOwnOverlay, isPlainUnasked } from "../../records/encryption.ts";
import { type PlacedHost, publicEndBetween } from "../public-paths.ts";
import type { Replica } from "../replica.ts";
import type { NodeRow } from "../rows.ts";

/** Weft's own overlays don't count, because managers encrypt them for such a host. `before`: the host itself, if it asks again. */
export function refusePublicPlain(
  { networks, nodes }: Pick<Replica, "networks" | "nodes">,
  host: Omit<PlacedHost, "number">,
  before: NodeRow | undefined,
): void {
  const plain = [...networks.values()].filter((network) => isPlainUnasked(network) && !isOwnOverlay(network));
  if (plain.length === 0) return;
  for (const node of nodes.values()) {
    const address = node.id === before?.id ? undefined : publicEndBetween({ ...host, number: 0 }, node);
    if (address === undefined) continue;
    const names = someOf(plain.map(({ name }) => name).sort());
    const [what, them] = plain.length === 1 ? ["network", "it"] : ["networks", "them"];
    const recreate = `create ${them} again with --opt encrypted, or with --opt encrypted=false if you trust the path`;
    const wait = `Weft encrypts ${them} once all hosts are ready, and \`weft status\` on a manager says what that needs. Or `;
    throw forbidden(
      `this host can't join, because ${what} ${names} would connect it with host ${node.name} unencrypted over the public address ${address}: ${plain.every(awaitsEncryption) ? wait : ""}${recreate}`,
    );
  }
}
