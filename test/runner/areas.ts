// The areas of the slow suite. A file belongs to each area whose pattern matches its name, so a new file with a usual name needs no entry.
// Product code belongs to areas in the same way, by the words of its path.
import { basename } from "node:path";

export const AREAS: Readonly<Record<string, RegExp>> = {
  cluster: /cluster|etcd|^clouds|^(address-returns|closed-ports|host-moves|keys|underlays)$/,
  datapath:
    /^(flow|path|link)-|^(fast-path|connections|kernel-vxlan|narrow-host|old(est)?-kernel|stock-kernels|overlay-gateway|whole-frames)/,
  dns: /dns|-names$/,
  docker: /docker|^projects-|^(compose|lan-containers|oracle)$/,
  domains: /domains|^door-/,
  encryption: /^(encrypted|esp)-|^(keys|late-encryption|public-plain)$/,
  faults: /^fault/,
  host: /^(crowd|host-|networkd|nftables-|priority|program-streams|scale|state-moved|vpn-routes)|\bcrash\b/,
  kubernetes: /^kubernetes-|^upstream-policies$/,
  lan: /^lan-/,
  machines: /^(machine|gvproxy|laptop)/,
  map: /^map|^observe|^notices-|^grafana$/,
  packages:
    /^(arm64|demo|desktop-kernels|first-examples|installed(-.*)?|journey-tutorial|laptop|pages|publish-files|release|site(-.*)?|stock-systems|stock-ubuntu)$/,
  podman: /^podman|^lan-containers$/,
  policies: /polic|^(changed-lists|forbidden)$|egress|suggest/,
  portable: /portable|^programs-|^installed-library$/,
  relay: /relay|^tcp-fallback|^http-proxy$/,
  remote: /^(client-package|forward|remote|windows)/,
  rootless: /rootless/,
  routed: /^routed|^bgp$/,
  services: /^(mesh|publish|service)-(?!files)/,
  sleep: /sleep/,
  versions: /-versions$|-upgrade$/,
};

/** Returns a test file's name without folder and ending. */
export const shortName = (file: string) => basename(file, ".test.ts");

/** A file outside test/nightly whose name gives no area belongs to those of its path's words. */
export function areasOf(file: string): string[] {
  const byName = Object.keys(AREAS).filter((area) => AREAS[area]?.test(shortName(file)));
  return byName.length > 0 || file.startsWith("test/nightly/") ? byName : areasOfSource(file.slice("test/".length));
}

const SOURCES: Readonly<Record<string, RegExp>> = {
  cluster: /cluster|etcd|gossip|trust|other-hosts|api\/hosts/,
  datapath: /^wasm\/|^asconfig|datapath|src\/ports\/|overlay|bpf|fast_path|poller|sockets\/|veth|mtu/,
  dns: /\bdns|\bnames?\b/,
  docker: /docker|project|compose|container|label|plugin|gwbridge/,
  domains: /door|domain|acme|caddy/,
  encryption: /\b(esp|keys?|crypto|aead)\b/,
  faults: /\bfault/,
  host: /src\/(daemon|host|ipam|nat|netlink|netns|network|process|purge|store)\//,
  kubernetes: /kubernetes/,
  lan: /\blan\b|vlan|src\/dhcp|discovery/,
  machines: /machine|gvproxy/,
  map: /\bmap\b|observe|history|connections|metrics|grafana/,
  packages: /^(packaging|bin|examples|scripts)\/|^package|purge|systemd/,
  podman: /podman|cni/,
  policies: /polic|allowlist|wasm\/.*firewall/,
  portable: /portable|(src|native)\/tcp\//,
  relay: /relay|src\/keys\/|tcp-fallback|http-proxy|dialer/,
  remote: /src\/(remote|forward)\/|grant|library/,
  rootless: /rootless/,
  routed: /route|range/,
  services: /service|publi|balance|\blb\b|src\/nat\//,
  sleep: /sleep|wake/,
  versions: /^proto\/|src\/(records|store)\/|previous-release|cluster\/(rows|protocol-number)/,
};

/** For code that all features share: crashes, restarts, and clusters with the latest release. */
const OF_SHARED_CODE = ["host", "versions"];
const NOT_PRODUCT = /^(test|bench)\/|^\.|^scripts\/(scan|lab)\b/;

/**
 * Returns the areas of a file of the product, and none for any other file.
 * @param path below ROOT
 */
export function areasOfSource(path: string) {
  if (NOT_PRODUCT.test(path)) return [];
  const areas = Object.keys(AREAS).filter((area) => SOURCES[area]?.test(path));
  return areas.length > 0 ? areas : OF_SHARED_CODE;
}
