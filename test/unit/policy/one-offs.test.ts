// Policies and the containers of `docker compose run`. test/nightly/docker-false-alarms.test.ts has a real Compose.
import { afterEach, beforeEach, expect, it } from "vitest";
import type { Diagnostic } from "../../../src/diagnostics/diagnostic.ts";
import { type CliResult, cli } from "../../support/cli.ts";
import { expectRemedy } from "../../support/diagnostics.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";
import { type Container, startContainer } from "../../support/fakes/compose-containers.ts";

let api: ServedApi;
let db: Container;
let job: Container;

const weft = (line: string): Promise<CliResult> => cli(line.replaceAll("'", "").split(" "), { socketPath: api.socketPath });
const warnings = (): Diagnostic[] => api.controller.warnings().filter(({ code }) => code === "policy-refuses-run");

function refuse(at: Container, address: string, destinationPort: number): void {
  const port = api.controller.sandboxes.inspect(at.id).endpoints[0]!.endpoint.id;
  api.controller.allowlists.noteRefused([{ port, address, isCaller: at === db, protocol: 6, destinationPort }]);
}

beforeEach(async () => {
  api = await serveApi();
  await api.controller.restore();
  await api.controller.networks.create({ name: "lab" });
  await startContainer(api, "shop/web", "lab");
  db = await startContainer(api, "shop/db", "lab");
  job = await startContainer(api, "shop/web", "lab", { number: 9, aliases: [], labels: { "com.docker.compose.oneoff": "True" } });
  await weft("policy allow -y --network lab --from web --to db:5432");
});
afterEach(() => api.close());

const ADVICE = "weft policy allow -y --network lab --from shop/web --to shop/db:5432";

it("explains the refusal with a command that ends it", async () => {
  const explaining = `policy explain ${job.name} db:5432`;
  expect(await weft(explaining)).toMatchObject({ code: 1, stderr: expect.stringContaining(ADVICE) });
  await weft(ADVICE.replace("weft ", ""));
  expect(await weft(explaining)).toMatchObject({ code: 0, stderr: "" });
});

it("tells of a refusal wherever its user looks, also after the container has gone", async () => {
  const asking = ["drops shop/db", "drops shop/web", "policy explain shop/web db:5432"];
  for (const line of asking) expect((await weft(line)).stderr, line).toBe("");
  refuse(db, job.address, 5432);
  await api.controller.containers.end(job.id);
  for (const line of asking) expect((await weft(line)).stderr, line).toContain(ADVICE);
  await expectRemedy("policy-refuses-run", warnings, ({ steps }) => weft(steps[0]!.text.replace("weft ", "")));
});

it("says nothing if the service is refused too, and forgets a refusal that isn't repeated", () => {
  refuse(db, job.address, 22);
  expect(warnings()).toEqual([]);
  refuse(db, job.address, 5432);
  expect(warnings()).toHaveLength(1);
  api.clock.now = new Date(Date.parse(api.clock.now) + 26 * 3_600_000).toISOString();
  expect(warnings()).toEqual([]);
});

it.each([
  ["198.51.100.0/24:443", "198.51.100.7"],
  ["[2001:db8:7::/48]:400-500/tcp", "2001:db8:7::7"],
])("advises the same for an outbound policy to %s", async (to, address) => {
  await weft(`policy allow -y --network lab --from web --to ${to}`);
  await weft("policy allow -y --network lab --from shop/web --to 192.0.2.9:25");
  refuse(job, address, 443);
  const { steps } = await expectRemedy("policy-refuses-run", warnings, ({ steps }) => weft(steps[0]!.text.replace("weft ", "")));
  expect(steps[0]!.text.replaceAll("'", "")).toBe(`weft policy allow -y --network lab --from shop/web --to ${to}`);
});
