// What a grant accepts from its client, and what may get into its line.
// @needs openssh-client
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { grantedRequest, grantLine, isUserName, publicKey, requestWords, userNameFor } from "../../../src/forward/grant.ts";
import { commandLine } from "../../../src/remote/words.ts";

const GRANT = { user: "anna", networks: ["shop", "lab"], services: ["web"] };
const KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl";

describe("a request", () => {
  it("gets the grant's name, whatever name it has", () => {
    const asked = commandLine(requestWords({ user: "root", network: "lab", service: "web" }));
    expect(grantedRequest(GRANT, asked, "db-1")).toEqual({ user: "anna", network: "lab", service: "web" });
  });

  it.each([
    undefined,
    "",
    "sh",
    // The way to the API, with ListHistory and StartSession.
    "weft dial-stdio",
    "weft connections --since 7d",
    "weft ssh-session anna other",
    "weft ssh-session anna sho",
    "weft ssh-session anna shop; sh",
    "weft ssh-session anna shop\n",
    "weft ssh-session anna shop web db",
    "weft ssh-session anna shop --network other",
    "weft ssh-session --as root shop",
    "weft --socket /tmp/s ssh-session anna shop",
    "sh\nweft ssh-session anna shop",
  ])("%j is refused", (asked) => {
    expect(grantedRequest(GRANT, asked, "db-1")).toBe("anna may only run `weft forward shop` or `weft forward lab` on db-1");
  });

  it("for another service is refused", () => {
    expect(grantedRequest(GRANT, "weft ssh-session a shop db", "db-1")).toBe("anna may only serve web on db-1: ask for another grant");
    expect(grantedRequest({ ...GRANT, services: [] }, "weft ssh-session a shop web", "db-1")).toMatch(/^anna may not use --serve/);
  });

  it("has a valid name for every account, also with an ending", async () => {
    await fc.assert(fc.property(fc.string({ unit: "binary", size: "medium" }), (account) => isUserName(`${userNameFor(account)}-laptop`)));
    expect(["Anna Müller", "CORP\\ben", "1000"].map(userNameFor)).toEqual(["anna-m-ller", "corp-ben", "laptop"]);
  });
});

describe("a key", () => {
  it.each(["ed25519", "ecdsa", "rsa"])("from ssh-keygen -t %s loses only its comment, and its private half is refused", (type) => {
    const folder = mkdtempSync(join(tmpdir(), "weft-key-"));
    try {
      const path = join(folder, "key");
      execFileSync("ssh-keygen", ["-q", "-t", type, ...(type === "rsa" ? ["-b", "1024"] : []), "-N", "", "-C", 'a "b" c', "-f", path]);
      const text = readFileSync(`${path}.pub`, "utf8");
      expect(publicKey(text.replace("\n", "\r\n"), "key.pub")).toBe(text.split(" ").slice(0, 2).join(" "));
      expect(() => publicKey(readFileSync(path, "utf8"), "key")).toThrow("this is a private key");
    } finally {
      rmSync(folder, { recursive: true });
    }
  });

  it.each([
    [`command="sh" ${KEY}`, "have no options"],
    [`cert-authority ${KEY}`, "have no options"],
    [`${KEY}\n${KEY}`, "it has 2 lines"],
    [`${KEY} x\r${KEY}`, "it has 2 lines"],
    ["", "it has 0 lines"],
    [KEY.slice(0, -4), "isn't a complete ssh-ed25519 key"],
    [KEY.replace("ssh-ed25519", "ssh-rsa"), "isn't a complete ssh-rsa key"],
  ])("%j is refused", (text, message) => {
    expect(() => publicKey(text, "anna.pub")).toThrow(message);
  });
});

it("a line has sudo unless it is for root, and no word that a shell would change", () => {
  const place = { program: "/usr/bin/weft", socket: null, needsSudo: false };
  const command = "/usr/bin/weft ssh-session --as anna --network shop --network lab --serve web";
  expect(grantLine(GRANT, KEY, place)).toBe(`restrict,command="${command}" ${KEY} weft-grant-anna`);
  expect(grantLine(GRANT, KEY, { ...place, needsSudo: true, socket: "/run/s" })).toContain(
    `"sudo -n --preserve-env=SSH_ORIGINAL_COMMAND ${command} --socket /run/s"`,
  );
  expect(() => grantLine(GRANT, KEY, { ...place, program: '/a"b/weft' })).toThrow("which a shell would change");
});
