// A state directory moves from a build with the TCP module to one without, and back.
// @needs tcp
import { expect, it } from "vitest";
import { expectRemedy } from "../support/diagnostics.ts";
import { temporaryFolder } from "../support/folders.ts";
import { host } from "../support/portable/hosts.ts";
import { installWithoutTcp, WHAT_TO_INSTALL } from "../support/portable/without-tcp.ts";

const stateDir = temporaryFolder();
const hostWithoutTcp = installWithoutTcp(temporaryFolder());

it("warns of what a build with the module has stored", async () => {
  const earlier = await host({ stateDir });
  await earlier.network.create({ name: "lab" });
  await earlier.sandbox.create({ name: "vm", machine: {}, attachments: [{ network: "lab" }] });
  await earlier.close();

  let api = await hostWithoutTcp({ stateDir });
  const restartWithModule = async (): Promise<void> => {
    await api.close();
    api = await host({ stateDir });
  };
  const { text } = await expectRemedy("portable-without-tcp", async () => (await api.node.status()).diagnostics, restartWithModule);
  expect(text).toMatch(WHAT_TO_INSTALL);
});
