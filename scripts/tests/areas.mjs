// The areas of the slow suite. A file belongs to each area whose pattern matches its name, so a new file with a usual name needs no entry.
import { basename } from "node:path";

/** @type {Readonly<Record<string, RegExp>>} */
export const AREAS = {
  cluster: /cluster|etcd|^clouds|^(address-returns|closed-ports|host-moves|keys|underlays)$/,
  datapath: /^(flow|path|link)-|^(fast-path|connections|kernel-vxlan|narrow-host|old-kernel|overlay-gateway|whole-frames)/,
  dns: /dns|-names$/,
  docker: /docker|^projects-|^lan-containers$/,
  domains: /domains|^door-/,
  encryption: /^(encrypted|esp)-|^keys$/,
  faults: /^fault/,
  host: /^(callers|crowd|disk-trouble|host-|networkd|nftables-|program-streams|rules-|scale|vpn-routes)|\bcrash\b/,
  kubernetes: /^kubernetes-|^upstream-policies$/,
  lan: /^lan-/,
  machines: /^(machine|gvproxy|laptop)/,
  map: /^map|^observe|^grafana$/,
  packages: /^(arm64|demo|first-examples|installed(-.*)?|laptop|pages|release|site|stock-systems|stock-ubuntu)$/,
  podman: /^podman|^lan-containers$/,
  policies: /polic|^(changed-lists|forbidden)$|egress/,
  relay: /relay/,
  remote: /^(forward|remote|windows)/,
  rootless: /rootless/,
  routed: /^routed/,
  services: /^(mesh|publish|service)-/,
  sleep: /sleep/,
  versions: /-versions$|^way-back$/,
};

/** Returns a test file's name without folder and ending. @param {string} file */
export const shortName = (file) => basename(file, ".test.ts");

/** @param {string} file @returns {string[]} */
export const areasOf = (file) => Object.keys(AREAS).filter((area) => AREAS[area]?.test(shortName(file)));
