// Converting beside Compose's jobs, providers and hooks. This Docker has no support for jobs, so any `up` with an active scheduled job
// fails: a conversion that works has registered none.
// @needs stock:current
import { expect, it } from "vitest";
import { interrupt, KILL } from "../support/converting/interrupting.ts";
import { commandsIn, expectRefused, useProjects } from "../support/converting/projects.ts";

const CONVERT = "weft project convert --yes";
const UNDO = `${CONVERT} --undo`;
const WEB = "services:\n  web: { image: nginx }\n";
const ADMIN = `${WEB}  admin: { image: adminer, profiles: [cron, tools] }\n`;

const projects = useProjects("current");

const backupIn = (profiles: string): string =>
  `jobs:\n  backup: { image: busybox, profiles: [${profiles}], triggers: { schedule: ["0 3 * * *"] } }\n`;

it("leaves a scheduled job of another profile alone, also if .env activates it, and in both directions", async () => {
  const files = { "compose.yaml": ADMIN + backupIn("cron"), ".env": "COMPOSE_PROFILES=cron\n" };
  const shop = await projects.start("unused", files, "docker compose --profile tools up -d");
  expect((await shop.type("docker compose --profile '*' up -d")).output).toContain("scheduled jobs");
  const kept = await shop.kept();
  await shop.must(CONVERT);
  expect([await shop.driver(), await shop.kept()]).toEqual(["weft", kept]);
  await shop.must(`docker rm -f unused-admin-1 && weft project apply --yes --network unused_default && ${UNDO}`);
  expect([await shop.driver(), await shop.must("docker ps --format '{{.Names}}'")]).toEqual(["bridge", "unused-web-1"]);
});

it("goes back and resumes beside such a job", async () => {
  const shop = await projects.start("resumed", { "compose.yaml": ADMIN + backupIn("cron") }, "docker compose --profile tools up -d");
  const kept = await shop.kept();
  expect(await interrupt(shop, "Recreating", "kill -INT $pid")).toContain("is back in its previous state");
  expect([await shop.driver(), await shop.kept()]).toEqual(["bridge", kept]);
  await interrupt(shop, "Recreating", KILL);
  await shop.must(CONVERT);
  expect([await shop.driver(), await shop.kept()]).toEqual(["weft", kept]);
});

it("refuses an active scheduled job before it stops anything, and works after the remedy", async () => {
  const shop = await projects.start("active", { "compose.yaml": ADMIN }, "docker compose --profile tools up -d");
  for (const profiles of ["", "cron, tools"]) {
    await shop.write("compose.yaml", ADMIN + backupIn(profiles));
    for (const line of [CONVERT, "weft project convert --dry-run"])
      expect(await expectRefused(shop, line)).toMatch(/registering the scheduled job backup.*`profiles: \[jobs\]`/s);
  }
  await shop.write("compose.yaml", ADMIN + backupIn("jobs"));
  await shop.must(CONVERT);
  await shop.must("sed -i 's/profiles: .jobs., //' compose.yaml");
  expect(await expectRefused(shop, UNDO)).toContain("scheduled job backup");
});

it("advises a deploy that activates no job", async () => {
  const shop = await projects.start("advised", { "compose.yaml": ADMIN + backupIn("cron") }, "docker compose --profile tools up -d");
  await shop.write("compose.yaml", ADMIN.replace("image: adminer", "image: wiki") + backupIn("cron"));
  await shop.must(commandsIn(await expectRefused(shop, CONVERT))[0]!);
  await shop.must(CONVERT);
});

it("keeps the list of files, which Docker hashes into a registered job", async () => {
  const shop = await projects.start("listed", { "compose.yaml": WEB + backupIn("cron"), ".env": "COMPOSE_FILE=compose.yaml\n" });
  await shop.must(CONVERT);
  expect(await shop.must("ls -A; cat .env")).toBe(".env\ncompose.yaml\nCOMPOSE_FILE=compose.yaml");
  expect(await shop.driver()).toBe("weft");
});

it("takes the container of a hook for no service", async () => {
  const file = `${WEB}  idle: { image: redis, pre_start: [{ command: "true" }] }\n`;
  const shop = await projects.start("hooked", { "compose.yaml": file }, "docker compose up -d && docker compose stop idle");
  await shop.must(`${CONVERT} && ${UNDO} && ${CONVERT} && docker compose up -d`);
  expect(await shop.must("docker exec hooked-web-1 wget -qO- http://idle:6379/")).toBe("hello");
});

/** Compose runs this program for the service `db`. */
const providerWith = (...messages: readonly object[]): string =>
  `#!/bin/sh\ncase " $* " in *" up "*) ${messages.map((one) => `echo '${JSON.stringify(one)}'`).join("; ")};; esac\n`;
const PROVIDED = "services:\n  web: { image: nginx, depends_on: [db] }\n  db: { provider: { type: outside } }\n";
const WITH_PROVIDER = "export PATH=$PWD:$PATH COMPOSE_RELAY_IMAGE=busybox; chmod +x outside";

it("names the steps for a provider's relay", async () => {
  const files = { "compose.yaml": PROVIDED, outside: providerWith({ type: "publish-endpoint", message: "5432=localhost:15432" }) };
  const shop = await projects.start("relayed", files, `${WITH_PROVIDER}; docker compose up -d`);
  const said = await expectRefused(shop, CONVERT);
  expect(said).toContain("in use by the container relayed-db-1");
  await shop.must(commandsIn(said).join(" && ").replace("weft project convert", CONVERT));
  expect(await shop.driver()).toBe("weft");
  expect(await shop.must("docker exec relayed-web-1 wget -qO- http://db/")).toBe("hello");
});

it("loses no variable that a provider has set", async () => {
  const files = { "compose.yaml": PROVIDED, outside: providerWith({ type: "setenv", message: "URL=far" }) };
  const shop = await projects.start("provided", files, `${WITH_PROVIDER}; docker compose up -d`);
  const said = await expectRefused(shop, CONVERT);
  expect(said).toContain("The provider of db may have set variables");
  await shop.write("compose.yaml", `${PROVIDED}networks: { default: { driver: weft } }`);
  await shop.must(`${WITH_PROVIDER}; ${commandsIn(said)[0]}`);
  expect([await shop.driver(), await shop.must("docker exec provided-web-1 sh -c 'echo $DB_URL'")]).toEqual(["weft", "far"]);
});
