// Connections that are open when the rules of a sandbox change. Resets are compared with segments of the independent builder, byte by byte.
//
//   port 1   the sandbox with limits
//   port 2   a neighbour
//   port 9   the gateway, behind which the server is
import { describe, expect, it } from "vitest";
import { VIP_MAC } from "../../src/datapath/declarations.ts";
import { CONNECTION_RECORD_LENGTH, PORT_FLAG_HOST, RULE_LIST_CALLERS, RULE_LIST_UNREACHABLE } from "../../wasm/shared/abi.ts";
import { ARGUMENTS, CONNECTION_LOG } from "../../wasm/shared/layout.ts";
import { ACK, ethernet, ipv4, ipv6, type L4, pattern, SYN, type TcpFields, tcp, udp } from "../support/engine/packet-builder.ts";
import { BUILDS, type Build, Engine, type Sent } from "../support/engine/wasm.ts";
import { random } from "../support/random.ts";

const [UDP, RST] = [17, 4];
const FAMILIES = [4, 6] as const;
type Family = (typeof FAMILIES)[number];

const mac = (port: number): string => `02:00:00:00:00:0${port}`;
const HOSTS = {
  box: { port: 1, addresses: ["10.0.0.1", "fd00::1"] },
  neighbor: { port: 2, addresses: ["10.0.0.2", "fd00::2"] },
  server: { port: 9, addresses: ["203.0.113.5", "2001:db8:1::5"] },
  vip: { port: 0, addresses: ["10.0.0.100", "fd00::100"] },
} as const;
type HostName = keyof typeof HOSTS;
const CALLERS = { list: RULE_LIST_CALLERS };
const UNREACHABLE = { list: RULE_LIST_UNREACHABLE };

const hex = (frame: Uint8Array): string => Buffer.from(frame).toString("hex");
/** In any order. */
const seen = (sent: readonly Sent[]): [number, string][] => sent.map(({ port, frame }): [number, string] => [port, hex(frame)]).sort();

describe.each(BUILDS)("changed rules (%s)", (build: Build) => {
  describe.each(FAMILIES)("IPv%i", (family: Family) => {
    const addressOf = (host: HostName): string => HOSTS[host].addresses[family === 4 ? 0 : 1];
    const only = (host: HostName): string => `${addressOf(host)}/${family === 4 ? 32 : 128}`;
    const macOf = (host: HostName): string => (host === "vip" ? VIP_MAC : mac(HOSTS[host].port));

    function network(lists: readonly number[] = [0]): Engine {
      const engine = new Engine(build);
      engine.domain(0);
      for (const port of [1, 2, 9]) {
        engine.tap(port, 0, port === 9 ? PORT_FLAG_HOST : 0);
        engine.pin(0, mac(port), { port });
      }
      for (const host of ["box", "neighbor"] as const) engine.neighbor(0, addressOf(host), macOf(host));
      engine.limit(1, lists);
      expect(engine.revise()).toEqual([]);
      return engine;
    }

    const frame = (from: HostName, to: HostName, payload: L4, macs: { source?: string; destination?: string } = {}): Uint8Array => {
      const ends = { source: addressOf(from), destination: addressOf(to) };
      const layer3 = family === 4 ? ipv4({ ...ends, dontFragment: true }, payload) : ipv6(ends, payload);
      return ethernet({ source: macOf(from), destination: macOf(to), ...macs }, layer3);
    };
    /** Sends a packet from a host and returns what leaves the engine. */
    const send = (engine: Engine, from: HostName, to: HostName, payload: L4): Sent[] => {
      const sent = engine.run([{ port: HOSTS[from].port, frame: frame(from, to, payload) }]);
      expect(engine.lawDifference()).toBe(0);
      return sent;
    };
    const arrives = (engine: Engine, from: HostName, to: HostName, payload: L4): boolean =>
      send(engine, from, to, payload).some((one) => one.port === HOSTS[to].port && hex(one.frame) === hex(frame(from, to, payload)));
    const segment = (source: number, destination: number, rest: Partial<TcpFields> = {}, bytes = 0): L4 =>
      tcp({ source, destination, ...rest }, pattern(bytes));
    const connect = (engine: Engine, from: HostName, to: HostName, [source, destination]: readonly [number, number]): void => {
      expect(arrives(engine, from, to, segment(source, destination, { flags: SYN }))).toBe(true);
      expect(arrives(engine, to, from, segment(destination, source, { flags: SYN | ACK }))).toBe(true);
      expect(arrives(engine, from, to, segment(source, destination))).toBe(true);
    };
    const syn = (from: HostName, source: number, destination: number): [number, string] => [
      1,
      hex(frame(from, "box", segment(source, destination, { flags: SYN }), { source: VIP_MAC })),
    ];
    const reset = (from: HostName, to: HostName, fields: TcpFields): [number, string] => [
      HOSTS[to].port,
      hex(frame(from, to, tcp({ ...fields, window: 0 }))),
    ];

    it("end the idle connections that they forbid, for both sides, and no others", () => {
      const engine = network();
      engine.rule(1, only("server"));
      engine.rule(1, only("neighbor"));
      connect(engine, "box", "server", [40000, 443]);
      connect(engine, "box", "neighbor", [40001, 5432]);
      engine.removeRule(1, only("server"));
      // The sandbox's kernel answers a SYN within a connection by its sequence numbers.
      expect(seen(engine.revise())).toEqual([syn("server", 443, 40000)]);
      const answer = send(engine, "box", "server", segment(40000, 443, { sequence: 1000, acknowledgment: 2000 }));
      expect(seen(answer)).toEqual(
        [
          reset("server", "box", { source: 443, destination: 40000, sequence: 2000, flags: RST }),
          reset("box", "server", { source: 40000, destination: 443, sequence: 1000, acknowledgment: 2000, flags: RST | ACK }),
        ].sort(),
      );
      expect(arrives(engine, "box", "neighbor", segment(40001, 5432, {}, 30))).toBe(true);
      expect(arrives(engine, "neighbor", "box", segment(5432, 40001, {}, 30))).toBe(true);
      expect(engine.revise()).toEqual([]);
      // What was on its way gets a reset too, and leads to nothing for the other side.
      const late = send(engine, "server", "box", segment(443, 40000, { sequence: 2000, acknowledgment: 900 }, 30));
      expect(seen(late)).toEqual([reset("box", "server", { source: 40000, destination: 443, sequence: 900, flags: RST })]);
      const more = send(engine, "box", "server", segment(40000, 443, { sequence: 1000, acknowledgment: 2000 }, 30));
      expect(seen(more)).toEqual([reset("server", "box", { source: 443, destination: 40000, sequence: 2000, flags: RST })]);
      expect(send(engine, "box", "server", segment(40000, 443, { flags: SYN })).map(({ port }) => port)).toEqual([1]);
    });

    it("end those of callers, whoever sends first", () => {
      const engine = network([RULE_LIST_CALLERS]);
      engine.rule(1, only("neighbor"), CALLERS);
      connect(engine, "neighbor", "box", [40000, 80]);
      connect(engine, "neighbor", "box", [40001, 80]);
      connect(engine, "box", "neighbor", [40000, 81]);
      engine.removeRule(1, only("neighbor"), CALLERS);
      expect(seen(engine.revise())).toEqual([syn("neighbor", 40000, 80), syn("neighbor", 40001, 80)].sort());
      const ask = send(engine, "neighbor", "box", segment(40000, 80, { sequence: 10, acknowledgment: 20 }, 30));
      expect(seen(ask)).toEqual(
        [
          reset("box", "neighbor", { source: 80, destination: 40000, sequence: 20, flags: RST }),
          reset("neighbor", "box", { source: 40000, destination: 80, sequence: 10, acknowledgment: 20, flags: RST | ACK }),
        ].sort(),
      );
      // The sandbox may call the neighbour, but can't go on with that one's connection.
      expect(send(engine, "box", "neighbor", segment(80, 40001, { sequence: 20, acknowledgment: 10 }, 30))).toHaveLength(2);
      expect(arrives(engine, "box", "neighbor", segment(80, 40001, { sequence: 20, acknowledgment: 10 }, 30))).toBe(false);
      expect(arrives(engine, "neighbor", "box", segment(81, 40000, {}, 30))).toBe(true);
      expect(arrives(engine, "neighbor", "box", segment(40000, 80, { flags: SYN }))).toBe(false);
    });

    it("refuse datagrams of either side like new ones, until they are allowed again", () => {
      const engine = network();
      const rule = [only("server"), { protocol: UDP, first: 53 }] as const;
      engine.rule(1, ...rule);
      const [question, answer] = [udp({ source: 5000, destination: 53 }, pattern(9)), udp({ source: 53, destination: 5000 }, pattern(9))];
      expect(arrives(engine, "box", "server", question)).toBe(true);
      engine.removeRule(1, ...rule);
      expect(engine.revise()).toEqual([]);
      expect(arrives(engine, "server", "box", answer)).toBe(false);
      const [error] = send(engine, "box", "server", question);
      const message = error!.frame.subarray(family === 4 ? 34 : 54);
      expect([error!.port, ...message.subarray(0, 2)]).toEqual(family === 4 ? [1, 3, 13] : [1, 1, 1]);
      expect(engine.drops()).toEqual({ "egress-denied": 2 });
      engine.rule(1, ...rule);
      expect(arrives(engine, "server", "box", answer)).toBe(true);
      expect(arrives(engine, "box", "server", question)).toBe(true);
    });

    it("don't take a server's answer to an earlier datagram for a call", () => {
      const engine = network();
      engine.exports.limitDelete(1);
      const [question, answer] = [
        udp({ source: 40000, destination: 5432 }, pattern(9)),
        udp({ source: 5432, destination: 40000 }, pattern(9)),
      ];
      for (const from of ["server", "neighbor"] as const) expect(arrives(engine, from, "box", question)).toBe(true);
      expect(arrives(engine, "box", "server", answer)).toBe(true);
      engine.limit(1, [RULE_LIST_CALLERS]);
      engine.rule(1, only("neighbor"), CALLERS);
      for (let turn = 0; turn < 2; turn++) {
        expect(arrives(engine, "box", "server", answer)).toBe(false);
        expect(arrives(engine, "server", "box", question)).toBe(false);
        expect(arrives(engine, "box", "neighbor", answer)).toBe(true);
        expect(arrives(engine, "neighbor", "box", question)).toBe(true);
        // The sandbox may call whom it wants.
        expect(arrives(engine, "box", "server", question)).toBe(true);
        expect(arrives(engine, "server", "box", answer)).toBe(true);
      }
    });

    it("count by who has begun", () => {
      const engine = network([0, RULE_LIST_CALLERS]);
      engine.rule(1, only("server"), { first: 443 });
      engine.rule(1, only("server"), { ...CALLERS, first: 80 });
      connect(engine, "box", "server", [40000, 443]);
      connect(engine, "server", "box", [40000, 80]);
      engine.limit(1, [0, 1, RULE_LIST_CALLERS]);
      expect(seen(engine.revise())).toEqual([syn("server", 443, 40000)]);
      engine.limit(1, [RULE_LIST_CALLERS, RULE_LIST_CALLERS + 1]);
      // The first one isn't reset yet, and is allowed again.
      expect(seen(engine.revise())).toEqual([syn("server", 40000, 80)]);
      expect(arrives(engine, "box", "server", segment(40000, 443, {}, 30))).toBe(true);
    });

    it("count for an engine that gets its connections from the last one", () => {
      const engine = network([0, RULE_LIST_CALLERS]);
      engine.rule(1, only("server"));
      engine.rule(1, only("server"), CALLERS);
      connect(engine, "box", "server", [40000, 443]);
      connect(engine, "server", "box", [40000, 80]);
      const count = engine.exports.connectionsLogged();
      const records = engine.bytes.slice(CONNECTION_LOG, CONNECTION_LOG + count * CONNECTION_RECORD_LENGTH);
      for (const [list, expected] of [
        [0, syn("server", 40000, 80)],
        [RULE_LIST_CALLERS, syn("server", 443, 40000)],
      ] as const) {
        const next = network([0, RULE_LIST_CALLERS]);
        next.rule(1, only("server"), { list });
        next.limit(1, [0, RULE_LIST_CALLERS]);
        next.bytes.set(records, ARGUMENTS);
        next.exports.connectionRestore(count);
        expect(seen(next.revise())).toEqual([expected]);
      }
    });

    it("end connections to what is on the internet no longer", () => {
      const engine = network();
      engine.rule(1, family === 4 ? "0.0.0.0/0" : "::/0", { outside: true });
      connect(engine, "box", "server", [40000, 443]);
      engine.rule(null, only("server"));
      expect(seen(engine.revise())).toEqual([syn("server", 443, 40000)]);
    });

    it("end connections with addresses that a group has no longer", () => {
      const engine = network();
      engine.member(3, only("server"));
      engine.member(3, only("neighbor"));
      engine.groupRule(1, 3);
      connect(engine, "box", "server", [40000, 443]);
      connect(engine, "box", "neighbor", [40000, 443]);
      engine.memberDelete(3, only("server"));
      expect(seen(engine.revise())).toEqual([syn("server", 443, 40000)]);
    });

    it("end connections to a service, and tell its member by the address that it knows", () => {
      const engine = network();
      engine.vip(1, 0, addressOf("vip"));
      engine.neighbor(0, addressOf("vip"), VIP_MAC);
      engine.backend(1, 1, addressOf("neighbor"), mac(2));
      engine.rule(1, only("vip"));
      expect(send(engine, "box", "vip", segment(40000, 80, { flags: SYN })).map(({ port }) => port)).toEqual([2]);
      expect(send(engine, "neighbor", "box", segment(80, 40000, { flags: SYN | ACK })).map(({ port }) => port)).toEqual([1]);
      engine.removeRule(1, only("vip"));
      expect(seen(engine.revise())).toEqual([syn("vip", 80, 40000)]);
      expect(seen(send(engine, "box", "vip", segment(40000, 80, { sequence: 1, acknowledgment: 2 })))).toEqual(
        [
          reset("vip", "box", { source: 80, destination: 40000, sequence: 2, flags: RST }),
          reset("box", "neighbor", { source: 40000, destination: 80, sequence: 1, acknowledgment: 2, flags: RST | ACK }),
        ].sort(),
      );
    });

    describe("that name an unreachable member", () => {
      const portsOf = (sent: readonly Sent[]): number[] => sent.map(({ port }) => port);
      const call = (engine: Engine, source: number): number[] => portsOf(send(engine, "box", "vip", segment(source, 80, { flags: SYN })));
      const open = (engine: Engine, source: number, member: HostName): void => {
        expect(call(engine, source)).toEqual([HOSTS[member].port]);
        expect(portsOf(send(engine, member, "box", segment(80, source, { flags: SYN | ACK })))).toEqual([1]);
      };
      /** Gives all new connections to this member. */
      const prefer = (engine: Engine, member: HostName): void => {
        for (const [at, one] of (["neighbor", "server"] as const).entries())
          engine.backend(at + 1, 1, addressOf(one), macOf(one), Number(one === member));
      };
      /** The sandbox's port 40000 is connected to the neighbour, through the VIP. */
      function connected(): Engine {
        const engine = network();
        engine.vip(1, 0, addressOf("vip"));
        engine.neighbor(0, addressOf("vip"), VIP_MAC);
        engine.rule(1, only("vip"));
        prefer(engine, "neighbor");
        open(engine, 40000, "neighbor");
        return engine;
      }
      const data = segment(40000, 80, { sequence: 1, acknowledgment: 2 }, 30);
      const toBox = reset("vip", "box", { source: 80, destination: 40000, sequence: 2, flags: RST });

      it("end idle TCP connections through the VIP to it, and no others", () => {
        const engine = connected();
        connect(engine, "neighbor", "box", [80, 40001]);
        send(engine, "box", "vip", udp({ source: 40002, destination: 80 }, pattern(8)));
        send(engine, "neighbor", "box", udp({ source: 80, destination: 40002 }, pattern(8)));
        send(engine, "server", "vip", segment(40000, 80, { flags: SYN }));
        send(engine, "neighbor", "server", segment(80, 40000, { flags: SYN | ACK }));
        prefer(engine, "server");
        open(engine, 40003, "server");
        engine.rule(1, only("neighbor"), UNREACHABLE);
        expect(seen(engine.revise())).toEqual([syn("vip", 80, 40000)]);
        expect(seen(send(engine, "box", "vip", segment(40000, 80, { sequence: 1, acknowledgment: 2 })))).toEqual([
          toBox,
          reset("box", "neighbor", { source: 40000, destination: 80, sequence: 1, acknowledgment: 2, flags: RST | ACK }),
        ]);
        expect(arrives(engine, "box", "neighbor", segment(40001, 80, {}, 30))).toBe(true);
        expect(portsOf(send(engine, "box", "vip", udp({ source: 40002, destination: 80 }, pattern(8))))).toEqual([2]);
        expect(portsOf(send(engine, "server", "vip", data))).toEqual([2]);
        expect(portsOf(send(engine, "box", "vip", segment(40003, 80, {}, 30)))).toEqual([9]);
        expect(engine.drops()).toEqual({ "member-unreachable": 1 });
        expect(engine.exports.refusalCount()).toBe(0);
      });

      it("end TCP connections that the sandbox has opened to it without the VIP", () => {
        const engine = network();
        for (const host of ["neighbor", "server"] as const) engine.rule(1, only(host));
        connect(engine, "box", "neighbor", [40000, 80]);
        connect(engine, "box", "server", [40001, 80]);
        engine.rule(1, only("neighbor"), UNREACHABLE);
        expect(seen(engine.revise())).toEqual([syn("neighbor", 80, 40000)]);
        expect(seen(send(engine, "box", "neighbor", data))).toContainEqual(
          reset("neighbor", "box", { source: 80, destination: 40000, sequence: 2, flags: RST }),
        );
        expect(engine.drops()).toEqual({ "member-unreachable": 1 });
        connect(engine, "box", "neighbor", [40002, 80]);
      });

      it("answer each segment with a reset, and let the port connect again", () => {
        const engine = connected();
        prefer(engine, "server");
        engine.rule(1, only("neighbor"), UNREACHABLE);
        expect(seen(send(engine, "box", "vip", data))).toContainEqual(toBox);
        expect(seen(send(engine, "box", "vip", data))).toEqual([toBox]);
        expect(engine.revise()).toEqual([]);
        open(engine, 40000, "server");
        expect(portsOf(send(engine, "box", "vip", data))).toEqual([9]);
      });

      it("drop what the member still sends, and ask the sandbox all the same", () => {
        const engine = connected();
        engine.rule(1, only("neighbor"), UNREACHABLE);
        expect(send(engine, "neighbor", "box", segment(80, 40000, { sequence: 2, acknowledgment: 1 }, 30))).toEqual([]);
        expect(seen(engine.revise())).toEqual([syn("vip", 80, 40000)]);
        expect(engine.drops()).toEqual({ "member-unreachable": 1 });
      });

      it("leave an unanswered SYN to lb, and allow new connections if the member answers", () => {
        const engine = connected();
        expect(call(engine, 40001)).toEqual([2]);
        engine.rule(1, only("neighbor"), UNREACHABLE);
        expect(seen(engine.revise())).toEqual([syn("vip", 80, 40000)]);
        open(engine, 40002, "neighbor");
        expect(portsOf(send(engine, "box", "vip", segment(40002, 80, {}, 30)))).toEqual([2]);
        prefer(engine, "server");
        open(engine, 40001, "server");
      });

      it("keep a connection if the member is back before the next segment", () => {
        const engine = connected();
        engine.rule(1, only("neighbor"), UNREACHABLE);
        engine.revise();
        engine.removeRule(1, only("neighbor"), UNREACHABLE);
        expect(portsOf(send(engine, "box", "vip", data))).toEqual([2]);
      });
    });

    it("end the connection of a client who has come by a service", () => {
      const engine = network([RULE_LIST_CALLERS]);
      engine.vip(1, 0, addressOf("vip"));
      engine.neighbor(0, addressOf("vip"), VIP_MAC);
      engine.backend(1, 1, addressOf("box"), mac(1));
      engine.rule(1, only("neighbor"), CALLERS);
      expect(send(engine, "neighbor", "vip", segment(40000, 80, { flags: SYN })).map(({ port }) => port)).toEqual([1]);
      expect(send(engine, "box", "neighbor", segment(80, 40000, { flags: SYN | ACK })).map(({ port }) => port)).toEqual([2]);
      engine.removeRule(1, only("neighbor"), CALLERS);
      expect(seen(engine.revise())).toEqual([syn("neighbor", 40000, 80)]);
      expect(send(engine, "neighbor", "vip", segment(40000, 80, {}, 30))).toEqual([]);
      expect(seen(send(engine, "box", "neighbor", segment(80, 40000, { sequence: 1, acknowledgment: 2 })))).toEqual(
        [
          reset("neighbor", "box", { source: 40000, destination: 80, sequence: 2, flags: RST }),
          reset("vip", "neighbor", { source: 80, destination: 40000, sequence: 1, acknowledgment: 2, flags: RST | ACK }),
        ].sort(),
      );
    });

    it("end any number of them", () => {
      const engine = network();
      engine.rule(1, only("server"));
      const COUNT = 700;
      for (let n = 0; n < COUNT; n++) expect(arrives(engine, "box", "server", segment(1000 + n, 443))).toBe(true);
      engine.removeRule(1, only("server"));
      expect(engine.revise()).toHaveLength(COUNT);
      const answers = Array.from({ length: COUNT }, (_, n) => ({ port: 1, frame: frame("box", "server", segment(1000 + n, 443)) }));
      const ports = engine.run(answers).map(({ port }) => port);
      expect([1, 9].map((port) => ports.filter((one) => one === port).length)).toEqual([COUNT, COUNT]);
      expect(engine.lawDifference()).toBe(0);
    });

    it("count for every packet from the change on, while many connections wait to be judged", () => {
      const engine = network([0, RULE_LIST_CALLERS]);
      const lists = { box: 0, other: RULE_LIST_CALLERS } as const;
      const remotes = ["server", "neighbor"] as const;
      const allowed = new Set<string>();
      const change = (list: number, host: (typeof remotes)[number]): void => {
        const isAllowed = allowed.delete(`${list} ${host}`);
        if (isAllowed) engine.removeRule(1, only(host), { list });
        else engine.rule(1, only(host), { list });
        if (!isAllowed) allowed.add(`${list} ${host}`);
        engine.exports.connectionsRevise(); // the host acknowledges the change after this call
      };
      for (const list of Object.values(lists)) for (const host of remotes) change(list, host);
      // Flows of datagrams, begun by either side.
      const flows = Array.from({ length: 4000 }, (_, n) => ({ n, by: n & 1 ? "box" : "other", host: remotes[(n >> 1) & 1]! }) as const);
      type Flow = (typeof flows)[number];
      const packet = ({ n, host }: Flow, isFromBox: boolean): { port: number; frame: Uint8Array } => {
        const [own, other] = [10_000 + n, 20_000];
        const payload = udp(isFromBox ? { source: own, destination: other } : { source: other, destination: own }, pattern(9));
        return { port: isFromBox ? 1 : HOSTS[host].port, frame: isFromBox ? frame("box", host, payload) : frame(host, "box", payload) };
      };
      for (const flow of flows) expect(engine.run([packet(flow, flow.by === "box")])).toHaveLength(1);
      const { pick, chance } = random(family);
      const wrong: string[] = [];
      let slices = 0;
      for (let step = 0; step < 6000; step++) {
        if (step % 300 === 0) change(pick(Object.values(lists)), pick(remotes));
        if (step % 40 === 0) slices += engine.exports.connectionsRevise();
        const flow = pick(flows);
        const sent = packet(flow, chance(0.5));
        const wanted = allowed.has(`${lists[flow.by]} ${flow.host}`);
        const arrived = engine.run([sent]).some((one) => hex(one.frame) === hex(sent.frame));
        if (arrived !== wanted) wrong.push(`step ${step}: flow ${flow.n} ${arrived ? "passes" : "is refused"}`);
      }
      expect(wrong).toEqual([]);
      expect(slices).toBeGreaterThan(20);
      expect(engine.lawDifference()).toBe(0);
    });
  });
});
