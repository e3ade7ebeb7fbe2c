// weft route with fakes. test/nightly/bgp.test.ts gives its lines to bird and FRR.
import { afterEach, beforeEach, expect, it } from "vitest";
import { cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";

let api: ServedApi;
beforeEach(async () => {
  api = await serveApi();
});
afterEach(() => api.close());

const weft = (...argv: string[]) => cli(argv, { socketPath: api.socketPath });

it("lists what is exposed, and to which ports", async () => {
  const modes = {
    "com.docker.network.bridge.gateway_mode_ipv4": "routed",
    "com.docker.network.bridge.gateway_mode_ipv6": "nat-unprotected",
  };
  const ipam = [{ subnet: "10.1.0.0/24" }, { subnet: "fd01::/64" }];
  await api.controller.networks.create({ name: "web", options: modes, enableIpv6: true, ipam });
  const { stdout } = await weft("route", "ls", "--format", "{{.Subnet}} {{.Network}} {{.Host}} {{.Way}} {{.Detail}}");
  expect(stdout).toBe("10.1.0.0/24 web node-a exposed published ports\nfd01::/64 web node-a exposed all ports\n");
});

it("prints lines that announce nothing, with a warning, when nothing is exposed", async () => {
  for (const speaker of ["bird", "frr"]) {
    const { code, stdout, stderr } = await weft("route", "config", speaker);
    expect([code, stderr]).toEqual([0, expect.stringMatching(/exposes no network, so nothing is announced: see .*routes\.md/)]);
    expect(stdout).toMatch(speaker === "bird" ? /disabled;/ : /^no ip prefix-list weft$/m);
    expect(stdout).not.toMatch(/ permit \d+\.|import/);
  }
});

it("refuses other programs by name", async () => {
  expect(await weft("route", "config", "quagga")).toMatchObject({ code: 2, stderr: expect.stringMatching(/"quagga": use bird or frr/) });
});
