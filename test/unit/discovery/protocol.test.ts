// What the reflector passes on of mDNS and SSDP. dns-packet is the second opinion on the messages.
import { type Answer, decode, encode } from "dns-packet";
import { describe, expect, it } from "vitest";
import { MDNS } from "../../../src/discovery/mdns.ts";
import type { Translation } from "../../../src/discovery/protocol.ts";
import { SSDP } from "../../../src/discovery/ssdp.ts";

/** A sandbox whose port 80 is published as 8080. */
function sandbox(): Translation & { readonly asked: string[]; readonly held: Buffer[] } {
  const [asked, held]: [string[], Buffer[]] = [[], []];
  return {
    owns: (text) => ["10.0.0.5", "fd00::5"].includes(text),
    address: (family) => (family === 4 ? "192.0.2.1" : "2001:db8::1"),
    port: (protocol, port) => (protocol === "tcp" && port === 80 ? 8080 : undefined),
    instances: new Map(),
    hold(announcement, question) {
      held.push(announcement);
      asked.push(...decode(question).questions!.map(({ type, name }) => `${type} ${name}`));
    },
    held,
    asked,
  };
}

describe("mDNS", () => {
  const name = (...labels: (string | Buffer)[]): Buffer =>
    Buffer.concat([...labels.flatMap((label) => [Buffer.of(Buffer.from(label).length), Buffer.from(label)]), Buffer.of(0)]);
  const head = (flags: number, questions: number, answers = 0): Buffer =>
    Buffer.of(0, 0, flags, 0, questions >> 8, questions, 0, answers, 0, 0, 0, 0);
  const A_IN = Buffer.of(0, 1, 0, 1);
  /** Asks for one name again and again. */
  const repeated = (first: Buffer, count: number): Buffer =>
    Buffer.concat([head(0, count), first, A_IN, ...Array.from({ length: count - 1 }, () => Buffer.of(0xc0, 12, ...A_IN))]);
  const passed = (translation: Translation, ...answers: Answer[]): Answer[] => {
    const datagram = MDNS.advertised(encode({ type: "response", answers }), translation);
    return datagram === null ? [] : decode(datagram).answers!;
  };
  const recordsOf = (label: string, type: string, port: number): Record<"srv" | "txt" | "ptr" | "type", Answer> => ({
    srv: { type: "SRV", name: `${label}.${type}`, ttl: 120, data: { target: "box.local", port } },
    txt: { type: "TXT", name: `${label}.${type}`.toUpperCase(), ttl: 120, data: ["path=/"] },
    ptr: { type: "PTR", name: type, ttl: 120, data: `${label}.${type}` },
    type: { type: "PTR", name: "_services._dns-sd._udp.local", ttl: 120, data: type },
  });
  const [web, admin] = [recordsOf("web", "_http._tcp.local", 80), recordsOf("admin", "_ssh._tcp.local", 22)];

  it("ignores large datagrams, other opcodes, and responses from other ports", () => {
    const sized = (bytes: number): Buffer => Buffer.concat([head(0, 1)], bytes);
    expect([sized(9000), sized(9001), head(0x28, 1)].map((one) => MDNS.kindOf(one, 5353))).toEqual(["question", null, null]);
    expect([5353, 40000].map((port) => MDNS.kindOf(head(0x84, 0, 1), port))).toEqual(["announcement", null]);
  });

  it("limits the entries, labels and pointers of a message", () => {
    const [short, long] = [name("tv", "local"), name(..."a".repeat(120), "local")];
    expect(MDNS.question(repeated(short, 256))).toEqual(repeated(short, 256));
    expect(MDNS.question(repeated(long, 16))).toEqual(repeated(long, 16));
    const circle = Buffer.of(0xc0, 12);
    for (const datagram of [repeated(short, 257), repeated(long, 17), repeated(circle, 1), repeated(name(..."a".repeat(128)), 1)]) {
      expect(MDNS.question(datagram)).toBeNull();
      expect(MDNS.advertised(datagram, sandbox())).toBeNull();
    }
  });

  it("sends nothing larger than it accepts", () => {
    const target = name(...Array.from({ length: 4 }, () => "a".repeat(60)), "local");
    const srv = Buffer.concat([name("w", "_x", "_tcp", "local"), Buffer.of(0, 33, 0, 1, 0, 0, 0, 9, 0, 8, 0, 0, 0, 0, 0, 80, 0xc0, 12)]);
    const announcement = (count: number): Buffer => Buffer.concat([head(0x84, 1, count), target, A_IN, ...Array<Buffer>(count).fill(srv)]);
    expect([30, 40].map((count) => MDNS.advertised(announcement(count), sandbox()) !== null)).toEqual([true, false]);
  });

  it.each(["Soundbar 5.1", Buffer.of(0x4b, 0xfc, 0x63, 0x68, 0x65)])("keeps the label %s as it is", (label) => {
    const instance = name(label, "_airplay", "_tcp", "local");
    expect(MDNS.question(repeated(instance, 1))).toEqual(repeated(instance, 1));
    const announcement = (port: number): Buffer =>
      Buffer.concat([
        head(0x84, 0, 1),
        instance,
        Buffer.of(0, 33, 0x80, 1, 0, 0, 0, 120, 0, 17, 0, 0, 0, 0, port >> 8, port),
        name("box", "local"),
      ]);
    expect(MDNS.advertised(announcement(80), sandbox())).toEqual(announcement(8080));
  });

  it("translates ports and the sandbox's own addresses", () => {
    const addresses = (["10.0.0.5", "10.0.0.6", "fd00::5"] as const).map(
      (data): Answer => ({ type: data.includes(":") ? "AAAA" : "A", name: "box.local", data }),
    );
    expect(passed(sandbox(), web.ptr, web.srv, ...addresses)).toMatchObject([
      web.ptr,
      { data: { target: "box.local", port: 8080 } },
      { data: "192.0.2.1" },
      { data: "2001:db8::1" },
    ]);
  });

  it("leaves out all records of an unpublished instance, also in datagrams without its port", () => {
    const box = sandbox();
    expect(passed(box, web.srv, admin.srv)).toHaveLength(1);
    for (const kind of ["txt", "ptr", "type"] as const)
      expect([passed(box, web[kind]).length, passed(box, admin[kind]).length]).toEqual([1, 0]);
    expect(box.asked).toEqual([]);
    const info = (label: string): Answer => ({ type: "TXT", name: `${label}._device-info._tcp.local`, data: ["model=Xserve"] });
    expect(passed(box, info("web"), info("admin"))).toMatchObject([{ name: "web._device-info._tcp.local" }]);
  });

  it("holds back records of an unknown instance, and asks for its port", () => {
    const box = sandbox();
    expect(passed(box, web.type, web.ptr, admin.txt)).toEqual([]);
    expect(box.asked).toEqual(["PTR _http._tcp.local", "SRV web._http._tcp.local", "SRV ADMIN._SSH._TCP.LOCAL"]);
    const later = (): Answer[] => decode(MDNS.advertised(box.held[0]!, box, true)!).answers!;
    // A TXT record may stand alone.
    expect(later()).toMatchObject([{ type: "TXT" }]);
    passed(box, web.srv, admin.srv);
    expect(later()).toMatchObject([web.type, web.ptr]);
    expect(box.held).toHaveLength(1);
  });

  it("remembers at most 256 instances of a sandbox", () => {
    const box = sandbox();
    for (let at = 0; at < 300; at++) passed(box, recordsOf(`web${at}`, "_http._tcp.local", 80).srv);
    expect(box.instances.size).toBe(256);
  });
});

describe("SSDP", () => {
  const message = (...lines: string[]): string => `${["NOTIFY * HTTP/1.1", "NTS: ssdp:alive", ...lines].join("\r\n")}\r\n\r\n`;
  const passed = (...lines: string[]): string | undefined => SSDP.advertised(Buffer.from(message(...lines)), sandbox())?.toString();

  it("translates locations", () => {
    expect(passed("Location:http://10.0.0.5/a@b.xml", "EXT:")).toBe(message("Location: http://192.0.2.1:8080/a@b.xml", "EXT:"));
    expect(passed("LOCATION: http://[fd00::5]:80")).toBe(message("LOCATION: http://[2001:db8::1]:8080"));
    expect(passed()).toBe(message());
  });

  it.each([
    "LOCATION: http://10.0.0.5:80@192.0.2.77/",
    "LOCATION: http://10.0.0.5:80\\@192.0.2.77/",
    "LOCATION: http://[fd00::5].example.com/",
    "LOCATION: http://10.0.0.5:81/",
    "LOCATION: ftp://192.0.2.77/",
    "LOCATION: //192.0.2.77/",
    "LOCATION : http://192.0.2.77/",
    " LOCATION: http://192.0.2.77/",
    "LOCATION:\r\n http://192.0.2.77/",
    "SERVER: x\rLOCATION: http://192.0.2.77/",
    "LOCATION: http://10.0.0.5/\r\nLOCATION: http://192.0.2.77/",
  ])("drops a message with %j", (line) => expect(passed(line)).toBeUndefined());

  it("leaves out other locations that lead elsewhere, and a body", () => {
    const others = ["AL: <http://192.0.2.77/>", "SECURELOCATION.UPNP.ORG: https://192.0.2.77/", "", "LOCATION: http://192.0.2.77/"];
    expect(passed(...others)).toBe(message());
  });

  it("passes no search with a location, and no large message", () => {
    const search = (line: string): Buffer => Buffer.from(`M-SEARCH * HTTP/1.1\r\n${line}\r\n\r\n`);
    expect([SSDP.question(search("MX: 1")), SSDP.question(search("LOCATION: http://10.0.0.5/"))]).toEqual([search("MX: 1"), null]);
    expect([4096, 4097].map((bytes) => SSDP.kindOf(Buffer.concat([search("MX: 1")], bytes), 1900))).toEqual(["search", null]);
  });
});
