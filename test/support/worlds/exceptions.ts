// Test files that leave worlds out, with the reason: what such a file measures or needs, or what Weft lacks there.
import type { WorldName } from "./worlds.ts";

interface Exception {
  /** Names without `.test.ts`. */
  readonly files: readonly string[];
  readonly worlds: readonly WorldName[];
  readonly reason: string;
}

/**
 * Files that haven't been shown to pass in their world yet. They stay in the tidy world, except when a seed draws the worlds, as it does
 * every night. Remove a file from this list when `WEFT_WORLD=NAME npm test -- FILE` passes.
 */
export const UNTRIED: readonly string[] = ["relay-change", "relay-clouds", "relay-faults", "relay-guards", "relay-kinds"];

/** Files about the fast path, or about the setting that turns it off. Their hosts always have BPF. */
export const NEED_BPF =
  /^(fast-path.*|borrowed-flow|first-interface|forbidden(-hosts)?|host-events(-manager)?|link-ports|net-admin|old(est)?-kernel|second-port|state-moved|stock-kernels|veths)$/;

export const EXCEPTIONS: readonly Exception[] = [
  {
    files: [
      "cluster-faults",
      "cluster-liveness",
      "cluster-managed-etcd-faults",
      "cluster-moves",
      "cluster-store",
      "mesh",
      "mesh-faults",
      "relay-clouds",
    ],
    worlds: ["ipv6-alone"],
    reason: "they add hosts, addresses and clients with IPv4 to the cluster",
  },
  {
    files: ["cluster-roaming", "gvproxy-cluster", "laptop", "relay-change", "relay-faults", "relay-guards", "relay-kinds", "relay-paths"],
    worlds: ["ipv6-alone"],
    reason: "they are about address translation, which IPv4 has",
  },
  {
    files: ["fast-path-hosts", "fast-path-outage"],
    worlds: ["ipv6-alone"],
    reason: "between hosts that reach each other by IPv6, the engine forwards everything",
  },
  {
    files: ["encrypted-rotation", "machines-overlay"],
    worlds: ["jumbo", "narrow"],
    reason: "they look at sizes that follow from 1500 bytes",
  },
  {
    files: ["cluster-families"],
    worlds: ["renumbered", "second-interface", "shared-nat"],
    reason: "it expects what a host without any IPv4 is told",
  },
  {
    files: ["cluster-joining", "cluster-managed-etcd-faults", "cluster-moves"],
    worlds: ["renumbered", "second-interface", "shared-nat"],
    reason: "their managers take the address of the default route, which other hosts don't reach there: `cluster init` says so",
  },
  {
    files: ["as-it-was", "cnm-crash", "cnm-crash-networks", "crash", "crowd", "doctor", "host-changes", "publish-crash", "purge", "stacks"],
    worlds: ["renumbered"],
    reason: "they compare the host's addresses and routes with those of another moment",
  },
  {
    files: ["routed-router", "routed-encapsulation"],
    worlds: ["ipv6-alone", "strict-paths"],
    reason: "plain packets of IPv4 have to arrive between some of its hosts",
  },
  {
    files: ["cluster-roaming", "laptop", "relay-change", "relay-faults", "relay-guards", "relay-kinds", "relay-paths"],
    worlds: ["shared-nat"],
    reason: "their hosts are 10.0.2.15 already",
  },
];
