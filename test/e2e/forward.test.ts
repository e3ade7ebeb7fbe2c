// `weft forward` with a real sshd: ports, names for browsers, a grant and --serve. test/unit/forward has the protocol, and
// test/nightly/forward-*.test.ts have clusters, Chromium, psql and broken links.
import { readFileSync, writeFileSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon, WEFT } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { addressOfSandbox, curl, forward, grant, runApp, sessions, startApp, vipOf } from "../support/remote/forwarding.ts";
import { SshLaptop, SshServer } from "../support/remote/ssh-hosts.ts";

const lab = new Lab();
let daemon: Daemon;
let server: SshServer;
let laptop: SshLaptop;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("db"));
  server = await SshServer.start(lab, daemon);
  laptop = await SshLaptop.create(lab);
  await laptop.connect(server);
  await daemon.must("network", "create", "shop");
  await daemon.must("service", "create", "--network", "shop", "--health", "http:5000/", "web");
  await Promise.all([runApp(daemon, "web-1", 5000, "--service", "web"), runApp(daemon, "db", 5432, "--network", "shop")]);
  await daemon.must("sandbox", "create", "--network", "shop", "client");
});
afterAll(() => lab.dispose());

test("a laptop reaches ports and sites, and leaves nothing behind", async () => {
  const command = await forward(laptop, ["shop", "db:5432", "15432:db:1"], { env: { SUDO_USER: "Anna" } });
  expect(command.stdout).toBe(
    [
      "Connected to shop on db-1 as anna.",
      "  web  http://web.shop.localhost:9480",
      "  db   localhost:5432",
      "  db   localhost:15432",
      "These URLs are for browsers and curl. For Node or Python, add a port: 15000:web:5000",
      "Proxy for names such as http://web.shop:5000: localhost:9480, or http://localhost:9480/proxy.pac\n",
    ].join("\n"),
  );
  expect(await curl(laptop, "http://localhost:5432")).toBe("db");
  expect(await curl(laptop, "http://web.shop.localhost:9480")).toBe("web-1");
  expect(await curl(laptop, "--proxy", "localhost:9480", "--noproxy", "", "http://db.shop:5432")).toBe("db");
  expect(await curl(laptop, "http://localhost:15432")).toMatch(/reset by peer/);
  await command.until(/db:1 refused the connection: check that its program runs/);
  expect(await daemon.must("policy", "explain", "anna", "db:5432")).toMatch(/^allowed on network shop/);
  expect(await command.end("SIGINT")).toBe(0);
  expect(await sessions(daemon)).toEqual([]);
});

test("a grant allows serving one service and nothing else, until it is ended", async () => {
  const words = ["grant", "ben", "--network", "shop", "--serve", "web", "--key", await laptop.newKey("ben")];
  const { stdout: line } = await laptop.weft(["-H", "admin@db-1", ...words]);
  expect(line).toMatch(
    /^restrict,command="sudo -n --preserve-env=SSH_ORIGINAL_COMMAND \/usr\/bin\/weft ssh-session --as ben --network shop --serve web" ssh-ed25519 \S+ weft-grant-ben\n$/,
  );
  server.authorize(line, "admin");
  const ben = { key: "ben", env: { WEFT_HOST: "admin@db-1" } };
  expect(await laptop.weft(["ps"], ben)).toEqual({ code: 77, stdout: "", stderr: "weft: ben may only run `weft forward shop` on db-1\n" });

  const client = await daemon.enter("client");
  const vip = await vipOf(daemon, "web");
  const command = await forward(laptop, ["shop", "--serve", "web:5000:3000"], ben);
  await command.until(/nothing is listening on localhost:3000: connections go to web's other members\n/);
  const app = await startApp(lab, laptop.host, "laptop", 3000);
  await command.until(/new connections to web:5000 come to localhost:3000/);
  expect(await curl(client, `http://${vip}:5000/debug`)).toBe("laptop");
  expect(app.stdout).toBe("listening\nGET /debug\n");
  await app.end();
  expect(await curl(client, `http://${vip}:5000`)).toBe("web-1");

  const [session] = await sessions(daemon);
  expect(await daemon.must("grant", "--end", "ben")).toBe(session);
  expect(await command.ended).toBe(1);
  expect(command.stderr).toContain(`weft: session ${session} was ended on db-1`);
});

test("--serve takes the connections to a sandbox's own address, and gives them back", async () => {
  const client = await daemon.enter("client");
  const url = `http://${await addressOfSandbox(daemon, "db")}:5432`;
  const app = await startApp(lab, laptop.host, "laptop", 5432);
  const command = await forward(laptop, ["shop", "--serve", "db"]);
  await command.until(/new connections to db:5432 come to localhost:5432/);
  expect(await curl(client, url)).toBe("laptop");
  await command.until(/the first connection to db:5432 has arrived at localhost:5432\n/);
  // Somebody else, whose laptop has the same login name.
  const other = await laptop.weft(["-H", "admin@db-1", "forward", "shop", "--serve", "db", "--port", "0"]);
  expect(other).toMatchObject({ code: 1, stderr: expect.stringMatching(/^weft: root has served db since \d\d:\d\d: ask them/) });
  await app.end();
  expect(await curl(client, url)).toBe("db");
  await command.until(/nothing is listening on localhost:5432: connections go to db as usual\n/);
  expect(await command.end("SIGINT")).toBe(0);
});

test("a grant with --to restricts its holder, and nobody else", async () => {
  const anna = await grant(laptop, server, "anna", "--network", "shop", "--to", "db:5432");
  const command = await forward(laptop, ["shop", "db:5432"], anna);
  expect(command.stdout).toMatch(/^Connected to shop on db-1 as anna\.\nYour grant allows db:5432\.\n {2}db {2}localhost:5432\nProxy/);
  expect(await curl(laptop, "http://localhost:5432")).toBe("db");
  expect(await curl(laptop, "http://5000.web.shop.localhost:9480")).toContain(
    "anna's grant doesn't allow web.shop:5000: on shop, it allows db:5432",
  );
  const web = `http://${await vipOf(daemon, "web")}:5000`;
  expect(await curl(await daemon.enter((await sessions(daemon))[0]!), web)).toMatch(/^curl: \(7\)/);
  expect(await curl(await daemon.enter("client"), web)).toBe("web-1");
  await command.end();
});

test.each([
  ["admin", "sudo weft grant cleo --network shop --key - | tee -a ~/.ssh/authorized_keys"],
  ["me", "sudo weft grant cleo --network shop --key - >> ~me/.ssh/authorized_keys"],
] as const)("a grant gets its own line if %s's authorized_keys has no final newline", async (account, command) => {
  const path = server.authorizedKeys(account);
  const own = readFileSync(path, "utf8").split(" ").slice(0, 2).join(" ");
  writeFileSync(path, own);
  const key = readFileSync(await laptop.newKey(`cleo-${account}`), "utf8").trim();
  await laptop.execute(["ssh", account === "admin" ? "admin@db-1" : "db-1", `echo ${key} | ${command}`]);
  expect(readFileSync(path, "utf8").split("\n")).toEqual([own, expect.stringMatching(/^restrict,.* weft-grant-cleo$/), ""]);
});

test.each([
  ["| cat", "::1 localhost", "\n127.0.0.1 db.shop db\n"],
  ["| cat", "::1 localhost\n", "127.0.0.1 db.shop db\n"],
  [">> $1; cat $1", "::1 localhost\n", "other\n127.0.0.1 db.shop db\n"],
])("forward --hosts %s starts a new line if /etc/hosts is %j", async (redirect, hosts, expected) => {
  const [own, other] = [`${laptop.home}/hosts`, `${laptop.home}/other`];
  writeFileSync(own, hosts);
  writeFileSync(other, "other");
  const script = `mount --bind $0 /etc/hosts; ${WEFT} forward shop db:5432 --hosts ${redirect}`;
  expect((await laptop.execute(["unshare", "--mount", "sh", "-ec", script, own, other])).stdout).toBe(expected);
});

test("the same command works on the host itself", async () => {
  const command = lab.background(daemon.host, [WEFT, "forward", "--socket", daemon.socket, "--port", "0", "shop", "db:5432"]);
  await command.until(/^Connected to shop on this host as root/);
  expect(await curl(daemon.host, "http://localhost:5432")).toBe("db");
  expect(await command.end()).toBe(0);
  expect(await sessions(daemon)).toEqual([]);
});
