// What a grant's --to means, and what the forwarder makes of it. test/nightly/forward-grants.test.ts tries the engine's part.
import { describe, expect, it } from "vitest";
import { lookupWithin } from "../../../src/forward/forwarder/dial.ts";
import { grantedRequest, grantLine } from "../../../src/forward/grant.ts";
import { grantedEgress } from "../../../src/forward/host/sandbox.ts";
import { parseTarget, portsText, visibleNames } from "../../../src/forward/targets.ts";
import { ForwardRig, nameOf, tcpServer } from "../../support/remote/forward-rig.ts";

const targets = (...words: readonly string[]) => words.map(parseTarget);

it.each([
  ["db:5432", "db:5432"],
  ["DB.shop_default:5432/tcp", "db.shop_default:5432"],
  ["web:8000-8010", "web:8000-8010"],
  ["web", "web"],
  ["3scale", "3scale"],
])("%s is written as %s", (given, written) => {
  expect(portsText(parseTarget(given))).toBe(written);
});

describe("a grant for two networks", () => {
  const grant = { user: "anna", networks: ["shop", "lab"], services: ["web"], targets: targets("db.shop:5432", "wiki") };
  const egress = (asked: string, given = grant): string[] | null => {
    const request = grantedRequest(given, `weft ssh-session anna ${asked}`, "db-1");
    if (typeof request === "string") throw new Error(request);
    return grantedEgress(request);
  };

  it("has its targets in its line", () => {
    expect(grantLine(grant, "KEY", { program: "weft", socket: null, needsSudo: false })).toContain(' --to db.shop:5432 --to wiki" KEY');
  });

  it("allows a target with a network's name only there", () => {
    expect(egress("shop")).toEqual(["db.shop:5432/tcp", "wiki.shop:1-65535/tcp"]);
    expect(egress("lab")).toEqual(["wiki.lab:1-65535/tcp"]);
  });

  it("allows nothing on a network without targets, except handing on the connections of a served service", () => {
    const narrow = { ...grant, targets: targets("db.shop:5432") };
    expect([egress("lab", narrow), egress("lab web", narrow)]).toEqual([["none"], ["web.lab:1-65535/tcp"]]);
  });
});

it("shows only the targets that exist, with the grant's names and ports", () => {
  const names = [
    nameOf("shop-api-1", [3000, 8005, 9229], { aliases: ["api", "secret"], memberOf: "shop-api" }),
    nameOf("web", [80, 5000], { isService: true, httpPort: 5000 }),
    nameOf("cache", [6379]),
  ];
  expect(visibleNames(names, targets("api:3000", "api:8000-8010", "web", "gone:1"))).toEqual([
    nameOf("api", [3000, 8005], { httpPort: 3000 }),
    nameOf("web", [80, 5000], { isService: true, httpPort: 5000 }),
  ]);
});

it("ignores addresses outside the network", async () => {
  const lookup = lookupWithin(["10.1.0.0/24", "fd00:1::/64"], (text) => Promise.resolve(text.split(" ")));
  expect(await lookup("10.1.0.2 192.0.2.1 fd00:1::2 2001:db8::1")).toEqual(["10.1.0.2", "fd00:1::2"]);
  await expect(lookup("192.0.2.1")).rejects.toThrow("no-name");
});

it("the forwarder refuses other names and ports, and the laptop says what the grant allows", async () => {
  const answer = () => tcpServer((socket) => void socket.resume().end("HTTP/1.0 200 OK\r\n\r\nhello"));
  const [open, closed] = [await answer(), await answer()];
  const rig = await ForwardRig.start({ targets: targets(`db:${open}`), subnets: ["127.0.0.0/8"] });
  rig.names.push(nameOf("web", [open]));
  const get = async (name: string, port: number): Promise<string> =>
    await fetch(`http://127.0.0.1:${await rig.forward(port, name)}`).then(
      (response) => response.text(),
      () => "failed",
    );
  expect([await get("db", open), await get("DB.shop", open)]).toEqual(["hello", "hello"]);
  expect([await get("db", closed), await get("web", open), await get("tasks.db", open)]).toEqual(["failed", "failed", "failed"]);
  expect(rig.said[0]).toBe(`anna's grant doesn't allow db:${closed}: on shop, it allows db:${open}. Ask for another grant`);
});
