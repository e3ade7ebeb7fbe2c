// The resolver of a sandbox listens on another port than 53, to which nftables rewrites the queries. Newer kernels forbid that in a user
// namespace, so these tests need root, unlike those of dns.test.ts.
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";

const lab = new Lab();
let daemon: Daemon;
let one: Host;
let two: Host;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("h"));
  await daemon.must("network", "create", "--subnet", "10.71.0.0/24", "web");
  await daemon.must("sandbox", "create", "--network", "web,ip=10.71.0.10", "one");
  await daemon.must("sandbox", "create", "--network", "web,ip=10.71.0.20", "two");
  [one, two] = (await daemon.enterAll("one", "two")) as [Host, Host];
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

const short = async (from: Host, ...args: readonly string[]): Promise<string[]> =>
  (await from.must(["dig", "@127.0.0.11", "+tries=1", "+time=6", "+short", ...args])).trim().split("\n");

test("an application may have port 53 for itself, without any socket option", async () => {
  const source = `
import socket
u = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); u.bind(("0.0.0.0", 53))
t = socket.socket(); t.bind(("0.0.0.0", 53)); t.listen()
print("bound", flush=True)
data, peer = u.recvfrom(512); u.sendto(b"own:" + data, peer)
c, _ = t.accept(); c.sendall(b"own:" + c.recv(512))
`;
  const app = lab.background(two, ["python3", "-c", source]);
  await app.until(/^bound$/m);
  expect(await short(two, "one")).toEqual(["10.71.0.10"]);
  expect(await short(two, "+tcp", "one")).toEqual(["10.71.0.10"]);
  const client = `
import socket
u = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); u.settimeout(5); u.sendto(b"udp", ("10.71.0.20", 53)); print(u.recv(64).decode())
t = socket.create_connection(("10.71.0.20", 53), 5); t.sendall(b"tcp"); print(t.recv(64).decode())
`;
  expect(await one.must(["python3", "-c", client])).toBe("own:udp\nown:tcp\n");
  await app.end();
});

test("without a helper, a query by TCP waits for the next daemon", async () => {
  await daemon.killWeft();
  await daemon.start(["--set", "datapath.outageS=0"]);
  expect(await daemon.sigterm()).toBe(0);
  // By TCP it isn't refused in between: libraries would give the name up.
  const meanwhile = lab.background(one, ["dig", "@127.0.0.11", "+short", "+tcp", "+tries=1", "+time=60", "two"]);
  await eventually("the question is sent", async () => /SYN-SENT/i.test(await one.must(["ss", "-tan"])));
  await daemon.start();
  await meanwhile.until(/^10\.71\.0\.20$/m);
});

test("a namespace of the user's own is given back without a trace", async () => {
  const own = await lab.host("own");
  const tables = (): Promise<string> => own.must(["nft", "list", "ruleset"]);
  await daemon.must("sandbox", "create", "--netns", own.path, "--network", "web", "six");
  expect(await short(own, "two")).toEqual(["10.71.0.20"]);
  expect(await tables()).toContain("weft_dns");
  await daemon.must("sandbox", "rm", "six");
  expect(await tables()).toBe("");
});
