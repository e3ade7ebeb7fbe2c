// The path of an encrypted network where UDP is blocked, for the benchmarks `encrypted` and `links`. Only hosts of a cluster have it.
import { inNamespace } from "../scripts/lab/netns.ts";
import { run } from "../scripts/steps.mjs";
import { lab, namespace, type Subject, startDaemon, twoHosts, weft } from "./topology.ts";

const BLOCK_UDP =
  "add table inet block; add chain inet block in { type filter hook input priority 0; }; add rule inet block in meta l4proto udp drop";

/** Makes both hosts drop all UDP. */
export async function blockUdp(prefix: string): Promise<void> {
  for (const side of ["a", "b"]) await lab.run(prefix + side, ["nft", BLOCK_UDP]);
}

const PING_SECONDS = "30";

const awaitAnswers = ({ client, address }: Subject) => run(inNamespace(client, ["ping", "-nq", "-c", "3", "-w", PING_SECONDS, address]));

/** Restarts the worker, so that the pair has a new connection. TCP judges a link by what it remembers of earlier ones. */
export async function reconnect(pair: Subject, prefix: string, net: string): Promise<void> {
  await lab.end(pair.daemons[1]!);
  pair.daemons[1] = await startDaemon(`${prefix}b`, `${net}.2`);
  await awaitAnswers(pair);
}

export async function tcpFallbackPair(prefix: string, net: string, createHosts: typeof twoHosts = twoHosts): Promise<Subject> {
  const manager = `${prefix}a`;
  const worker = `${prefix}b`;
  await createHosts(prefix, net);
  await blockUdp(prefix);
  const daemons = [await startDaemon(manager, `${net}.1`), await startDaemon(worker, `${net}.2`)];
  const token = (await weft(manager, ["cluster", "init", "-q", "--advertise-address", `${net}.1`])).trim();
  await weft(manager, ["network", "create", "-d", "overlay", "--opt", "encrypted", "--subnet", "10.213.2.0/24", "bench"]);
  await weft(worker, ["cluster", "join", "--token", token, `${net}.1`]);
  for (const [index, host] of [manager, worker].entries()) {
    await namespace(`${host}1`);
    const attach = `bench,ip=10.213.2.${11 + index}`;
    await weft(host, ["sandbox", "create", "--netns", lab.namespacePath(`${host}1`), "--network", attach, `${host}1`]);
  }
  const pair = {
    key: "weft-tcp",
    title: "Weft overlay, encrypted, over TCP",
    client: lab.namespacePath(`${manager}1`),
    server: lab.namespacePath(`${worker}1`),
    address: "10.213.2.12",
    daemons,
  };
  await awaitAnswers(pair);
  return pair;
}
