// A thousand first connections wake five services: TCP, UDP, TLS, and the real Postgres and Redis. None may be refused or lost, even if the
// daemon ends while they wait.
// @needs partner:databases partner:databases:debian12
import { chmodSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, it } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { Lab, must } from "../support/hosts.ts";
import { EDITION, unpackPartner, withPartner } from "../support/packages/partners.ts";
import { fallenAsleep, lateServer } from "../support/sleep/sleepers.ts";

const EACH = 200;
const KINDS = ["tcp", "udp", "tls", "redis", "postgres"] as const;
/** Long enough to end the daemon while the clients wait. */
const START_S = 4;
const CLIENTS = fileURLToPath(new URL("../support/sleep/first-clients.py", import.meta.url));
const HTTPS = `const [key, cert] = process.argv.slice(1).map((path) => require("fs").readFileSync(path));
require("https").createServer({ key, cert }, (_, answer) => answer.end()).listen(443);`;
const NOBODY = ["setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups"];

const lab = new Lab();
let daemon: Daemon;
const vipOf = (at: number): string => `10.86.0.${100 + at}`;

beforeAll(async () => {
  const edition = EDITION ?? "debian12";
  const [usr, partner] = [await unpackPartner("databases", edition), await withPartner("databases", edition)];
  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  chmodSync(folder, 0o777);
  const [key, cert, data] = ["key", "cert", "data"].map((name) => join(folder, name)) as [string, string, string];
  const curve = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"];
  await must(["openssl", "req", "-x509", ...curve, "-nodes", "-subj", "/CN=tls", "-keyout", key, "-out", cert]);
  const bin = `/usr/lib/postgresql/${readdirSync(join(usr, "lib/postgresql"))[0]}/bin`;
  await must([...partner, ...NOBODY, `${bin}/initdb`, "--no-sync", "--no-locale", "-U", "postgres", "-A", "trust", data]);
  await must(["sh", "-c", 'echo "host all all all trust" >> "$1/pg_hba.conf"', "sh", data]);
  const settings = ["listen_addresses=*", `max_connections=${EACH + 10}`, "unix_socket_directories="].flatMap((one) => ["-c", one]);
  const programs = {
    tcp: lateServer(0),
    udp: lateServer(0),
    tls: [process.execPath, "-e", HTTPS, key, cert],
    redis: [...partner, "redis-server", "--protected-mode", "no", "--save", ""],
    postgres: [...partner, ...NOBODY, `${bin}/postgres`, "-D", data, ...settings],
  };
  daemon = await Daemon.start(lab, await lab.host("h"));
  await daemon.must("network", "create", "--subnet", "10.86.0.0/24", "shop");
  for (const [at, kind] of KINDS.entries()) {
    await daemon.must("service", "create", "--network", `shop,ip=${vipOf(at)}`, kind);
    await daemon.must("sandbox", "create", "--network", "shop", `to-${kind}`);
    const late = ["sh", "-c", `sleep ${START_S}; exec "$@"`, "sh", ...programs[kind]];
    await daemon.must("run", "-d", "--name", `${kind}-1`, "--service", kind, "--", ...late);
  }
  for (const kind of KINDS) {
    const member = await daemon.enter(`${kind}-1`);
    await eventually(`${kind} listens`, async () => /(\*|0\.0\.0\.0):\d/.test(await member.must(["ss", "-Hltn"]).then(localsOf)), 30_000);
  }
}, 600_000);
afterAll(() => lab.dispose());

const localsOf = (text: string): string =>
  text
    .split("\n")
    .map((line) => line.split(/\s+/)[3])
    .join();

it.each([
  ["keeps running", async () => {}],
  ["is replaced", () => daemon.replace()],
  ["is killed", () => daemon.killWeft().then(() => daemon.start())],
])("answers all of them while the daemon %s", async (_what, disturb) => {
  for (const kind of KINDS) await daemon.must("service", "update", "--sleep", "1s", "--wake-timeout", "1m", kind);
  for (const kind of KINDS) await fallenAsleep(daemon, `${kind}-1`);
  for (const kind of KINDS) await daemon.must("service", "update", "--sleep", "1h", kind);
  // One client can only have 256 packets waiting.
  const readers = await daemon.enterAll(...KINDS.map((kind) => `to-${kind}`));
  const clients = KINDS.map((kind, at) => lab.background(readers[at]!, ["python3", "-I", CLIENTS, String(EACH), `${kind}=${vipOf(at)}`]));
  for (const one of clients) await one.until(/sent/);
  await disturb();
  await Promise.all(clients.map(({ ended }) => ended));
  const results = clients.map(({ stdout, stderr }) => stdout.split("\n")[1] || stderr);
  expect(results).toEqual(KINDS.map((kind) => `{"${kind}": {"answered": ${EACH}}}`));
});
