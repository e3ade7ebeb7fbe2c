// Checks that the copies of the containers' layers fit. Docker's own disk needs no more space than before, because each old container is
// removed before its successor gets the files. Sparse files are the exception: Docker's archives fill their holes.
import { dirname } from "node:path";
import { forbidden, orNull } from "../../../base/errors.ts";
import { freeBytes } from "../../../base/reserve.ts";
import { someOf } from "../../../base/text.ts";
import { type Container, type Docker, hasStarted, nameOf } from "../../compose/docker.ts";
import { amount } from "../../text.ts";
import { soleCopies, spareBytes } from "./copies.ts";
import { hasLayer } from "./layer.ts";

/** Stays free for the plan, the Compose files and other programs. */
const MARGIN_BYTES = 10_000_000;

export const sizeText = (bytes: number): string => amount(bytes, "B");

/** Says why the containers' layers don't fit. Null: they do. */
export async function lackOfSpace(docker: Docker, copiesFolder: string, containers: readonly Container[]): Promise<string | null> {
  const folder = dirname(copiesFolder);
  const sizes: { name: string; bytes: number }[] = [];
  const saved = soleCopies(copiesFolder, containers).map(({ name }) => name);
  for (const one of containers.filter(hasLayer)) {
    // It has at most a part of its copy.
    if (saved.includes(nameOf(one)) && !hasStarted(one)) continue;
    const bytes = (await docker.call<{ SizeRw?: number }>("GET", `/containers/${one.Id}/json?size=1`))?.SizeRw ?? 0;
    // Docker says -1 if a file disappears while it counts. Saving checks the space again.
    if (bytes > 0) sizes.push({ name: nameOf(one), bytes });
  }
  if (sizes.length === 0) return null;
  const needed = sizes.reduce((sum, { bytes }) => sum + bytes, MARGIN_BYTES);
  // Spare copies of an interrupted run are removed first.
  const free = freeBytes(folder) + spareBytes(copiesFolder, containers);
  if (needed <= free) return null;
  const largest = someOf(sizes.sort((a, b) => b.bytes - a.bytes).map(({ name, bytes }) => `${name} has ${sizeText(bytes)}`));
  return `a copy of its files outside volumes needs ${sizeText(needed)} in ${folder}, where ${sizeText(free)} are free (${largest})`;
}

export const SPACE_ADVICE = "Free up space there, or delete files that the containers don't need. Then run this command again.";

/** Keeps a file from filling the disk, if it has grown since the check or is sparse. */
export function requireSpaceFor(file: string, bytes: number, folder: string): void {
  const free = freeBytes(folder);
  if (bytes + MARGIN_BYTES <= free) return;
  throw forbidden(
    `a copy of ${file} needs ${sizeText(bytes + MARGIN_BYTES)} in ${folder}, where ${sizeText(free)} are free: free up space there`,
  );
}

/** An archive doesn't show where a file had holes, so all long runs of zeros count. */
export const mayBeHole = (chunk: Buffer): boolean => chunk[0] === 0 && chunk.subarray(1).equals(chunk.subarray(0, -1));

/** `bytes`: the zeros in all copies. */
export async function requireSpaceForHoles(docker: Docker, bytes: number): Promise<void> {
  if (bytes < MARGIN_BYTES) return;
  const { DockerRootDir: folder } = (await docker.call<{ DockerRootDir: string }>("GET", "/info"))!;
  // If the user can't see that disk and it fills up, the copies stay until there is space.
  const free = orNull(() => freeBytes(folder)) ?? Number.POSITIVE_INFINITY;
  if (bytes <= free) return;
  const need = `the containers' sparse files may grow by ${sizeText(bytes)} when they are copied`;
  throw forbidden(`${need}, and ${folder} has ${sizeText(free)} free: free up space there`);
}
