// What any release has stored opens whole: today's daemons show what that release showed, and the objects work. Each fixture has a host
// with static peers, a cluster of two, a backup, a history and key files, as far as its release had them. test/fixtures/releases/record.ts
// records the next one.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { cli } from "../support/cli.ts";
import { eventually, WEFT } from "../support/daemon.ts";
import { temporaryFolder } from "../support/folders.ts";
import { fixtureNames, type Outputs, open, restore, unpack } from "../support/stored-data/fixture.ts";
import {
  ADDRESSES,
  KEY_FILES,
  SECRET_NETWORK,
  SOCKET,
  type StoredHost,
  type StoredHosts,
  storedHosts,
} from "../support/stored-data/stored-hosts.ts";

const SOON = { timeout: 30_000, interval: 500 };

/** Sentences for people may change. */
const SENTENCES = ["Warnings", "Problem", "Error"];
const MEASURED = ["RunningFor", "StateSince", "RoundTrip", "RoundTripUs", "Way"];
/** An upgrade changes these. The test of the key files checks the second. */
const UPGRADED = ["EngineVersion", "ForwardSecrecy"];
/** After a restore, these change while the new manager finds out that the backup's hosts are gone. */
const LIVENESS = ["Members", "Status", "ManagerStatus", "Open"];
/** Under that version, hosts had no address of their own on an overlay. They take one now. */
const NEW_IN_CLUSTER: Readonly<Record<string, readonly string[]>> = {
  "0.1.0-clusters": ["Gateway", "IPv6Gateway", "IPsInUse", "DynamicIPsAvailable"],
};

/**
 * Under 0.5.0, the worker's network from before `join` hid the cluster's, which has the same name and VNI. Now it makes way, and the worker
 * has both. Returns an output as it would be without that.
 */
function withOneCrmNetwork(output: readonly { Name?: string }[]): unknown {
  const suffixed = /crm_default-[0-9a-f]{6}/g;
  const texts = output.flatMap((one) => {
    if (one.Name === "crm_default") return [];
    const text = JSON.stringify(one).replaceAll(suffixed, "crm_default");
    return one.Name?.match(suffixed) ? text.replace(/(?<=vxlanid_list":")\d+/, "4104") : text;
  });
  return texts.map((text) => JSON.parse(text));
}

/** Until 0.7.0, a member of a project was only called "shared" after the command. Its roles show that it is still a member. */
const withMembers = (output: object): object =>
  JSON.parse(JSON.stringify(output), (key, value) => (key === "Sharing" && value === "" ? expect.toBeOneOf(["", "shared"]) : value));

/** Returns an output without these fields, and without what else isn't stored data. */
function storedPart(output: unknown, without: readonly string[]): object {
  const fields = [...SENTENCES, ...MEASURED, ...UPGRADED, ...without];
  const text = JSON.stringify(output, function (this: { Name?: string }, key, value) {
    // Each daemon computes its door's list from the services.
    return fields.includes(key) || (key === "Egress" && this.Name?.startsWith("door-")) ? undefined : value;
  });
  // The path of the host's namespace has the daemon's pid.
  return JSON.parse(text.replaceAll(/"\/proc\/\d+\//g, '"/proc/PID/'));
}

/** Runs the command in this process, because starting Node takes ten times as long. */
async function ask(host: StoredHost, line: string): Promise<string> {
  const { code, stdout, stderr } = await cli(line.split(" "), { socketPath: host.root + SOCKET });
  if (code !== 0) throw new Error(`\`weft ${line}\` ended with ${code}: ${stderr}`);
  return stdout;
}

/** Later versions may show more fields, but no other objects. */
async function expectShown(
  host: StoredHost,
  outputs: Outputs,
  without: readonly string[] = [],
  asBefore: typeof withOneCrmNetwork = (output) => output,
): Promise<void> {
  for (const [command, output] of Object.entries(outputs)) {
    const shown = async (): Promise<unknown> => storedPart(asBefore(JSON.parse(await ask(host, `${command} --format json`))), without);
    await expect.poll(shown, { ...SOON, message: command }).toMatchObject(withMembers(storedPart(output, without)));
  }
  expect(host.log).not.toMatch(/ERROR/);
}

async function expectReaches(host: StoredHost, sandbox: string, address: string): Promise<void> {
  const path = (await ask(host, `sandbox inspect --format {{.NetworkSettings.SandboxKey}} ${sandbox}`)).trim();
  const ping = ["nsenter", `--net=${path}`, "ping", "-c", "1", "-i", "0.1", "-w", "2", address];
  await eventually(`${sandbox} reaches ${address}`, async () => (await host.execute(ping)).code === 0);
}

describe.each(fixtureNames())("the data of %s", (name) => {
  const folder = temporaryFolder();
  const { at, outputs } = unpack(name, folder);
  const keyFiles = Object.entries(KEY_FILES).filter(([file]) => existsSync(join(folder, file)));
  let hosts: StoredHosts;

  beforeAll(async () => {
    hosts = await storedHosts(WEFT, "second");
    await open(hosts, folder, at);
  });
  afterAll(() => hosts?.lab.tearDown());

  it("opens on a host, whose sandboxes work", async () => {
    await expectShown(hosts.host, outputs.host!);
    await expectReaches(hosts.host, "web", "10.90.0.1");
  });

  if (outputs.manager === undefined) return;

  it("opens on a manager and its worker, which go on as a cluster", async () => {
    await expectShown(hosts.manager, outputs.manager!, NEW_IN_CLUSTER[name]);
    await expectShown(hosts.worker, outputs.worker!, NEW_IN_CLUSTER[name], name === "0.5.0" ? withOneCrmNetwork : undefined);
    await ask(hosts.worker, "sandbox create --network prod new");
    await expectReaches(hosts.worker, "new", "10.70.0.10");
  });

  it.each(keyFiles)("has a peer that makes handshakes with a new host that has %s", async (file, address) => {
    const { host, spare } = hosts;
    await spare.startWeft(address);
    await ask(spare, `network create ${SECRET_NETWORK}`);
    await ask(spare, `peer add --key-file ${join(folder, file)} ${ADDRESSES.host}`);
    const ip = address.replace("10.78.", "10.93.");
    await ask(spare, `sandbox create --network secret,ip=${ip} near`);
    await expectReaches(host, "far", ip);
    for (const line of ["rm near", "network rm secret", `peer rm ${ADDRESSES.host}`]) await ask(spare, line);
    await spare.killWeft("SIGTERM");
    const peers = JSON.parse(await ask(host, "peer ls --format json"));
    expect(peers).toContainEqual(expect.objectContaining({ Address: address, ForwardSecrecy: true }));
  });

  it("is restored from a backup", async () => {
    await hosts.spare.startWeft();
    await restore(hosts, folder);
    await expectShown(hosts.spare, outputs.spare!, LIVENESS);
  });
});
