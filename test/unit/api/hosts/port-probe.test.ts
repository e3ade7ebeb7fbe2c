// A host that joins while its interface has a temporary IPv6 address that can't be used yet.
// @needs ipv6
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import os, { type NetworkInterfaceInfo } from "node:os";
import { expect, it } from "vitest";
import { sendProbe, whatIsShut } from "../../../../src/api/hosts/port-probe.ts";
import { replaceBuiltin } from "../../../support/builtin.ts";

it("listens at the others", async () => {
  const server = createServer().listen(0, "::1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await new Promise((done) => server.close(done));
  const word = Buffer.from("0123456789abcdef");
  const ask = async (): Promise<string> => {
    await sendProbe("::1", port, word);
    return "::1";
  };
  const address = (text: string) => ({ address: text, cidr: `${text}/64`, family: "IPv6" }) as NetworkInterfaceInfo;
  const restore = replaceBuiltin(os, "networkInterfaces", () => ({ lo: [address("::1"), address("::2")] }));
  try {
    expect(await whatIsShut({ addresses: ["::1"], port, word, manager: "m", ask })).toEqual({
      seen: "::1",
      isTranslated: false,
      closed: [],
      shut: [],
    });
  } finally {
    restore();
  }
});
