// Commands that a script may run twice.
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { unavailable } from "../../../src/base/errors.ts";
import { formatToken } from "../../../src/trust/token.ts";
import { cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";

let api: ServedApi;
beforeEach(async () => {
  api = await serveApi();
});
afterEach(() => api.close());

const weft = (line: string) => cli(line.split(" "), { socketPath: api.socketPath, typed: "secret\n" });
const refusal = (text: string) => ({ code: 1, stdout: "", stderr: expect.stringContaining(text) });

async function expectRepeatable(line: string): Promise<void> {
  const first = await weft(line);
  expect(first.code, first.stderr).toBe(0);
  const changes = api.controller.requests.length;
  const second = await weft(line);
  expect(second, second.stderr).toMatchObject({ code: 0, stdout: first.stdout });
  expect(api.controller.requests).toHaveLength(changes);
}

describe("network create --if-missing", () => {
  it.each([
    "shop",
    "-d overlay --opt encrypted --docker --attachable --scope swarm shop",
    "--subnet 10.5.0.0/24 --ip-range 10.5.0.128/25 --gateway 10.5.0.9 --aux-address nas=10.5.0.7 --subnet FD05:0::/64 --label a=b shop",
    "--internal --no-ipv4 --ipv6 --ipam-driver default shop",
    "-o weft.egress=Internet,192.0.2.0/24 shop",
    "--config-only --subnet 10.3.0.0/24 shop",
  ])("repeats %s", (flags) => expectRepeatable(`network create --if-missing ${flags}`));

  it("names what differs, and takes no id for the name", async () => {
    const id = (await weft("network create --subnet 10.5.0.0/24 --internal shop")).stdout.slice(0, 6);
    expect(await weft("network create --if-missing -d overlay --opt encrypted --subnet 10.6.0.0/24 shop")).toEqual(
      expect.objectContaining(refusal("differs in --driver overlay, --internal, --subnet 10.6.0.0/24, --opt encrypted=")),
    );
    expect(await weft("network create --internal shop")).toMatchObject(refusal("already exists"));
    expect((await weft(`network create --if-missing ${id}`)).stdout).not.toContain(id);
  });
});

describe("service create --if-missing", () => {
  const create = "service create --if-missing --network shop";
  beforeEach(async () => {
    await weft("network create --subnet 10.5.0.0/24 shop");
    await weft("network create other");
    await weft("service create --network shop login");
  });

  it.each([
    ",ip=10.5.0.200 --affinity client --prefer near --alias www --drain 30s --label a=b --bandwidth 10mbit",
    " --health http:80 --health-interval 1s --health-retries 2 -p 8000:80 -p 53/udp -p 127.0.0.1:9000-9002:90-92 -p 7000-7005:70",
    " --domain Shop.example.com/api/,port=81,h2c --auth login.shop:4180 --sleep 10m,pause --wake-by 192.0.2.7 --wake-timeout 20s",
    " --endpoint-mode dnsrr --health tcp:80",
  ])("repeats%s", (flags) => expectRepeatable(`${create}${flags} web`));

  it.each([
    ["--network other", "--network other"],
    ["-p 8001:80", "--publish of port 80"],
    ["--domain shop.example.com,port=81", "--domain shop.example.com"],
    ["--health http:80/ready", "--health"],
    ["--auth login", "--auth login"],
    ["--password anna=@-", "--password of anna"],
    ["--sleep 10m", "--sleep"],
  ])("refuses %s if the service lacks it", async (flags, named) => {
    await weft(`${create} -p 8000:80 --domain shop.example.com --health http:80 web`);
    expect(await weft(`${create} ${flags} web`)).toMatchObject(refusal(`service web already exists, but differs in ${named}`));
  });

  it("says that it can't compare passwords", async () => {
    await weft(`${create} --domain shop.example.com --password anna=@- web`);
    const again = await weft(`${create} --domain shop.example.com --password anna=@- web`);
    expect(again).toMatchObject({ code: 0, stderr: expect.stringContaining("keeps its passwords") });
  });
});

describe("cluster", () => {
  const tokenOf = (byte: number): string => formatToken({ authority: Buffer.alloc(32, byte), secret: Buffer.alloc(16) });
  const join = `cluster join --token ${tokenOf(7)} db-1`;
  const calls = (kind: string): number => api.cluster.requests.filter((one) => Object.hasOwn(one as object, kind)).length;
  beforeEach(() => {
    api.cluster.signer = { ...api.cluster.signer, fingerprint: "07".repeat(32) };
  });

  it("init --if-missing accepts this cluster, and prints new tokens", async () => {
    const init = "cluster init --if-missing --advertise-address";
    expect((await weft(`${init} 192.0.2.1`)).stdout).toContain("the first manager of a new cluster");
    expect((await weft(`${init} 2001:DB8:0::1`)).stdout).toMatch(/already a manager.*cluster join --token.*cluster join --token/s);
    expect(await weft(`${init} 192.0.2.9`)).toMatchObject(refusal("it is reached at 192.0.2.1 and 2001:db8::1, not at 192.0.2.9"));
    expect(await weft("cluster init --if-missing --store managed-etcd")).toMatchObject(refusal("in a file, not in managed-etcd"));
    expect(calls("init")).toBe(1);
  });

  it("join --if-missing accepts only the token's cluster", async () => {
    expect((await weft(`${join} --if-missing`)).stdout).toBe("This host has joined the cluster as a worker.\n");
    expect((await weft(`${join} --if-missing`)).stdout).toBe("This host is already in the cluster as a worker.\n");
    expect(await weft(`cluster join --if-missing --token ${tokenOf(8)} db-1`)).toMatchObject(refusal("the token is for another one"));
    expect(await weft(`${join} --if-missing --roaming`)).toMatchObject(refusal("without --roaming"));
    expect(await weft("cluster init --if-missing")).toMatchObject(refusal("as a worker"));
    api.cluster.shown = { ...api.cluster.shown, state: "removed" };
    expect(await weft(`${join} --if-missing`)).toMatchObject(refusal("was removed"));
    expect([calls("join"), calls("init")]).toEqual([1, 0]);
  });

  it("join --wait tries again until a manager answers, or the time is up", async () => {
    api.cluster.failNext = unavailable("db-1 refuses connections");
    expect(await weft(join)).toMatchObject(refusal("db-1 refuses connections"));
    api.cluster.failNext = unavailable("db-1 refuses connections");
    expect(await weft(`${join} --wait 200ms`)).toMatchObject({ code: 0, stdout: "This host has joined the cluster as a worker.\n" });
    api.cluster.shown = { ...api.cluster.shown, state: "cut-off" };
    expect(await weft(`${join} --if-missing --wait 50ms`)).toMatchObject(refusal("no manager answers"));
  });
});
