// A container on a kernel that refuses the rules in front of Docker's resolver, as before Linux 5.12. test/nightly/docker-dns.test.ts and
// docker-plugin.test.ts show that the advised setting works with Docker and Compose.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, it, onTestFinished } from "vitest";
import { systemClock } from "../../../src/base/clock.ts";
import { EmbeddedDns } from "../../../src/dns/dns.ts";
import { type Native, native } from "../../../src/ports/native.ts";
import type { EngineView } from "../../../src/records/engine-names.ts";
import { expectRemedy, pasted } from "../../support/diagnostics.ts";
import { sandbox } from "../../support/fakes/dns-world.ts";
import { temporaryFolder } from "../../support/folders.ts";
import { testNamespaces } from "../../support/namespaces.ts";

const namespaces = testNamespaces();
afterEach(() => namespaces.removeAll());

const refusal = Object.assign(new Error("nftables: EOPNOTSUPP"), { code: "EOPNOTSUPP", syscall: "nftables" });

it.each([
  ["docker", (step: string): string[] => /^--dns (\S+)$/.exec(step)!.slice(1)],
  ["compose", (step: string): string[] => pasted(step).dns as string[]],
] as const)("warns until the container only asks Weft (%s)", async (syntax, serversIn) => {
  const stateDir = temporaryFolder();
  const resolvConfPath = join(stateDir, "resolv.conf");
  writeFileSync(resolvConfPath, "nameserver 192.0.2.53\n");
  const app = sandbox("app", { namespacePath: await namespaces.create("app"), engine: "docker" });
  const old: Native = { ...native(), openLoopbackService: () => Promise.reject(refusal) };
  const dns = new EmbeddedDns({ native: old, stateDir, resolvConfPath, clock: systemClock });
  onTestFinished(() => dns.stop());
  dns.follow({ generation: 1, sandbox: () => app, attachments: () => [], members: () => [], links: () => [] } as never);
  let [servers, view]: [string[], EngineView | undefined] = [[], undefined];
  dns.askEngine({
    known: () => view,
    async learn() {
      view = { networks: [], dns: { ...app.dns, servers }, hasOtherEgress: false };
    },
    awaitNeighbours: () => null,
    awaitLists: () => null,
  });
  const start = async (given: string[]): Promise<void> => {
    await dns.close(app, false);
    [servers, view] = [given, undefined];
    await dns.joining(app);
  };
  const read = () => [dns.warning(app.id)];

  // Docker would send some queries to the other server.
  await start(["127.0.0.12", "192.0.2.53"]);
  expect([...read(), ...read()]).toMatchObject(Array(2).fill({ subject: { name: "app" } }));
  const found = await expectRemedy("dns-not-redirected", read, ({ steps }) => start(serversIn(steps[0]!.text)), { syntax });
  expect(found.text).toContain("needs Linux 5.12 and nf_tables (nftables: EOPNOTSUPP)");
});
