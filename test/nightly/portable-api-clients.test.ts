// The programs in examples/api with a portable daemon. test/e2e/api-clients.test.ts runs them with the Linux daemon.
// @needs tcp example:node example:python example:go example:grpcurl
import { afterAll, beforeAll, expect, it } from "vitest";
import { run } from "../../scripts/steps.mjs";
import { PortableDaemon } from "../support/portable/portable-daemon.ts";
import { API_EXAMPLES, apiExample } from "../support/programs/api-examples.ts";

const daemon = new PortableDaemon("a");

beforeAll(() => daemon.start(), 120_000);
afterAll(() => daemon.remove());

it.each(API_EXAMPLES)("%s prints networks and an address, and leaves nothing behind", async (name) => {
  const state = async (): Promise<unknown> => await Promise.all([daemon.api.network.list(), daemon.api.sandbox.list()]);
  const before = await state();
  const output = await run([...(await apiExample(name)), daemon.socket]);
  expect(output).toMatch(/^network: bridge\nnetwork: host\nnetwork: none\naddress: 10\.[\d.]+\/\d+\n$/);
  expect(await state()).toEqual(before);
});
