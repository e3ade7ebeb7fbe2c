// The library in processes that behave as on macOS. The scenarios are in test/support/macos/scenarios.cjs.
// @needs portable tcp ipv6
import { execFile } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { beforeAll, describe, expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { temporaryFolder } from "../../support/folders.ts";
import { LikeMacos } from "../../support/macos/libc.ts";

let macos: LikeMacos;
beforeAll(() => {
  macos = new LikeMacos(temporaryFolder());
});

async function scenario(argv: readonly string[], env: Readonly<Record<string, string>> = macos.env): Promise<unknown> {
  const script = join(ROOT, "test/support/macos/scenarios.cjs");
  const { stdout } = await promisify(execFile)(process.execPath, [script, ...argv], { env: { ...process.env, ...env } });
  return JSON.parse(stdout);
}

describe("a published port", () => {
  it.each([
    { server: "127.0.0.1", published: "" },
    { server: "::1", published: "" },
    { server: "0.0.0.0", published: "127.0.0.1" },
    { server: "::", published: "127.0.0.1" },
    { server: "::", published: "0.0.0.0" },
    { server: "::", published: "::1" },
  ])("is refused on $published if a server listens on $server", async ({ server, published }) => {
    expect(await scenario(["publishBeside", server, published])).toContain("address already in use");
  });

  it("can have another address than a server", async () => {
    expect(await scenario(["publishBeside", "::1", "127.0.0.1"])).toBe("ok");
  });

  it.each(["127.0.0.1", "::1"])("keeps a later server away from %s, until it is withdrawn", async (server) => {
    expect(await scenario(["listenBeside", server])).toEqual({ during: expect.stringContaining("EADDRINUSE"), after: "ok" });
  });

  it("keeps a later server away from an address that a NIC has got since", async () => {
    expect(await scenario(["listenAtNewAddress", "127.0.0.9"])).toContain("EADDRINUSE");
  });
});

it("doesn't let a program forward the port of a server for all addresses", async () => {
  expect(await scenario(["forwardBeside", "0.0.0.0"])).toContain("because it is in use");
});

it("names the Local Network permission if a manager can't be reached, but not on Linux", async () => {
  expect(await scenario(["joinUnreachable"])).toContain("needs the Local Network permission");
  expect(await scenario(["joinUnreachable"], {})).toMatch(/can't be reached: check the address, and the firewalls between the hosts$/);
});

it("relays more than 64 connections of a sandbox without /proc", async () => {
  expect(await scenario(["manyConnections", "80"])).toBe(80);
});

describe("LMDB's semaphores", () => {
  it("are used by at most three stores at a time", async () => {
    expect(await scenario(["busyStores", temporaryFolder()])).toBe(3);
  });

  it("are named if a sandbox forbids them, and the store stays as it is", async () => {
    const stateDir = temporaryFolder();
    expect(await scenario(["openStore", stateDir])).toBe("ok");
    const files = readdirSync(stateDir);
    const sandbox = join(ROOT, "test/support/macos/no-semaphores.cjs");
    const env = { ...macos.env, NODE_OPTIONS: `${macos.env.NODE_OPTIONS} --require "${sandbox}"` };
    expect(await scenario(["openStore", stateDir], env)).toContain("it needs System V semaphores");
    expect(readdirSync(stateDir)).toEqual(files);
  });
});
