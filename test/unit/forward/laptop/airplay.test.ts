// --serve on macOS, with a server that answers as the AirPlay receiver does.
import { createServer } from "node:http";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { refuseAirPlay } from "../../../../src/forward/laptop/airplay.ts";
import { listening } from "../../../support/remote/forward-rig.ts";

// The probe has a time limit, which a pause of this process mustn't use up.
beforeAll(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] }));
afterAll(() => void vi.useRealTimers());

// The real ports may be taken on this machine.
const ports: number[] = [];

async function servedBy(server: string): Promise<[{ name: string; port: number; local: number }]> {
  const local = await listening(createServer((_, response) => response.writeHead(403, { Server: server }).end()));
  ports.push(local);
  return [{ name: "web", port: 5000, local }];
}

it("refuses the receiver's port on macOS only", async () => {
  const served = await servedBy("AirTunes/620.8.2");
  await expect(refuseAirPlay(served, "darwin", ports)).rejects.toThrow(
    /AirPlay Receiver, which would get web's connections: .* --serve web:5000:\d+$/,
  );
  await expect(refuseAirPlay(served, "linux", ports)).resolves.toBeUndefined();
});

it("accepts another program on that port", async () => {
  await expect(refuseAirPlay(await servedBy("Werkzeug/3.0.1"), "darwin", ports)).resolves.toBeUndefined();
});
