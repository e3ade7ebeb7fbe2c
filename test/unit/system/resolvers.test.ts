// The DNS servers of macOS and Windows. The reports have the forms that users of openfortivpn, Tailscale and Tunnelblick have posted.
import dns from "node:dns";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { SystemConf } from "../../../src/dns/system-conf.ts";
import { askNode } from "../../../src/system/resolvers.ts";
import { parseScutil } from "../../../src/system/scutil.ts";
import { replaceBuiltin } from "../../support/builtin.ts";
import { temporaryFolder } from "../../support/folders.ts";

const SPLIT_VPN = `DNS configuration

resolver #1
  search domain[0] : corp.example
  search domain[1] : lan
  nameserver[0] : 192.0.2.1
  nameserver[1] : fe80::1%en0
  if_index : 14 (en0)
  flags    : Request A records, Request AAAA records
  reach    : 0x00020002 (Reachable,Directly Reachable Address)

resolver #2
  domain   : corp.example
  nameserver[0] : 198.51.100.99
  flags    : Supplemental, Request A records
  order    : 103000

resolver #3
  domain   : Corp.Example.
  nameserver[0] : 198.51.100.53
  if_index : 28 (utun6)
  flags    : Supplemental, Request A records
  reach    : 0x00000003 (Reachable,Transient Connection)
  order    : 102400

resolver #4
  domain   : local
  options  : mdns
  timeout  : 5
  flags    : Request A records
Not Reachable
  order    : 300000

resolver #5
  domain   : lab.corp.example
  nameserver[0] : 127.0.0.1
  port     : 8600

DNS configuration (for scoped queries)

resolver #1
  domain   : scoped.example
  nameserver[0] : 203.0.113.1
  if_index : 14 (en0)
  flags    : Scoped, Request A records
`;

const GENERAL = { addresses: ["192.0.2.1", "fe80::1%en0"] };

it.each([
  { name: "example.org", servers: GENERAL },
  { name: "corp.example", servers: { addresses: ["198.51.100.53"] } },
  { name: "wiki.corp.example", servers: { addresses: ["198.51.100.53"] } },
  { name: "db.lab.corp.example", servers: { addresses: ["127.0.0.1"], port: 8600 } },
  { name: "othercorp.example", servers: GENERAL },
  { name: "printer.local", servers: GENERAL },
  { name: "scoped.example", servers: GENERAL },
])("chooses the servers for $name", async ({ name, servers }) => {
  const conf = new SystemConf("none", async () => parseScutil(SPLIT_VPN));
  await conf.refresh();
  expect(conf.serversFor(name)).toEqual(servers);
  expect(conf.current.search).toEqual(["corp.example", "lan"]);
});

it("prefers a VPN's servers for all names to the network's", () => {
  const report = `DNS configuration

resolver #1
  nameserver[0] : 198.51.100.53
  flags    : Supplemental, Request A records
  order    : 101400

resolver #2
  nameserver[0] : 192.0.2.1
  order    : 200000
`;
  expect(parseScutil(report).servers).toEqual({ addresses: ["198.51.100.53"] });
});

it.each(["No DNS configuration available\n", "DNS configuration\n\nresolver #1\n  flags    : Request A records\nNot Reachable\n"])(
  "finds no server on a Mac without a network: %j",
  (report) => expect(parseScutil(report)).toEqual({ servers: { addresses: [] }, search: [], domains: [] }),
);

it("uses the file until a reading succeeds, and keeps that after a failure", async () => {
  const file = join(temporaryFolder(), "resolv.conf");
  writeFileSync(file, "nameserver 192.0.2.7\n");
  let report = "";
  const conf = new SystemConf(file, async () => parseScutil(report));
  await expect(conf.refresh()).rejects.toThrow("lists no resolver");
  expect(conf.serversFor("example.org")).toEqual({ addresses: ["192.0.2.7"] });
  report = SPLIT_VPN;
  await conf.refresh();
  const before = conf.text;
  report = "something else";
  await expect(conf.refresh()).rejects.toThrow("something else");
  expect(conf.serversFor("example.org")).toEqual(GENERAL);
  expect(conf.text).toBe(before);
});

it("asks a new resolver of Node each time, as on Windows", async () => {
  let servers = ["192.0.2.1"];
  class Changing extends dns.Resolver {
    constructor() {
      super();
      this.setServers(servers);
    }
  }
  onTestFinished(replaceBuiltin(dns, "Resolver", Changing));
  expect((await askNode()).servers.addresses).toEqual(["192.0.2.1"]);
  servers = ["198.51.100.53", "2001:db8::53"];
  expect((await askNode()).servers.addresses).toEqual(servers);
});
