// The door and the orders of certificates with the Caddy of the package weft-caddy.
// @needs caddy-package
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { debianArchitecture } from "../../scripts/package.mjs";
import { caddyFor } from "../../scripts/release/caddy.mjs";
import { testGuards } from "../support/domains/door-guards.ts";
import { DoorHosts, domainRow, startMember } from "../support/domains/door-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { addressOf } from "../support/topologies/cluster-hosts.ts";

const programs = await caddyFor(debianArchitecture());
const caddy = join(programs, "caddy");

describe("the door", () => testGuards(async () => caddy));

describe("a public name", () => {
  const lab = new Lab();
  afterAll(() => lab.dispose());

  it("gets a certificate by ACME, another on request, and one without port 80", async () => {
    const doors = await DoorHosts.start(lab, 1, { withCaddy: [] });
    const a = doors.daemons[0]!;
    doors.installCaddy(0, caddy);
    await doors.point("shop.example.com", addressOf(0));
    await a.must("network", "create", "shop");
    await a.must("service", "create", "--network", "shop", "--health", "http:5000/", "--domain", "shop.example.com", "web");
    await startMember(a, "web-1", "web");
    expect(await doors.opened(addressOf(0), "https://shop.example.com/")).toMatchObject({ member: "web-1" });
    const serial = async (): Promise<string | undefined> => (await domainRow(a, "shop.example.com"))?.Serial;
    const first = await serial();
    await a.must("domain", "renew", "shop.example.com");
    await expect.poll(serial).not.toBe(first);
    expect(doors.orders).toBe(2);

    doors.installAcme(0, join(programs, "weft-acme"));
    const closed = "table inet cut { chain cut { type filter hook output priority 0; tcp dport 80 reject with tcp reset; }; }\n";
    await doors.cluster.link.must(["nft", "-f", "-"], { input: closed });
    await doors.point("tls.example.com", addressOf(0));
    await a.must("service", "update", "--domain-add", "tls.example.com", "web");
    await doors.opened(addressOf(0), "https://tls.example.com/");
  });
});
