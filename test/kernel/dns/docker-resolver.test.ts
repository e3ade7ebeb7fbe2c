// The kernel's refusals, as after a restart of Docker, when its resolver has another port.
import { spawnSync } from "node:child_process";
import { afterEach, expect, it } from "vitest";
import { DockerResolver } from "../../../src/dns/docker-resolver.ts";
import { HEADER_BYTES } from "../../../src/dns/message.ts";
import { native } from "../../../src/ports/native.ts";
import { testNamespaces } from "../../support/namespaces.ts";

const namespaces = testNamespaces();
afterEach(() => namespaces.removeAll());

it("notices a closed port when two queries are sent at once, as for A and AAAA", { timeout: 20_000 }, async () => {
  const namespace = await namespaces.create("dns");
  expect(spawnSync("nsenter", [`--net=${namespace}`, "ip", "link", "set", "lo", "up"]).status).toBe(0);
  const resolver = new DockerResolver(native(), namespace);
  // If the refusal is lost, these wait for longer than the test.
  const ask = (): Promise<Uint8Array | null> => resolver.ask(new Uint8Array(HEADER_BYTES), false, 60_000);
  expect(await Promise.all([ask(), ask()]).finally(() => resolver.close())).toEqual([null, null]);
});
