// Hosts with a daemon each, and an etcd with certificates on a further host of their link.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { TestAuthority } from "../certificates.ts";
import type { Lab } from "../hosts.ts";
import { addressOf, type ClusterHosts, clusterHosts, onLink } from "../topologies/cluster-hosts.ts";
import { EtcdServer } from "./etcd.ts";

export interface EtcdHosts extends ClusterHosts {
  readonly etcd: EtcdServer;
  /** Options that managers need to connect to it. */
  readonly files: readonly string[];
}

const PLACE = 49;
const ADDRESS = addressOf(PLACE);

export async function hostsWithEtcd(lab: Lab, count: number): Promise<EtcdHosts> {
  const hosts = await clusterHosts(lab, count);
  const outside = await lab.host("etcd");
  await lab.wire([outside, "up0", onLink(PLACE)], [hosts.link, "port9"]);
  await hosts.link.ip("link set port9 master br0");
  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-certificates-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  const authority = new TestAuthority(folder, "authority");
  const [server, client] = [authority.sign("server", `IP:${ADDRESS}`), authority.sign("weft", "DNS:weft")];
  const files = ["--cert-file", server.cert, "--key-file", server.key, "--trusted-ca-file", authority.cert];
  const etcd = await EtcdServer.start(["--client-cert-auth", ...files], { address: ADDRESS, argv: (program) => outside.argv(program) });
  lab.defer(() => etcd.remove());
  return { ...hosts, etcd, files: ["--store-ca", authority.cert, "--store-cert", client.cert, "--store-key", client.key] };
}
