// How long members of services wait for their last connections, which engines of several hosts know.
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import type { EndpointUse } from "../../../../src/cluster/protocol.ts";
import { type Engine, LastConnections } from "../../../../src/controller/state/last-connections.ts";

const NONE: EndpointUse = { takesNew: false, open: 0 };
const NEW: EndpointUse = { takesNew: true, open: 0 };
const OPEN: EndpointUse = { takesNew: false, open: 2 };

/** An engine that answers by what the test has set for each member. */
class TestEngine implements Engine {
  readonly name: string;
  readonly uses = new Map<string, EndpointUse>();
  readonly questions: (readonly string[])[] = [];
  links = 0;
  /** What the next questions do instead of being answered. */
  fails: (() => Promise<never>) | null = null;

  constructor(name: string) {
    this.name = name;
  }

  async connect() {
    this.links++;
    return {
      ask: async (members: readonly string[]) => {
        this.questions.push(members);
        return this.fails === null ? members.map((id) => this.uses.get(id) ?? NONE) : await this.fails();
      },
      close: () => void this.links--,
    };
  }
}

let silent: string[];
let last: LastConnections;
let [a, b]: TestEngine[] = [];

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
  silent = [];
  last = new LastConnections((host) => silent.push(host));
  [a, b] = [new TestEngine("a"), new TestEngine("b")];
});
afterEach(() => {
  vi.useRealTimers();
});

describe("a member that leaves", () => {
  it("waits until no engine gives it new connections or has any", async () => {
    b!.uses.set("web", NEW);
    const leaving = last.follow("web", [a!, b!], 10_000);
    await vi.advanceTimersByTimeAsync(500);
    expect(leaving).toMatchObject({ isOver: false, open: 0, unaware: ["b"] });
    b!.uses.set("web", OPEN);
    await vi.advanceTimersByTimeAsync(500);
    expect(leaving).toMatchObject({ isOver: false, open: 2, unaware: [] });
    b!.uses.set("web", NONE);
    await vi.advanceTimersByTimeAsync(200);
    expect(leaving).toMatchObject({ isOver: true, open: 0 });
    expect(a!.questions).toHaveLength(1);
    expect([a!.links, b!.links]).toEqual([0, 0]);
  });

  it("waits no longer than its time", async () => {
    b!.uses.set("web", OPEN);
    const leaving = last.follow("web", [a!, b!], 2000);
    await vi.advanceTimersByTimeAsync(1999);
    expect(leaving.isOver).toBe(false);
    await vi.advanceTimersByTimeAsync(1);
    expect(leaving).toMatchObject({ isOver: true, open: 2 });
    const asked = b!.questions.length;
    await vi.advanceTimersByTimeAsync(2000);
    expect(b!.questions.length - asked).toBeLessThanOrEqual(1);
    expect(b!.links).toBe(0);
  });

  it("shares its questions with others, which are asked seldom after a while", async () => {
    for (const id of ["one", "two"]) b!.uses.set(id, OPEN);
    last.follow("one", [b!], 60_000);
    last.follow("two", [b!], 60_000);
    await vi.advanceTimersByTimeAsync(100);
    expect(b!.questions).toContainEqual(["one", "two"]);
    await vi.advanceTimersByTimeAsync(29_900);
    const asked = b!.questions.length;
    await vi.advanceTimersByTimeAsync(30_000);
    expect(b!.questions.length - asked).toBeLessThanOrEqual(60);
    expect(b!.links).toBe(1);
  });

  it.each([
    ["refuses connections", () => Promise.reject(new Error("refused"))],
    ["doesn't answer", () => new Promise<never>(() => {})],
  ])("leaves out a host that %s", async (_, fails) => {
    b!.uses.set("web", OPEN);
    b!.fails = fails;
    const leaving = last.follow("web", [a!, b!], 60_000);
    await vi.advanceTimersByTimeAsync(2900);
    expect(leaving.isOver).toBe(false);
    await vi.advanceTimersByTimeAsync(700);
    expect(leaving.isOver).toBe(true);
    expect(silent).toEqual(["b"]);
    expect(b!.links).toBe(0);
  });

  it("goes on waiting for a host that answers again", async () => {
    b!.uses.set("web", OPEN);
    b!.fails = () => Promise.reject(new Error("refused"));
    const leaving = last.follow("web", [b!], 60_000);
    await vi.advanceTimersByTimeAsync(2000);
    b!.fails = null;
    await vi.advanceTimersByTimeAsync(10_000);
    expect(leaving).toMatchObject({ isOver: false, open: 2 });
    expect(silent).toEqual([]);
    leaving.end();
  });
});
