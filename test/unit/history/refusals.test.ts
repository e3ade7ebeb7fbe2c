// What the history makes of the engine's refusals.
import { beforeEach, describe, expect, it } from "vitest";
import type { RefusedAttempt } from "../../../src/controller/apply/refused-attempts.ts";
import { recordRefusal } from "../../../src/daemon/history.ts";
import { DAY_MS, History } from "../../../src/history/history.ts";
import { worded } from "../../../src/history/names.ts";
import { noticeText } from "../../../src/history/words.ts";
import { AskedNames } from "../../../src/policy/asked-names.ts";
import type { SandboxRecord } from "../../../src/records/records.ts";
import { startController } from "../../support/fakes/controller.ts";
import { call, failed } from "../../support/map/sightings.ts";

const CDN = "198.51.100.9";

function refused(more: Partial<RefusedAttempt>): History {
  const history = new History(() => 1_000_000);
  const sandbox = { name: "app", labels: {} } as SandboxRecord;
  recordRefusal(
    history,
    { sandbox, isCaller: false, address: CDN, name: "", end: undefined, protocol: "tcp", port: 443, ...more },
    () => "app",
  );
  return history;
}

it.each([
  [1000, `${CDN} (an address with several names)`, ["a.example", "dl.example"]],
  [60_000, "dl.example", ["dl.example"]],
])("with two names of an address looked up %i ms apart, the notice says %s", (apartMs, server, kept) => {
  const asked = new AskedNames();
  asked.note("s", "a.example", [CDN], 0);
  asked.note("s", "dl.example", [CDN], apartMs);
  const history = refused({ name: asked.of("s", CDN)!, guesses: asked.guesses("s", CDN, apartMs) });
  const restarted = new History(history.nowMs, history.contents());
  for (const one of [history, restarted])
    expect(one.notices().map((row) => noticeText(worded(row)))).toEqual([`app tried to reach ${server} on 443/tcp: refused`]);
  expect(
    history
      .contents()
      .rows.map(({ peer }) => peer.name)
      .sort(),
  ).toEqual(kept);
});

it.each(["93.184.216.34", "203.0.113.5", "2001:db8::5"])("the refused client %s is only kept as internet", (address) => {
  const contents = refused({ isCaller: true, address }).contents();
  expect(contents.rows).toMatchObject([{ peer: { kind: "internet" }, refused: 1 }]);
  expect(JSON.stringify(contents)).not.toContain(address);
});

it.each(["db", "git-database"])(
  "doesn't hear of the old address of a listed neighbour that is called %s, but of its other ports",
  async (name) => {
    const { controller } = await startController();
    await controller.restore();
    await controller.networks.create({ name: "lab", ipam: [{ subnet: "10.1.0.0/24" }] });
    const { endpoints: ofDb } = await controller.sandboxes.create({
      name: "db",
      networks: [{ network: "lab", aliases: ["git-database"] }],
    });
    const attach = { network: "lab" };
    const lists = { egress: ["db:5432"] };
    await controller.containers.attach({ engine: "docker", namespacePath: "/run/docker/netns/app", name: "app", attach, lists });
    const { sandbox, endpoints } = controller.sandboxes.inspect("app");
    const port = endpoints[0]!.endpoint.id;
    const address = ofDb[0]!.endpoint.ipv4!.split("/")[0]!;
    await controller.allowlists.lookup(sandbox.id)!.open(name, [address], true);
    const heard: string[] = [];
    controller.allowlists.onRefusedAttempt((attempt) => heard.push(`${attempt.name}:${attempt.port}`));
    // The engine has dropped this while the neighbour was away.
    controller.allowlists.noteRefused([{ port, address, isCaller: false, protocol: 6, destinationPort: 5432 }]);
    await controller.sandboxes.remove("db", true);
    controller.allowlists.noteRefused(
      [5432, 22].map((destinationPort) => ({ port, address, isCaller: false, protocol: 6, destinationPort })),
    );
    expect(heard).toEqual([`${name}:22`]);
  },
);

describe("a notice", () => {
  let nowMs: number;
  let history: History;
  const texts = (of: History): string[] => of.notices().map((row) => noticeText(worded(row)));

  beforeEach(() => {
    nowMs = 1_000_000;
    history = new History(() => nowMs);
  });

  it("of a refused lookup stays one when the name is allowed, and the row gets the time of the answer", () => {
    history.add({ ...call("news/app", "blog.example", 0, failed("refused")), protocol: "" });
    nowMs += 540_000;
    history.answered("news/app", "blog.example");
    const saved = history.contents();
    for (const one of [history, new History(() => nowMs, saved)])
      expect(texts(one)).toEqual(["news/app tried to look up blog.example: refused"]);
    expect(saved.rows).toMatchObject([{ result: "ok", refusedMs: 1_000_000, noticedMs: 1_000_000, workedMs: nowMs, lastMs: nowMs }]);
  });

  it("of a refused lookup isn't followed by another for the first connection after the name is allowed", () => {
    history.add(call("news/app", "first.example", 443));
    nowMs += 2 * DAY_MS;
    history.add({ ...call("news/app", "blog.example", 0, failed("refused")), protocol: "" });
    history.add(call("news/app", "blog.example", 443));
    expect(texts(history)).toEqual(["news/app tried to look up blog.example: refused"]);
  });

  it("of a refused connection stays one when a later connection works", () => {
    history.add(call("news/app", "blog.example", 443, failed("refused")));
    nowMs += 540_000;
    history.add(call("news/app", "blog.example", 443));
    expect(texts(history)).toEqual(["news/app tried to reach blog.example on 443/tcp: refused"]);
  });

  it("isn't caused by a port of the host that the service has called by a name", () => {
    history.add({ ...call("mon/uptime", "status.example", 8443), hostAddress: "192.0.2.1" });
    nowMs += 2 * DAY_MS;
    for (const port of [8443, 22]) history.add({ ...call("mon/uptime", "", port), peer: { kind: "host", name: "", isPublic: false } });
    expect(texts(history)).toEqual(["mon/uptime reached this host on 22/tcp"]);
  });

  it("of a new server that was silent is followed by another when it answers, and that one stays", () => {
    history.add(call("news/app", "blog.example", 443));
    nowMs += 2 * DAY_MS;
    history.add(call("news/app", "pool.example", 3333, failed("unanswered")));
    nowMs += 60_000;
    history.add(call("news/app", "pool.example", 3333));
    const reachedMs = nowMs;
    nowMs += 60_000;
    history.add(call("news/app", "pool.example", 3333, failed("closed")));
    expect(texts(history)).toEqual(["news/app reached pool.example on 3333/tcp"]);
    expect(history.notices()).toMatchObject([{ noticedMs: reachedMs }]);
  });
});
