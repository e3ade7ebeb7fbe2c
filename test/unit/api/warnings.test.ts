// `weft status` shows what `inspect` warns of, for as long as it is true.

import { afterEach, beforeEach, expect, it } from "vitest";
import { showAll } from "../../../src/api/warnings.ts";
import { diagnostic } from "../../../src/diagnostics/diagnostic.ts";
import { cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";

let api: ServedApi;

async function weft(line: string): Promise<string> {
  const { code, stdout, stderr } = await cli(line.split(" "), { socketPath: api.socketPath });
  expect(code, stderr).toBe(0);
  return stdout;
}

const status = async (): Promise<string[]> => JSON.parse(await weft("status --format json")).Warnings;
const warningsOf = async (inspect: string): Promise<string[]> => [JSON.parse(await weft(inspect))].flat()[0].Warnings ?? [];

beforeEach(async () => {
  api = await serveApi();
  await weft("network create shop");
});
afterEach(() => api.close());

it.each([
  ["network inspect lan", ["network create -d macvlan -o parent= lan"], "network rm lan"],
  ["inspect web-1", ["service create --network shop web", "sandbox create --service web web-1"], "service update --health tcp:80 web"],
  [
    "service inspect web",
    ["service create --network shop --sleep 1m -p published=8080,target=80,mode=host web"],
    "service update --no-sleep web",
  ],
])("shows the warnings of `%s` until their cause is gone", async (inspect, steps, remedy) => {
  for (const step of steps) await weft(step);
  const warnings = await warningsOf(inspect);
  expect(warnings).not.toEqual([]);
  expect(await status()).toEqual(warnings.map((text) => expect.stringContaining(text)));
  // `weft doctor` doesn't count these.
  expect((await api.client.call("node", "Status", {})).objectWarnings).toEqual(await status());
  await weft(remedy);
  expect(await status()).toEqual([]);
});

it("shows the warnings of the cluster's hosts", async () => {
  await api.client.call("cluster", "Init", { advertiseAddress: "192.0.2.1" });
  const [id, view] = [...api.cluster.views][0]!;
  api.cluster.views.set(id, { ...view, warnings: [diagnostic("host-unasked", view.node.name)`it only answers over TCP`] });
  expect(await status()).toEqual([`host ${view.node.name}: it only answers over TCP`]);
});

it("shortens a warning that many sandboxes have, and names the command that shows the rest", async () => {
  await weft("service create --network shop web");
  for (let n = 1; n <= 7; n++) await weft(`sandbox create --service web web-${n}`);
  const warnings = await status();
  expect(warnings.slice(5)).toEqual(["2 more like this, for web-6, web-7: run `weft inspect web-6`"]);
  expect(await warningsOf("inspect web-6")).toEqual([warnings[0]!.replace("web-1", "web-6")]);
});

it("says once what the host, a network and its sandboxes all warn of, and for each sandbox what doesn't name it", () => {
  const [firewall, far] = [diagnostic("nftables-failed")`a firewall drops it`, diagnostic("dns-port-shared", "lab")`lab can't reach b`];
  const sandbox = (name: string) => [firewall, far, diagnostic("port-not-listening", name)`its ports are closed`];
  const all = showAll([firewall, far, ...sandbox("web"), ...sandbox("db")], api.controller.names);
  expect(all.map(({ message }) => message)).toEqual([
    "a firewall drops it",
    "lab can't reach b",
    "sandbox web: its ports are closed",
    "sandbox db: its ports are closed",
  ]);
});

it("prints a warning's code, has it in JSON, and sends it to the journal and the events when it appears and clears", async () => {
  await weft("network create -d macvlan -o parent= lan");
  const [{ Code, Subject }] = JSON.parse(await weft("status --format json")).Diagnostics;
  expect(Subject).toEqual({ Kind: "network", Name: "lan" });
  expect(await weft("status")).toContain(` [${Code}]
`);
  await weft("network rm lan");
  await weft("status");
  const events = api.controller.events.kept.events.filter(({ type }) => type === "diagnostic");
  expect(events.map(({ action, id, attributes }) => [action, id, attributes.name])).toEqual([
    ["raise", Code, "lan"],
    ["clear", Code, "lan"],
  ]);
  expect(api.logged.filter(({ code }) => code === Code).map(({ msg }) => msg)).toEqual([
    expect.stringMatching(/^option parent of network lan/),
    expect.stringMatching(/^cleared: option parent/),
  ]);
});
