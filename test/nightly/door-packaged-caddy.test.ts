// The door and the orders of certificates with the Caddy of the package weft-caddy.
// @needs caddy-package partner:door:newest
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, describe, expect, it } from "vitest";
import { debianArchitecture } from "../../scripts/package.ts";
import { caddyFor } from "../../scripts/release/caddy.ts";
import { debianPackages } from "../../scripts/setup.ts";
import { keptFile } from "../../src/doors/routes/kept.ts";
import { hashedStateText, stateText } from "../../src/doors/routes/state-files.ts";
import { CONTAINERS_FILE } from "../../src/doors/routes/unnamed.ts";
import { LIMITED_FILE } from "../../src/doors/routes/visitors.ts";
import { testGuards } from "../support/domains/door-guards.ts";
import { DoorHosts, domainRow, startMember } from "../support/domains/door-hosts.ts";
import { DOOR, oneDoor } from "../support/domains/one-door.ts";
import { temporaryFolder } from "../support/folders.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { addressOf } from "../support/topologies/cluster-hosts.ts";

const programs = await caddyFor(debianArchitecture());
const caddy = join(programs, "caddy");
const GET = ["curl", "-sf", "--noproxy", "*", "http://127.0.0.1:8080/"];
const SLOW_UDP = fileURLToPath(new URL("../support/domains/slow-udp.mjs", import.meta.url));

await debianPackages({ "ngtcp2-client": "gtlsclient" });

describe("the door", () => testGuards(async () => caddy));

describe("the program", () => {
  const lab = new Lab();
  afterAll(() => lab.dispose());

  /** Runs a Caddy with these servers in `folder`, on a host of its own. */
  async function serve(name: string, program: string, folder: string, servers: object): Promise<Host> {
    writeFileSync(join(folder, "config.json"), JSON.stringify({ admin: { disabled: true }, apps: { http: { servers } } }));
    const host = await lab.host(name);
    lab.background(host, ["env", "-i", "-C", folder, `HOME=${folder}`, program, "run", "--config", "config.json"]);
    await expect.poll(async () => (await host.execute(GET)).code).toBe(0);
    return host;
  }

  it("chooses the same bucket for a visitor as an unpatched Caddy", async () => {
    const addresses = Array.from({ length: 16 }, (_, at) => `127.0.1.${at + 1}`);
    const upstreams = addresses.map((address) => ({ dial: `${address}:8081` }));
    const proxy = { handler: "reverse_proxy", upstreams, load_balancing: { selection_policy: { policy: "client_ip_hash" } } };
    const servers = {
      door: { listen: [":8080"], routes: [{ handle: [proxy] }] },
      members: { listen: [":8081"], routes: [{ handle: [{ handler: "static_response", body: "{http.request.local}" }] }] },
    };
    const choices = async (name: string, program: string): Promise<string[]> => {
      const host = await serve(name, program, temporaryFolder(), servers);
      return await Promise.all(addresses.map((visitor) => host.must([...GET, "--interface", visitor])));
    };
    const expected = await choices("debian", join(await unpackPartner("door", "newest"), "bin/caddy"));
    expect(new Set(expected).size).toBeGreaterThan(4);
    expect(await choices("patched", caddy)).toEqual(expected);
  });

  it("caches the state files that name members, and no others", async () => {
    const READS = 50;
    const kept = keptFile("10.0.0.9:80");
    const folder = temporaryFolder();
    mkdirSync(join(folder, "signs"));
    // Each read of this file gives another text.
    for (const name of [kept, "bucket", LIMITED_FILE, CONTAINERS_FILE])
      symlinkSync("/proc/sys/kernel/random/uuid", join(folder, "signs", name));
    const placeholders = [stateText(kept), hashedStateText("bucket"), stateText(LIMITED_FILE), stateText(CONTAINERS_FILE)];
    // Within one text, Caddy reads each file only once. So each read is a header line of its own.
    const headers = Object.fromEntries(placeholders.map((one, at) => [`X-${at}`, Array(READS).fill(one)]));
    const server = { listen: ["127.0.0.1:8080"], routes: [{ handle: [{ handler: "static_response", headers }] }] };
    const host = await serve("cache", caddy, folder, { server });
    const read = async (): Promise<string[][]> => {
      const got: Record<string, string[]> = JSON.parse(await host.must([...GET, "-w", "%{header_json}"]));
      return placeholders.map((_, at) => got[`x-${at}`]!);
    };
    const first = await read();
    expect(first.map((texts) => new Set(texts).size < READS)).toEqual([true, true, false, false]);
    for (const at of [0, 1]) await expect.poll(async () => (await read())[at]![0]).not.toBe(first[at]!.at(-1));
  });
});

describe("a site with a restricted path", () => {
  const lab = new Lab();
  afterAll(() => lab.dispose());

  it("answers a distant visitor who resumes an HTTP/3 session", async () => {
    const door = await oneDoor(lab, caddy);
    const domains = "app.example.org,port=5000 app.example.org/admin,port=5000,from=lan";
    await door.daemon.must("service", "create", "--network", "shop", "--domain", domains, "app");
    await startMember(door.daemon, "app-1", "app");
    await door.opened("https://app.example.org/");
    // Without a delay, the handshake may be complete before Caddy looks at early data.
    const [, port] = await lab.background(door.outside, [process.execPath, SLOW_UDP, DOOR, "443", "200"]).until(/port (\d+)/);
    const session = join(door.folder, "session");
    const hosts = join(door.folder, "hosts");
    writeFileSync(hosts, "127.0.0.1 app.example.org\n");
    const withHosts = ["unshare", "--mount", "sh", "-ec", 'mount --bind "$0" /etc/hosts; exec "$@"', hosts];
    const client = [...withHosts, "gtlsclient", "--exit-on-all-streams-close", "--no-quic-dump", "--no-http-dump"];
    const resuming = [`--session-file=${session}`, `--tp-file=${session}.parameters`];
    const status = async (): Promise<string | undefined> => {
      const { stderr } = await door.outside.execute([...client, ...resuming, "app.example.org", port!, "https://app.example.org/"]);
      return /\[:status: (\d+)\]/.exec(stderr)?.[1];
    };
    expect(await status()).toBe("200");
    expect(existsSync(session)).toBe(true);
    expect(await status()).toBe("200");
  });
});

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
