// A grant with --to stays closed when the laptop's command line, or the program that its line names, is 0.3.0, which has no --to.
// --serve works between the two versions.
// @needs release:16d71a77
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon, WEFT } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { addressOfSandbox, curl, forward, grant, runApp, sessions, startApp, vipOf } from "../support/remote/forwarding.ts";
import { SshLaptop, SshServer } from "../support/remote/ssh-hosts.ts";

const RELEASED = earlierWeft("16d71a77");

const lab = new Lab();
let daemon: Daemon;
let server: SshServer;
let laptop: SshLaptop;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("db"));
  server = await SshServer.start(lab, daemon);
  laptop = await SshLaptop.create(lab);
  await laptop.connect(server);
  laptop.program = [RELEASED];
  await daemon.must("network", "create", "shop");
  await Promise.all([runApp(daemon, "web", 5000, "--network", "shop"), runApp(daemon, "db", 5432, "--network", "shop")]);
});
afterAll(() => lab.dispose());

test("an earlier laptop reaches the targets, and nothing else", async () => {
  const anna = await grant(laptop, server, "anna", "--network", "shop", "--to", "db:5432");
  const command = await forward(laptop, ["shop", "db:5432", "web:5000"], anna);
  expect(await curl(laptop, "http://localhost:5432")).toBe("db");
  expect(await curl(laptop, "http://localhost:5000")).toMatch(/^curl: /);
  await command.until(/web:5000 can't be reached/);
  await command.end();
});

test("after a downgrade, the line gives no session", async () => {
  const line = await daemon.must("grant", "ben", "--network", "shop", "--to", "db:5432", "--key", await laptop.newKey("ben"));
  server.authorize(line.replace(/command="\S+/, `command="${RELEASED}`));
  const refused = await laptop.execute(["ssh", "-T", "db-1", "weft ssh-session ben shop"], { key: "ben" });
  expect(refused).toMatchObject({ code: 2, stdout: "", stderr: expect.stringContaining("unknown option '--to'") });
  expect(await sessions(daemon)).toEqual([]);
});

test("an earlier laptop serves a sandbox that is in no service", async () => {
  await daemon.must("sandbox", "create", "--network", "shop", "client");
  const app = await startApp(lab, laptop.host, "laptop", 3000);
  const command = await forward(laptop, ["shop", "--serve", "db:5432:3000"]);
  await command.until(/new connections to db:5432 come to localhost:3000/);
  const [client, url] = [await daemon.enter("client"), `http://${await addressOfSandbox(daemon, "db")}:5432`];
  expect(await curl(client, url)).toBe("laptop");
  await app.end();
  expect(await curl(client, url)).toBe("db");
  await command.end();
});

test("with an earlier program on the host, a laptop finds the port, and says which clients it misses", async () => {
  await daemon.must("service", "create", "--network", "shop", "--health", "tcp:7000", "api");
  const line = await daemon.must("grant", "cleo", "--network", "shop", "--serve", "api", "--key", await laptop.newKey("cleo"));
  server.authorize(line.replace(/command="\S+/, `command="${RELEASED}`));
  laptop.program = [WEFT];
  await startApp(lab, laptop.host, "laptop", 7000);
  const command = await forward(laptop, ["shop", "--serve", "api"], { key: "cleo" });
  await command.until(/new connections to api:7000 come to localhost:7000/);
  expect(command.stderr).toContain("the version of Weft on db-1 doesn't redirect clients that have resolved api already");
  expect(await curl(await daemon.enter("db"), `http://${await vipOf(daemon, "api")}:7000`)).toBe("laptop");
});
