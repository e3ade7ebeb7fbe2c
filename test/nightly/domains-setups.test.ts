// Domains in set-ups that differ from the usual one: members that are picky or speak HTTPS, proxies in front, and other ports.
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { addressOf } from "../support/cluster-hosts.ts";
import type { Daemon } from "../support/daemon.ts";
import { DoorHosts, selfSigned, serving, startPicky } from "../support/door-hosts.ts";
import { Lab } from "../support/hosts.ts";

const [A] = [0, 1].map(addressOf) as [string, string];

const lab = new Lab();
let doors: DoorHosts;
let [a] = [] as unknown as [Daemon, Daemon];

beforeAll(async () => {
  doors = await DoorHosts.start(lab, 2, { withCaddy: [0] });
  [a] = doors.daemons as [Daemon, Daemon];
  await a.must("network", "create", "shop");
  await a.must("service", "create", "--network", "shop", "--domain", "first.internal,port=5000", "web");
});
afterAll(() => lab.dispose());

describe("members", () => {
  const create = (...words: string[]): Promise<string> => a.must("service", "create", "--network", "shop", ...words);
  const members = (service: string): Promise<string> => a.must("service", "ps", "--no-trunc", service);
  afterAll(async () => {
    await a.must("rm", "-f", "app-1", "box-1");
    await a.must("service", "rm", "app", "box");
  });

  it("are checked with the domain's name from the moment that they have one", async () => {
    await create("--health", "http:5000/ready", "--health-interval", "200ms", "app");
    await startPicky(a, "app", "app.internal", "5000");
    await expect.poll(() => members("app")).toContain("status 400");
    await a.must("service", "update", "--domain-add", "app.internal", "app");
    await serving(a, "app", "app-1");
  });

  it("don't pass the check with a redirect to HTTPS", async () => {
    await a.must("service", "update", "--health", "http:5000/starting", "app");
    await expect.poll(() => members("app")).toContain("status 503 for app.internal");
  });

  it("that speak plain HTTP are told from those that speak HTTPS", async () => {
    await a.must("service", "update", "--health", "http:5000/ready", "--domain-add", "app.internal,https", "app");
    await expect.poll(() => members("app")).toContain("remove the option https from the domain");
    await a.must("service", "update", "--domain-add", "app.internal", "app");
    await serving(a, "app", "app-1");
  });

  it("that speak HTTPS get each name in handshake and request, also for uploads and websockets", async () => {
    await create("--domain", "box.internal,https other.internal,https *.box.internal,https", "box");
    await startPicky(a, "box", "box.internal", "443", ...(await selfSigned(doors.folder, "box", "DNS:unifi")));
    const upgrade = ["--http1.1", "-H", "Connection: Upgrade", "-H", "Upgrade: websocket"];
    for (const host of ["box.internal", "other.internal", "a.box.internal", "b.box.internal"]) {
      for (const more of [[], ["-d", "1"]])
        expect(await doors.opened(A, `https://${host}/`, "-k", ...more)).toMatchObject({ servername: host, headers: { host } });
      expect(await doors.status(A, `https://${host}/`, "-k", ...upgrade)).toBe("101");
    }
  });
});
