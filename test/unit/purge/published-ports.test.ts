// Which of a stopped daemon's ports `weft daemon --release-port` takes out. docker-converting-starts.test.ts runs it with the kernel.
import { expect, it } from "vitest";
import { parsePortSpec } from "../../../src/net/port-spec.ts";
import { keysFor } from "../../../src/purge/published-ports.ts";
import { cli } from "../../support/cli.ts";

const LISTING = `table inet weft {
	map weft_at4 {
		elements = { tcp . 8080 : 172.18.0.2 . 80, 17 . 8080 : 172.18.0.2 . 80,
			     tcp . 127.0.0.1 . 8080 : 172.19.0.2 . 80,
			     tcp . ::1 . 8080 : fd00::2 . 80,
			     udp . 0.0.0.0/0 . 9000-9010 : 172.18.0.3 }
	}
}`;

it.each([
  ["8080:80", ["tcp . 8080"]],
  ["0.0.0.0:8080:80/udp", ["17 . 8080"]],
  ["127.0.0.1:8080:80", ["tcp . 127.0.0.1 . 8080"]],
  ["[::1]:8080:80", ["tcp . ::1 . 8080"]],
  ["9005:9005/udp", ["udp . 0.0.0.0/0 . 9000-9010"]],
  ["80:8080", []],
])("%s is %j", (port, keys) => expect(keysFor(LISTING, [parsePortSpec(port)])).toEqual(keys));

it.each(["--portable", "--purge", "--replace"])("refuses %s, which it wouldn't carry out", async (flag) => {
  const result = await cli(["daemon", "--release-port", "8080:80", flag], {});
  expect(result).toMatchObject({ code: 2, stderr: expect.stringContaining("--release-port can't be combined") });
});
