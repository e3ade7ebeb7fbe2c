// Chooses ephemeral ports, from the same range as Linux.
import { randomInt } from "node:crypto";

const FIRST = 32768;
const COUNT = 28232;

/** Returns a random free port, or undefined if there is none. */
export function choosePort(isFree: (port: number) => boolean): number | undefined {
  const start = randomInt(COUNT);
  for (let index = 0; index < COUNT; index++) {
    const port = FIRST + ((start + index) % COUNT);
    if (isFree(port)) return port;
  }
  return undefined;
}
