// The command that remedies name for starting the daemon.
// @needs linux
import { expect, it } from "vitest";
import { startCommand } from "../../../src/api/start-command.ts";

const UNIT = "/usr/lib/systemd/system/weft.service";
const SOCKET = "/run/weft/weft.sock";

it.each([
  ["a service under systemd", SOCKET, ["/run/systemd/system", UNIT], "systemctl start weft"],
  ["a daemon on another socket", "/tmp/weft.sock", ["/run/systemd/system", UNIT], "weft daemon"],
  ["a container without systemd", SOCKET, [UNIT], "weft daemon"],
  ["systemd without the service", SOCKET, ["/run/systemd/system"], "weft daemon"],
])("of %s", (_, socket, files, command) => {
  expect(startCommand(socket, (path) => files.includes(path))).toBe(command);
});

it("of a user's own daemon, whose socket isn't root's", () => {
  expect(startCommand("/run/user/1000/weft/weft.sock", () => false, true)).toBe("weft daemon --rootless");
  expect(startCommand(SOCKET, () => false, true)).toBe("weft daemon");
});
