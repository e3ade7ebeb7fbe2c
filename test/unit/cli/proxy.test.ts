// What programs in a sandbox reach without the proxy that their caller has.
import { expect, it } from "vitest";
import type { Sandbox__Output } from "../../../src/api/generated/weft/v1/Sandbox.ts";
import { proxyExceptions } from "../../../src/cli/proxy.ts";
import type { CliSession } from "../../../src/cli/session.ts";

const network = { id: "1", name: "lab", ipam: [{ subnet: "10.31.0.0/24" }] };
const endpoints = [
  { sandboxName: "web", aliases: ["www"] },
  { sandboxName: "", aliases: [] },
];
const services = [
  { name: "shop", aliases: ["store"], networks: [{ network }] },
  { name: "elsewhere", aliases: [], networks: [{ network: { id: "2" } }] },
];

function exceptions(env: Record<string, string>, { environment = [] as string[], endpoint = true, added = [] as string[] } = {}) {
  const answers: Record<string, object> = { network: { endpoints }, service: { services } };
  const session = { host: { env }, client: { call: async (kind: string) => answers[kind] } } as unknown as CliSession;
  const sandbox = { environment, endpoints: endpoint ? [{ network }] : [] } as unknown as Sandbox__Output;
  return proxyExceptions(session, sandbox, added);
}

const LIST = "localhost,127.0.0.1,web,www,shop,store,.lab,10.31.0.0/24";

it.each([
  ["no proxy", {}, {}, []],
  ["a proxy of the caller", { http_proxy: "http://p" }, {}, [`no_proxy=${LIST}`, `NO_PROXY=${LIST}`]],
  ["one that the sandbox has", {}, { environment: ["ALL_PROXY=socks5://p"] }, [`no_proxy=${LIST}`, `NO_PROXY=${LIST}`]],
  ["exceptions of the caller", { HTTPS_PROXY: "p", NO_PROXY: "corp" }, {}, [`no_proxy=corp,${LIST}`, `NO_PROXY=corp,${LIST}`]],
  ["exceptions that the user gave", { http_proxy: "p" }, { added: ["no_proxy=x"] }, []],
  ["a sandbox without networks", { http_proxy: "p" }, { endpoint: false }, []],
])("%s", async (_, env, sandbox, expected) => {
  expect(await exceptions(env as Record<string, string>, sandbox)).toEqual(expected);
});
