// As advice.test.ts, for a mistake that `weft run` only finds after it has loaded the addon.
// @needs addon
import { expect, it, onTestFinished } from "vitest";
import { cli } from "../../support/cli.ts";
import { serveApi } from "../../support/fakes/api.ts";

it("refuses weft run -l weft.ingres=none --network shop -- true", async () => {
  const api = await serveApi();
  onTestFinished(() => api.close());
  const weft = (line: string) => cli(line.split(" "), { socketPath: api.socketPath });
  expect(await weft("network create shop")).toMatchObject({ code: 0 });
  const { code, stderr } = await weft("run -l weft.ingres=none --network shop -- true");
  expect(stderr).toContain("the label weft.ingres would restrict nothing on a sandbox: remove it, and use --ingress");
  expect(code).not.toBe(0);
});
