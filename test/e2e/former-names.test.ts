// A name in an allowlist whose container is gone, with libc's resolver and with a program's. The host's DNS server answers every name.
// @needs tcp
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon } from "../support/daemon.ts";
import { temporaryFolder } from "../support/folders.ts";
import { type Background, type Host, Lab } from "../support/hosts.ts";

const OUTSIDE = "198.51.100.7";
const lab = new Lab();
const resolvConf = join(temporaryFolder(), "resolv.conf");
let host: Host;
let server: Background;

beforeAll(async () => {
  host = await lab.host("h");
  writeFileSync(resolvConf, "nameserver 127.0.0.54\nsearch lan\n");
  server = lab.background(host, ["python3", join(ROOT, "test/support/dns/dns-double.py"), "127.0.0.54", `*=${OUTSIDE}`]);
  await server.until(/^ready$/m);
});
afterAll(() => lab.dispose());

const LOOKUP = `
import socket, sys
try: print(*sorted({place[0] for *_, place in socket.getaddrinfo(sys.argv[1], 80)}), end="")
except socket.gaierror as error: print("unknown" if error.errno == socket.EAI_NONAME else "failed", end="")`;

const QUERY_IN_VAIN = `
import socket
s = socket.socket(type=socket.SOCK_DGRAM); s.settimeout(0.5); s.connect(("127.0.0.11", 53))
s.send(bytes.fromhex("000101000001000000000000") + b"\\x02db" + bytes.fromhex("0000010001"))
try: print(s.recv(512).hex(), end="")
except OSError: print("no answer", end="")`;

test("a sandbox never gets an outside address for it, also while the daemon is dead and afterwards", async () => {
  const daemon = await Daemon.start(lab, host, { args: ["--set", `resolvConf=${resolvConf}`] });
  await daemon.must("network", "create", "--subnet", "10.81.0.0/24", "--ipv6", "--subnet", "fd81::/64", "lab");
  const createDb = () => daemon.must("sandbox", "create", "--network", "lab,ip=10.81.0.9,ip6=fd81::9", "db");
  await createDb();
  await daemon.must("sandbox", "create", "--network", "lab", "--egress", "db:5432,nas,*.lan", "app");
  const lookUp = (name: string): Promise<string> => daemon.must("sandbox", "exec", "app", "--", "python3", "-c", LOOKUP, name);
  await daemon.must("sandbox", "rm", "db");
  expect(await lookUp("db")).toBe("unknown");
  expect((await daemon.cli(["drops", "app"])).stderr).toContain(`egress "db" doesn't resolve`);

  const app = await daemon.enter("app");
  await daemon.killWeft();
  expect(await app.must(["python3", "-c", QUERY_IN_VAIN])).toBe("no answer");
  await daemon.start();
  expect(await lookUp("db")).toBe("unknown");
  expect(await lookUp("nas")).toBe(OUTSIDE);
  await server.until(/ nas /);
  expect(server.stdout).not.toMatch(/ db[. ]/);

  await createDb();
  expect(await lookUp("db")).toBe("10.81.0.9 fd81::9");
});

const PROGRAM = `
const { startHost } = require(process.argv[1]);
(async () => {
  const host = await startHost({ settings: { resolvConf: process.argv[2] } });
  await host.network.create({ name: "lab" });
  const store = await host.createProgram({ name: "store", network: "lab" });
  const app = await host.createProgram({ name: "app", network: "lab", egress: ["store:80", "store.lan:80", "printer:80"] });
  await store.close();
  for (const name of ["store", "printer"]) {
    const socket = app.connect(80, name).on("error", () => {});
    console.log(await new Promise((done) => socket.on("lookup", (_, address) => address && done(address)).on("error", ({ code }) => done(code))));
    socket.destroy();
  }
  await host.close();
})();`;

test("a program doesn't either, even if its list has the name with the search domain too", async () => {
  const said = await host.must([process.execPath, "-e", PROGRAM, join(ROOT, "build/library.cjs"), resolvConf]);
  expect(said.trim().split("\n")).toEqual(["ENOTFOUND", OUTSIDE]);
  await server.until(/ printer /);
  expect(server.stdout).not.toContain("store");
});
