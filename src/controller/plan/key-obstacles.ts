// Warns of the static peers that get no keys until an administrator acts, with the steps for each.
import { shellWord } from "../../base/shell-word.ts";
import { command, type Diagnostic, diagnostic, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import type { KeyedPeer } from "../../keys/key-service.ts";
import type { ViewContext } from "../state/context.ts";

type ObstacleContext = Pick<ViewContext, "keys" | "state">;

export function keyObstacleWarnings(context: ObstacleContext): Diagnostic[] {
  return (context.keys?.peers() ?? []).flatMap((peer) => {
    if (peer.obstacle === undefined) return [];
    return peer.obstacle === "equal-ids" ? equalIdsWarning(context, peer) : oldFileWarning(peer);
  });
}

function oldFileWarning({ address }: KeyedPeer): Diagnostic {
  const warning = diagnostic("keys-await-upgrade", "", { object: address });
  return warning`no encrypted traffic reaches peer ${address}, because it hasn't answered a handshake, and the pair's key file is of the old kind, with which 0.7.0 and earlier make none: ${remedy`upgrade Weft there, or give both hosts a new key file, which 0.7.0 accepts too. If that host is already newer, check that its daemon is running, that it has the same file, and that no firewall is in between`}`;
}

function equalIdsWarning(context: ObstacleContext, peer: KeyedPeer): Diagnostic {
  const { address } = peer;
  const create = command("weft cluster keys new");
  const steps = stepsToReplace(context, peer);
  const warning = diagnostic("keys-equal-ids", "", { object: address });
  return warning`no encrypted traffic reaches peer ${address}, because it has the same id as this host, and a handshake needs two different ones: ${remedy`create a key file with ${create}, and copy it to the peer. Choose a name for each host, and run ${steps} here. Do the same there, with this host's address and the two names swapped`}`;
}

/** The commands repeat all options: without its networks, a peer would get all of them. */
function stepsToReplace({ state }: ObstacleContext, { address, transport, vxlanPort }: KeyedPeer): Phrase {
  const option = (name: string, value: string | null): string => (value ? ` ${name} ${shellWord(value)}` : "");
  const scopes = [...state.peers.values()]
    .filter((record) => record.address === address)
    .map(({ networkId }) => option("--network", networkId && (state.networks.get(networkId)?.name ?? networkId)));
  const keyOptions = [
    " --key-file FILE",
    option("--esp-transport", transport === "udp" ? null : transport),
    " --local-id THIS_HOST --peer-id THAT_HOST",
  ].join("");
  const steps = [
    ...scopes.map((scope) => `weft peer rm${scope} ${address}`),
    ...scopes.map((scope, at) => `weft peer add${at === 0 ? keyOptions : ""}${scope} --port ${vxlanPort} ${address}`),
  ];
  return say`${steps.flatMap((step, at) => (at === 0 ? [command(step)] : [" and ", command(step)]))}`;
}
