// `weft forward` on a laptop with the latest release, against a host of this version.
// @needs release:latest
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { LATEST_RELEASE } from "../support/packages/releases.ts";
import { addressOfSandbox, curl, forward, grant, runApp, startApp } from "../support/remote/forwarding.ts";
import { SshLaptop, SshServer } from "../support/remote/ssh-hosts.ts";

const RELEASED = earlierWeft(LATEST_RELEASE);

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
  await runApp(daemon, "db", 5432, "--network", "shop");
});
afterAll(() => lab.dispose());

test("an earlier laptop reaches the target of its grant", async () => {
  const anna = await grant(laptop, server, "anna", "--network", "shop", "--to", "db:5432");
  const command = await forward(laptop, ["shop", "db:5432"], anna);
  expect(await curl(laptop, "http://localhost:5432")).toBe("db");
  await command.end();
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
