// `weft service`, and the options of sandboxes that concern services, with fakes.
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { type CliSetting, cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";

let api: ServedApi;
beforeEach(async () => {
  api = await serveApi();
});
afterEach(() => api.close());

const weft = (argv: readonly string[], setting: CliSetting = {}) => cli(argv, { socketPath: api.socketPath, ...setting });

async function given(...lines: string[]): Promise<void> {
  for (const line of lines) expect(await weft(line.split(" "))).toMatchObject({ code: 0, stderr: "" });
}

describe("service create", () => {
  it("passes its options on", async () => {
    await given(
      "network create --subnet 10.1.0.0/24 shop",
      "network create back",
      "service create --network shop,ip=10.1.0.9 --network back --health http:5000/up --health-interval 250ms --drain 1m -p 8000:5000 --alias a,b web",
      "service create --name plain --network back --endpoint-mode dnsrr -l team=a",
    );
    expect(api.controller.requests.slice(2)).toEqual([
      {
        ...{ name: "web", aliases: ["a", "b"], labels: {}, drainMs: 60_000 },
        networks: [{ network: "shop", ipv4: "10.1.0.9" }, { network: "back" }],
        health: { protocol: "http", port: 5000, path: "/up", intervalMs: 250 },
        publish: [{ protocol: "tcp", hostAddress: null, hostPorts: { first: 8000, last: 8000 }, ports: { first: 5000, last: 5000 } }],
      },
      { name: "plain", aliases: [], labels: { team: "a" }, mode: "dnsrr", networks: [{ network: "back" }], publish: [] },
    ]);
  });

  it.each([
    [["web", "--name", "shop"], /the service is named twice, web and shop/],
    [[], /the service needs a name: weft service create NAME/],
    [["--health", "udp:53", "web"], /invalid health check "udp:53": write tcp:PORT or http:PORT\[\/PATH\]/],
    [["--health", "tcp:5000/up", "web"], /invalid health check/],
    [["--health-interval", "1s", "web"], /there is no health check to change: add one with --health/],
    [["--health", "tcp:80", "--health-retries", "0", "web"], /--health-retries must be a whole number from 1 to 1000/],
    [["--network", "shop,alias=x", "web"], /a service only takes NET, ip=ADDRESS and ip6=ADDRESS/],
  ])("%j is a wrong command line", async (words, message) => {
    const { code, stderr } = await weft(["service", "create", ...words]);
    expect(code).toBe(2);
    expect(stderr).toMatch(message);
    expect(api.controller.requests).toEqual([]);
  });
});

describe("a service with a member", () => {
  beforeEach(() =>
    given(
      "network create --subnet 10.0.0.0/24 lab",
      "service create --network lab --health tcp:80 -p 8000:80 web",
      "sandbox create --network lab --service web --service-weight 3 web-1",
    ),
  );

  it("is listed with the state and the traffic of its members", async () => {
    expect(api.controller.requests.at(-1)).toMatchObject({ name: "web-1", service: "web", serviceWeight: 3 });
    const figures = { takesNew: true, open: 2, flows: 7n, toPackets: 9n, toBytes: 900n, fromPackets: 8n, fromBytes: 800n };
    api.datapath.backends = [{ ...api.datapath.all("backends")[0]!, ...figures }];
    expect((await weft(["service", "ls"])).stdout).toMatch(/^\w{12}\s+web\s+vip\s+1\/1\s+lab\s+10\.0\.0\.2\s+\*:8000->80\/tcp$/m);
    expect((await weft(["service", "ls", "--no-trunc"])).stdout).toMatch(
      /^\w{64}\s+web\s+vip\s+1\/1\s+lab\s+10\.0\.0\.2\s+0\.0\.0\.0:8000->80\/tcp, \[::\]:8000->80\/tcp$/m,
    );
    expect((await weft(["service", "ps", "web"])).stdout).toMatch(/^\w{12}\s+web-1\s+10\.0\.0\.4\s+serving\s+3\s+2\s+7$/m);
    const [document] = JSON.parse((await weft(["inspect", "web"])).stdout);
    const ports = [{ Protocol: "tcp", TargetPort: 80, PublishedPort: 8000, HostIp: "", PublishMode: "host" }];
    expect(document.Spec).toEqual({ Name: "web", Labels: {}, EndpointSpec: { Mode: "vip", Ports: ports } });
    expect(document).toMatchObject({ Name: "web", Health: { Test: "tcp:80", IntervalMs: 5000 }, Endpoint: { Spec: { Mode: "vip" } } });
    const [sandbox] = JSON.parse((await weft(["inspect", "web-1"])).stdout);
    expect(sandbox).toMatchObject({ Service: "web", ServiceWeight: 3, Availability: "active" });
    const stats = JSON.parse((await weft(["stats", "--format", "json"])).stdout);
    expect(stats.Services).toEqual([
      { Service: "web", Members: [expect.objectContaining({ Sandbox: "web-1", Open: 2, Connections: 7, ToBytes: 900, FromBytes: 800 })] },
    ]);
    expect((await weft(["stats"])).stdout).toMatch(/^web\s+web-1\s+2\s+7\s+9\s+900\s+8\s+800$/m);
  });

  it("has members that filters select, by Docker's keys", async () => {
    const names = async (...filters: string[]): Promise<string> =>
      (await weft(["service", "ps", "-q", ...filters.flatMap((one) => ["--filter", one]), "web"])).stdout;
    for (const one of ["name=web-1", "node=self", "desired-state=running", "state=serving"]) expect(await names(one)).toMatch(/^\w+\n$/);
    for (const one of ["name=other", "node=b", "desired-state=shutdown", "state=ended"]) expect(await names(one)).toBe("");
    const refused = await weft(["service", "ps", "--filter", "desired-state=accepted", "web"]);
    expect(refused).toMatchObject({ code: 1, stderr: expect.stringMatching(/invalid filter 'desired-state=accepted': use running, or/) });
  });

  it.each([
    ["--health tcp:80 --no-health", /--health and --no-health contradict each other/],
    ["--no-health --health tcp:80", /--health and --no-health contradict each other/],
    ["--health-interval 0", /invalid --health-interval "0": use more than 0/],
    ["--health tcp:80 --health-timeout 0s", /invalid --health-timeout "0s"/],
  ])("refuses an update by %s", async (flags, message) => {
    const before = api.controller.requests.length;
    const { code, stderr } = await weft(["service", "update", ...flags.split(" "), "web"]);
    expect(code).toBe(2);
    expect(stderr).toMatch(message);
    expect(api.controller.requests).toHaveLength(before);
  });

  it("keeps the settings of its health check that an update doesn't name", async () => {
    await given("service update --health-interval 1s web");
    expect(api.controller.requests.at(-1)).toMatchObject({
      health: { protocol: "tcp", port: 80, intervalMs: 1000, timeoutMs: 3000, failures: 3 },
    });
    await given("sandbox update --availability drain --service-weight 0 web-1");
    expect(api.controller.requests.at(-1)).toEqual({ publishAdd: [], publishRemove: [], availability: "drain", serviceWeight: 0 });
    await given("network create other", "service update --no-health --network-add other web");
    expect(api.controller.requests.at(-1)).toMatchObject({ health: null, networkAdd: [{ network: "other" }] });
    await given("service rm web");
    expect((await weft(["service", "inspect", "web"])).stderr).toMatch(/service web not found/);
  });
});
