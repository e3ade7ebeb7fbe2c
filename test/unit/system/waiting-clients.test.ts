// What Linux tells about a waiting client that has sent its FIN. test/portable/programs-forward.test.ts has the cases of all systems.
// @needs linux
import { once } from "node:events";
import type { Socket } from "node:net";
import { text } from "node:stream/consumers";
import { setTimeout as wait } from "node:timers/promises";
import { expect, it } from "vitest";
import { watchWaiting } from "../../../src/system/waiting-clients.ts";
import { answerOf, localClient, localServer } from "../../support/portable/local-ports.ts";

/** Long enough to count as waiting, also on a busy machine. */
const WAITS_MS = 1000;

async function waitingClient() {
  const { server, port } = await localServer(() => {});
  const client = localClient(port);
  const accepted: Socket = (await once(server, "connection"))[0];
  return { client, accepted, ...watchWaiting(accepted) };
}

it("resets a client that has half-closed, and gives up later", async () => {
  const { client, accepted } = await waitingClient();
  client.end("request");
  await wait(WAITS_MS);
  expect(accepted.destroyed).toBe(false);
  client.destroy();
  await once(accepted, "close");
});

it("keeps a client that half-closes after a pause", async () => {
  const { client, accepted, sent, stopWatching } = await waitingClient();
  client.write("request");
  await wait(WAITS_MS);
  const answer = answerOf(client, "");
  await wait(WAITS_MS);
  stopWatching();
  accepted.end(await text(sent));
  expect(await answer).toBe("request");
});
