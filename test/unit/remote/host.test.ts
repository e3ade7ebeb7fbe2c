// What -H accepts, and what ssh gets of it. ssh itself says how it has read its arguments.
// @needs openssh-client
import { execFileSync } from "node:child_process";
import { expect, it } from "vitest";
import { chosenHost, loginOf, parseHost } from "../../../src/remote/host.ts";
import { sshArguments } from "../../../src/remote/ssh.ts";

it.each([
  ["db-1", "db-1", "usual db-1 22"],
  ["me@db-1", "me@db-1", "me db-1 22"],
  ["ssh://db-1/", "db-1", "usual db-1 22"],
  ["ssh://me@db-1:2222", "ssh://me@db-1:2222", "me db-1 2222"],
  ["db-1:2222", "ssh://db-1:2222", "usual db-1 2222"],
  ["anna@example.com@192.0.2.1", "anna@example.com@192.0.2.1", "anna@example.com 192.0.2.1 22"],
  ["2001:db8::22", "2001:db8::22", "usual 2001:db8::22 22"],
  ["me@[2001:db8::1]", "me@2001:db8::1", "me 2001:db8::1 22"],
  ["ssh://me@[2001:db8::1]:2222", "ssh://me@[2001:db8::1]:2222", "me 2001:db8::1 2222"],
  ["fe80::1%lo", "fe80::1%lo", "usual fe80::1%lo 22"],
])("%s is named %s", (text, name, login) => {
  const host = parseHost(text, "--host");
  expect(host.name).toBe(name);
  // With -G, ssh only prints its settings.
  const read = (argv: readonly string[]): string => {
    const printed = execFileSync("ssh", ["-G", "-F", "/dev/null", ...argv], { encoding: "utf8", stdio: "pipe" });
    const [user, ...rest] = ["user", "hostname", "port"].map((key) => new RegExp(`^${key} (.*)`, "m").exec(printed)![1]);
    return [host.user === null ? "usual" : user, ...rest].join(" ");
  };
  expect(read(sshArguments(host, ["version"]))).toBe(login);
  expect(read(loginOf(host).split(" "))).toBe(login);
});

it.each([
  ["-oProxyCommand=x", 'a host can\'t start with "-"'],
  ["ssh://-v", 'a host can\'t start with "-"'],
  ["me@-v", 'a host can\'t start with "-"'],
  ["-v@db-1", 'a host can\'t start with "-"'],
  ["@db-1", "a user has only letters"],
  ["me:secret@db-1", "a user has only letters"],
  ["$(id)@db-1", "a user has only letters"],
  ["db-1;id", "a host is a name or an address"],
  ["db-1\n", "a host is a name or an address"],
  ["[db-1]", "a host is a name or an address"],
  ["ssh://db-1/run/weft.sock", "a host is a name or an address"],
  ["db-1:0", "a port is a number from 1 to 65535"],
  ["db-1:65536", "a port is a number from 1 to 65535"],
  ["[::1]:", "a port is a number from 1 to 65535"],
  ["tcp://db-1:2375", "the daemon is only reached over ssh"],
  ["unix:///run/weft/weft.sock", "name a socket with --socket"],
  ["/run/weft/weft.sock", "name a socket with --socket"],
])("%j is refused", (text, reason) => {
  expect(() => parseHost(text, "--host")).toThrow(`invalid --host ${JSON.stringify(text)}: `);
  expect(() => parseHost(text, "--host")).toThrow(reason);
});

it("-H wins over WEFT_HOST, and an empty WEFT_HOST means this computer", () => {
  expect(chosenHost("a", { WEFT_HOST: "b" })?.name).toBe("a");
  expect(chosenHost(undefined, { WEFT_HOST: "b" })?.name).toBe("b");
  expect(chosenHost(undefined, { WEFT_HOST: "" })).toBeNull();
});
