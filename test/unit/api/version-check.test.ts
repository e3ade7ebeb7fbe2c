// A daemon that is older than the previous release gets no call but that for its version.
import { expect, it, onTestFinished } from "vitest";
import { ApiClient } from "../../../src/api/client.ts";
import { connect } from "../../../src/api/library.ts";
import { isSupported } from "../../../src/api/version-check.ts";
import { VERSION } from "../../../src/config/defaults.ts";
import { requireReplaceable } from "../../../src/daemon/replaceable.ts";
import { cli } from "../../support/cli.ts";
import { versionOnlyDaemon } from "../../support/fakes/version-only-daemon.ts";

const REFUSAL = `has version 0.6.0, and this program has version ${VERSION}, which needs 0.7.0 or newer`;
const REMEDY = "upgrade Weft on its host, and restart the daemon";

function clientAt(socketPath: string): ApiClient {
  const client = new ApiClient(socketPath);
  onTestFinished(() => client.close());
  return client;
}

it.each(["0.7.0", "0.7.1", "0.8.0-rc.1", "0.10.0", "1.0.0", VERSION])("supports %s", (version) => {
  expect(isSupported(version)).toBe(true);
});

it.each(["0.1.0", "0.6.0", "0.6.99", "", "next"])("doesn't support %j", (version) => {
  expect(isSupported(version)).toBe(false);
});

it.each([[["status"]], [["events"]], [["network", "rm", "a", "b"]]])("refuses %j with both versions and the remedy", async (words) => {
  const { socketPath, calls } = await versionOnlyDaemon("0.6.0");
  const stderr = `weft: the weft daemon at unix://${socketPath} ${REFUSAL}: ${REMEDY}\n`;
  expect(await cli(words, { socketPath })).toMatchObject({ code: 1, stdout: "", stderr });
  expect(new Set(calls)).toEqual(new Set(["Version"]));
});

it("shows both versions in `weft version`", async () => {
  const { socketPath } = await versionOnlyDaemon("0.6.0");
  const shown = await cli(["version", "--format", "{{.Client.Version}} {{.Daemon.Version}}"], { socketPath });
  expect(shown).toMatchObject({ code: 0, stdout: `${VERSION} 0.6.0\n` });
});

it("refuses in the library's connect()", async () => {
  const { socketPath } = await versionOnlyDaemon("0.6.0");
  await expect(connect({ socket: socketPath })).rejects.toMatchObject({ code: "UNAVAILABLE", message: expect.stringContaining(REFUSAL) });
});

it("asks once for each connection", async () => {
  const { socketPath, calls } = await versionOnlyDaemon("0.7.0");
  const client = clientAt(socketPath);
  await client.call("node", "Status", {});
  await client.call("node", "Status", {});
  await client.stream("event", "Watch", {}).next();
  expect(calls).toEqual(["Version", "Status", "Status", "Watch"]);
});

it("asks again when another daemon has taken the socket, and works again after the upgrade", async () => {
  const first = await versionOnlyDaemon("0.7.0");
  const client = clientAt(first.socketPath);
  const status = () => client.call("node", "Status", {}).then(() => "answered", String);
  expect(await status()).toBe("answered");
  await first.stop();
  const old = await versionOnlyDaemon("0.6.0", first.socketPath);
  await expect.poll(() => client.call("node", "Version", {}).then(({ version }) => version, String)).toBe("0.6.0");
  expect(await status()).toContain(REFUSAL);
  expect(new Set(old.calls)).toEqual(new Set(["Version"]));
  await old.stop();
  await versionOnlyDaemon(VERSION, first.socketPath);
  await expect.poll(status).toBe("answered");
});

it("lets a daemon replace one that is supported or doesn't answer, but no older one", async () => {
  const [previous, old] = [await versionOnlyDaemon("0.7.0"), await versionOnlyDaemon("0.6.0")];
  await requireReplaceable(previous.socketPath);
  await requireReplaceable(`${previous.socketPath}.missing`);
  await expect(requireReplaceable(old.socketPath)).rejects.toThrow(
    `has version 0.6.0, and ${VERSION} only takes over from 0.7.0 or newer: upgrade to 0.7.0 first, or stop the daemon and reboot`,
  );
});
