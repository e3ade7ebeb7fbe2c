// What a real Docker rarely does while a layer is copied. test/nightly/docker-converting-layers-*.test.ts have the rest.
// @needs linux
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type RequestListener } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { expect, it, onTestFinished } from "vitest";
import { type Container, Docker } from "../../../../../src/cli/compose/docker.ts";
import { readLayer, writeLayer } from "../../../../../src/cli/converting/layers/layer.ts";
import { mayBeHole, requireSpaceForHoles } from "../../../../../src/cli/converting/layers/space.ts";
import { END_OF_ARCHIVE, hardLinkArchive } from "../../../../../src/cli/converting/layers/tar.ts";

const WEB = { Id: "1", Name: "/web", Mounts: [] } as unknown as Container;

async function dockerThat(answer: RequestListener): Promise<Docker> {
  const folder = mkdtempSync(join(tmpdir(), "weft-layer-"));
  const server = createServer(answer).listen(join(folder, "socket"));
  onTestFinished(() => {
    server.close().closeAllConnections();
    rmSync(folder, { recursive: true });
  });
  await once(server, "listening");
  writeFileSync(join(folder, "docker"), `#!/bin/sh\necho unix://${folder}/socket\n`, { mode: 0o755 });
  return await Docker.find({ PATH: folder });
}

const read = (docker: Docker): Promise<Buffer> =>
  buffer(readLayer(docker, WEB, { changed: ["/notes"], deleted: [], secrets: [] }, () => {}));

/** Its export lacks /notes, which has this mode. */
const leavingOut = (mode: number): Promise<Docker> =>
  dockerThat((_, response) => response.setHeader("x-docker-container-path-stat", btoa(JSON.stringify({ mode }))).end(END_OF_ARCHIVE));

it("fails if Docker's export lacks a file, but not for a socket", async () => {
  await expect(read(await leavingOut(0o644))).rejects.toThrow("Docker can't export /notes from web");
  expect(await read(await leavingOut(2 ** 24 + 0o644))).toEqual(END_OF_ARCHIVE);
});

it("fails if Docker stops in the middle of an export", async () => {
  const docker = await dockerThat((_, response) => response.write(Buffer.alloc(100, 1), () => response.destroy()));
  await expect(read(docker)).rejects.toThrow("check that Docker is running");
});

it.each([404, 500])("fails with Docker's reason if unpacking ends with status %d", async (status) => {
  const docker = await dockerThat((request, response) => {
    request.resume().on("end", () => response.writeHead(status).end('{"message":"no space left on device"}'));
  });
  await expect(writeLayer(docker, WEB, Readable.from([END_OF_ARCHIVE]), [])).rejects.toThrow("Docker says: no space left on device");
});

it("fails if the copy is cut short", async () => {
  const docker = await dockerThat((request, response) => request.resume().on("end", () => response.end()));
  const cut = Readable.from([hardLinkArchive("/a", "/b").subarray(0, -END_OF_ARCHIVE.length)]);
  await expect(writeLayer(docker, WEB, cut, [])).rejects.toThrow("the archive ends too early");
});

it("names the deletions that Docker hasn't carried out", async () => {
  const docker = await dockerThat((request, response) => request.resume().on("end", () => response.end('[{"Path":"/gone","Kind":2}]')));
  expect(await writeLayer(docker, WEB, Readable.from([END_OF_ARCHIVE]), ["/gone", "/stays"])).toEqual(["/stays"]);
});

it("refuses holes that Docker's disk has no space for", async () => {
  expect([Buffer.alloc(9), Buffer.from([0, 0, 1]), Buffer.alloc(9, 1)].map(mayBeHole)).toEqual([true, false, false]);
  const docker = await dockerThat((_, response) => response.end(JSON.stringify({ DockerRootDir: tmpdir() })));
  await requireSpaceForHoles(docker, 20_000_000);
  await expect(requireSpaceForHoles(docker, 2 ** 60)).rejects.toThrow("sparse files may grow");
});
