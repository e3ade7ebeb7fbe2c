// Policies as API messages, for the daemon and for the command line, which reads them from files. Records and Kubernetes' files
// say "everybody" with an empty list or selector. Messages have to spell it out.
import type { PolicyPeer, PolicyRecord, PolicyRule, Selector } from "../records/policies.ts";
import type { Policy } from "./generated/weft/v1/Policy.ts";
import type { PolicyPeer as PeerMessage } from "./generated/weft/v1/PolicyPeer.ts";
import type { PolicySelector } from "./generated/weft/v1/PolicySelector.ts";
import { unsetAmong } from "./unset.ts";

export const selectorMessage = ({ name = "", labels = {}, expressions = [] }: Selector): PolicySelector => ({
  ...{ name, labels: { ...labels } },
  expressions: expressions.map(({ values, ...rest }) => ({ ...rest, values: [...values] })),
  all: name === "" && Object.keys(labels).length === 0 && expressions.length === 0,
});

const peerMessage = (peer: PolicyPeer): PeerMessage =>
  peer.kind === "prefix"
    ? { prefix: peer.prefix, except: [...peer.except] }
    : { sandboxes: selectorMessage(peer.selector), ...(peer.networks ? { networks: selectorMessage(peer.networks) } : {}) };

const rulesMessage = (rules: readonly PolicyRule[]) => ({
  rules: rules.map(({ peers, ports }) => ({
    peers: peers.map(peerMessage),
    ports: ports.map((one) => ({ ...one })),
    allPeers: peers.length === 0,
    unset: unsetAmong({ peers, ports }),
  })),
});

export const policyMessage = ({ name, subject, ingress, egress }: Omit<PolicyRecord, "createdAt">): Policy => ({
  ...{ name, subject: selectorMessage(subject) },
  ...(ingress && { ingress: rulesMessage(ingress) }),
  ...(egress && { egress: rulesMessage(egress) }),
});
