// The Linux demo's proofs of encryption, load balancing and allowlists. Each returns a line for the results, or throws.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { StepError } from "../steps.mjs";
import { HOSTS, lab } from "./hosts.ts";
import { ask, show, type, WEFT, weft } from "./screen.ts";

const [A, B, C] = HOSTS;
const SECRET = "top-secret";

/**
 * Runs its arguments, and counts the frames on eth0: those to UDP port 4500, and those with the secret. tcpdump fails in a user namespace.
 */
const SNIFFER = `
import select, socket, subprocess, sys
wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
wire.bind(("eth0", 3))
client, frames = subprocess.Popen(sys.argv[1:]), []
while (ready := select.select([wire], [], [], 0.1)[0]) or client.poll() is None:
    if ready: frames.append(wire.recv(65536))
print(sum(one[23] == 17 and one[36:38] == (4500).to_bytes(2, "big") for one in frames), sum(b"${SECRET}" in one for one in frames))
sys.exit(client.returncode)`;

export async function showEncryption(network: string): Promise<{ what: string; result: string }> {
  const request = ["run", "--rm", "--network", network, "--", "curl", "-fsSIo", "/dev/null", `http://db/?${SECRET}`];
  type(A, ["weft", ...request]);
  const output = await lab.run(A.name, ["python3", "-c", SNIFFER, WEFT, "--socket", A.socket, ...request]);
  const [, sealed, readable] = /^(\d+) (\d+)$/m.exec(output) ?? [];
  if (!(Number(sealed) > 0) || readable !== "0") throw new StepError("the traffic on the link isn't encrypted", output);
  const result = `${sealed} ESP packets, and "${SECRET}" in none`;
  show(`host a's eth0 has carried ${result}`);
  return { what: "a request on the wire", result };
}

export async function showBalancing(network: string): Promise<{ what: string; result: string }> {
  await weft(A, "service", "create", "--network", network, "--health", "tcp:80", "web");
  for (const host of [B, C]) {
    const site = join(lab.folder, host.name, "site");
    mkdirSync(site);
    writeFileSync(join(site, "index.html"), `${host.name} `);
    await weft(host, "run", "-d", "--name", `web-${host.name}`, "--service", "web", "--", "python3", "-m", "http.server", "-d", site, "80");
  }
  for (let tries = 0; (await ask(A, "service", "ps", "web")).match(/serving/g)?.length !== 2; tries++) {
    if (tries === 120) throw new StepError("the members of service web don't serve", await ask(A, "service", "ps", "web"));
    await wait(250);
  }
  const output = await weft(A, "run", "--rm", "--network", network, "--", "curl", "-4sS", "--max-time", "10", "http://web/?[1-30]");
  const counts = [B, C].map(({ name }) => output.split(/\s+/).filter((one) => one === name).length);
  if (counts.includes(0)) throw new StepError("service web hasn't used both members", output);
  for (const host of [B, C]) await ask(host, "rm", "-f", `web-${host.name}`);
  await ask(A, "service", "rm", "web");
  return { what: "30 requests to a service", result: `${counts[0]} answered on b, ${counts[1]} on c` };
}

export async function showAllowlist(network: string): Promise<{ what: string; result: string }> {
  const script = "curl -sSI http://db/ | head -1; curl -4sS --max-time 5 http://db:22/; true";
  const output = await weft(C, "run", "--rm", "--network", network, "--egress", "db:80", "--", "sh", "-c", script);
  if (!output.includes(" 200 ") || !/refused: .*:22/.test(output)) throw new StepError("the allowlist hasn't worked", output);
  return { what: "with the allowlist db:80", result: "port 80 answers, port 22 is refused" };
}

/** Starts a service and clients that keep asking it, one of them in vain, so that the map has something to show. */
export async function keepBusy(network: string): Promise<void> {
  await ask(A, "service", "create", "--network", network, "--health", "tcp:80", "web");
  for (const host of [B, C]) {
    const site = join(lab.folder, host.name, "site");
    await ask(host, "run", "-d", "--name", `web-${host.name}`, "--service", "web", "--", "python3", "-m", "http.server", "-d", site, "80");
  }
  const asking = (urls: string) => ["--", "sh", "-c", `while sleep 1; do curl -4sI --max-time 2 ${urls}; done >/dev/null`];
  await ask(A, "run", "-d", "--name", "visitor", "--network", network, ...asking("http://web/"));
  await ask(C, "run", "-d", "--name", "worker", "--network", network, "--egress", "db:80", ...asking("http://db/ http://db:22/"));
}
