// Docker Compose for the machines of docker-hosts.ts. It has a file of its own, so that only tests that use it have it downloaded.
// @needs compose
import { join } from "node:path";
import { composePackages } from "../oracle/packages.ts";
import { EDITION, unpackPartner } from "../packages/partners.ts";

/** Not written as a call, which would make it a prerequisite of every run. */
const NEWEST = { name: "docker", edition: "newest" } as const;

/** Returns the program docker-compose. */
export async function composeProgram(): Promise<string> {
  if (EDITION !== undefined) return "docker-compose";
  // Debian 12's Compose lacks the keys of the newest engine.
  if (process.env.WEFT_TEST_DOCKER === "moby") return join(await unpackPartner(NEWEST.name, NEWEST.edition), "bin/docker-compose");
  return await composePackages();
}
