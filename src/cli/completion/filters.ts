// Completes `--filter`: first the keys with their "=", then the values of the key.
import { type Candidate, type Find, networks, nodes, peers, policies, sandboxes, services } from "./objects.ts";

type Values = readonly string[] | Find;

const ANYTHING: Values = [];
const MEMBER_STATES = ["starting", "serving", "unhealthy", "draining", "ended", "asleep", "unreachable"];

/** By the command's name. The option's help lists the keys too. */
export const FILTERS: Readonly<Record<string, Readonly<Record<string, Values>>>> = {
  events: {
    type: ["container", "network", "service", "member", "peer", "node", "policy"],
    event: [
      ...[
        "create",
        "destroy",
        "connect",
        "disconnect",
        "start",
        "die",
        "rename",
        "update",
        "remove",
        "ready",
        "suspect",
        "down",
        "drained",
      ],
      ...["join", "leave", ...MEMBER_STATES],
    ],
    container: sandboxes,
    network: networks,
    service: services,
    member: sandboxes,
    peer: peers,
    node: nodes,
    policy: policies,
    label: ANYTHING,
  },
  "network ls": {
    name: networks,
    id: ANYTHING,
    driver: ["bridge", "overlay", "routed", "macvlan", "ipvlan", "host", "null"],
    scope: ["local", "global"],
    label: ANYTHING,
    type: ["builtin", "custom"],
    dangling: ["true", "false"],
  },
  "network prune": { until: ANYTHING, label: ANYTHING, "label!": ANYTHING },
  "node ls": {
    name: nodes,
    id: ANYTHING,
    role: ["manager", "worker"],
    label: ANYTHING,
    state: ["ready", "suspect", "down", "unreachable", "unknown"],
  },
  "sandbox ls": { name: sandboxes, id: ANYTHING, network: networks, label: ANYTHING, status: ["created", "running", "asleep", "exited"] },
  "service ps": {
    name: sandboxes,
    id: ANYTHING,
    node: nodes,
    state: MEMBER_STATES,
    "desired-state": ["running", "shutdown"],
  },
  "service ls": { name: services, id: ANYTHING, network: networks, mode: ["vip", "dnsrr"], label: ANYTHING },
};

export const filterKeys = (command: string): Candidate[] => Object.keys(FILTERS[command] ?? {}).map((key) => ({ text: `${key}=` }));

export const filterValues = (command: string, key: string): Values => FILTERS[command]?.[key] ?? ANYTHING;
