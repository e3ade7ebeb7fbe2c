// Somebody has a backup of the cluster, and with it the key that signs certificates. The operator replaces it while sandboxes talk.
import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { createNodeKey, issueCertificate } from "../../src/trust/authority.ts";
import type { Identity } from "../../src/trust/credentials.ts";
import { type Daemon, eventually } from "../support/daemon.ts";
import { clusterForFile, placeOf } from "../support/topologies/cluster-hosts.ts";

const STANDING = fileURLToPath(new URL("../support/topologies/standing.mjs", import.meta.url));

let [a, b]: Daemon[] = [];
const cluster = clusterForFile(2, ({ daemons }) => {
  [a, b] = daemons;
});

/** What the two hosts say to somebody who calls them from the second one. */
const askedBy = async (identity: Identity): Promise<string[]> => {
  const places = [0, 1].map((host) => `${placeOf(host)}:7946`);
  return (await cluster.hosts[1]!.must([process.execPath, STANDING], { input: JSON.stringify({ places, identity }) })).trim().split("\n");
};

/** A manager's identity, made of what is in the backup. */
async function forged(): Promise<Identity> {
  const { authorityKey: key, rows } = JSON.parse(await a!.must("cluster", "store", "backup", "-"));
  const [certificate] = rows["meta/cluster"].authorities;
  const { publicKey, privateKey } = createNodeKey();
  const made = issueCertificate({ certificate, key }, { publicKey, node: "0".repeat(32), isManager: true });
  return { authority: certificate, certificate: made, key: privateKey };
}

it("replaces the authority while sandboxes talk, and then nobody takes a certificate of the former one", async () => {
  await a!.must("network", "create", "-d", "overlay", "--opt", "encrypted", "shop");
  await Promise.all([a!, b!].map((daemon, n) => daemon.must("sandbox", "create", "--network", "shop", `shop${n}`)));
  const identity = await forged();
  expect(await askedBy(identity)).toEqual(["serves: true", "serves: false"]);
  const former = await a!.json("cluster", "ca");
  const pings = b!.cli(["sandbox", "exec", "shop1", "--", "ping", "-n", "-c", "30", "-i", "0.1", "-w", "15", "shop0"]);

  expect((await b!.cli(["cluster", "ca", "--rotate"])).stderr).toMatch(/on the leader, .*on a manager: a$/m);
  expect(await a!.cli(["cluster", "ca", "--rotate"])).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/join tokens are now invalid.*\n.*backups/),
  });
  const isReplaced = async (daemon: Daemon): Promise<boolean> => {
    const { Fingerprint, Former } = await daemon.json("cluster", "ca");
    return Fingerprint !== former.Fingerprint && Former.length === 0;
  };
  for (const daemon of [a!, b!]) await eventually("the authority is replaced", () => isReplaced(daemon), 5000);
  const refused = expect.stringMatching(/^refused: .*no certificate of this cluster/);
  expect(await askedBy(identity)).toEqual([refused, refused]);
  // With -w, ping sends more requests while a reply is late, so only the numbers of the replies show a loss.
  const answered = Array.from((await pings).stdout.matchAll(/bytes from .* icmp_seq=(\d+)/g), ([, number]) => Number(number));
  expect(answered).toEqual(expect.arrayContaining(Array.from({ length: 30 }, (_, at) => at + 1)));

  // New connections of both hosts go by the new certificates.
  await a!.killWeft();
  await a!.start();
  const isBack = async (): Promise<boolean> => {
    const [{ Status }] = await a!.json("node", "inspect", "b");
    return Status.State === "ready" && (await b!.json("cluster", "status")).State === "following";
  };
  await eventually("the hosts know each other again", isBack, 10_000);
});
