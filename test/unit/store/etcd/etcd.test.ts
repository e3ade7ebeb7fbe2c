// The common tests for stores on a server of etcd, and then what can happen to such a server and on the way to it.
// @needs curl
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { type EtcdOptions, openEtcdStore } from "../../../../src/store/etcd/etcd.ts";
import { askMembers } from "../../../../src/store/etcd/members.ts";
import type { Change, Store } from "../../../../src/store/store.ts";
import { storeCompliance } from "../../../compliance/store.ts";
import { TestAuthority } from "../../../support/certificates.ts";
import { expectRemedy, sentence } from "../../../support/diagnostics.ts";
import { EtcdServer, Relay } from "../../../support/etcd/etcd.ts";

let server: EtcdServer;
beforeAll(async () => {
  server = await EtcdServer.start();
});
afterAll(() => server.remove());

let prefixes = 0;
const newPrefix = (): string => `/weft/${++prefixes}/`;

storeCompliance("etcd", () => openEtcdStore({ endpoints: [server.url], prefix: newPrefix(), owner: "a" }));

/** What a test has opened, in the order of closing. */
const closing: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0)) await close();
});

async function opened(options: Partial<EtcdOptions>): Promise<Store> {
  const store = await openEtcdStore({ endpoints: [server.url], prefix: `/weft/${prefixes}/`, owner: "a", ...options });
  closing.unshift(() => store.close());
  return store;
}

async function relayed(to = server): Promise<Relay> {
  const relay = await Relay.to(to.url);
  closing.push(() => relay.close());
  return relay;
}

/** Resolves with the changes of the next commit. */
const nextOf = (store: Store): Promise<readonly Change[]> =>
  new Promise((resolve) => {
    const stop = store.watch("", (changes) => {
      stop();
      resolve(changes);
    });
  });

describe("several managers", () => {
  it("hear each other's changes, and one of them wins", async () => {
    newPrefix();
    const stores = await Promise.all(["a", "b", "c"].map((owner) => opened({ owner })));
    const heard = stores.map(nextOf);
    const results = await Promise.all(
      stores.map((store, value) => store.commit({ checks: [{ key: "x", revision: 0 }], puts: [{ key: "x", value }] })),
    );
    const winner = results.findIndex(({ committed }) => committed);
    const revision = (results[winner] as { revision: number }).revision;
    const change = { key: "x", value: winner, deleted: false, revision };
    expect(await Promise.all(heard)).toEqual([[change], [change], [change]]);
    expect(results.filter(({ committed }) => committed)).toHaveLength(1);
  });

  it("know the other change when a commit conflicts with it", async () => {
    newPrefix();
    const [first, second] = [await opened({ owner: "a" }), await opened({ owner: "b" })];
    let known = 0;
    second.watch("", (changes) => {
      known = changes[0]!.revision;
    });
    for (let round = 0; round < 50; round++) {
      const result = await first.commit({ puts: [{ key: "x", value: round }] });
      const stale = await second.commit({ checks: [{ key: "x", revision: 0 }], puts: [{ key: "x", value: -1 }] });
      expect(stale).toEqual({ committed: false, conflict: "x" });
      expect(result).toEqual({ committed: true, revision: known });
    }
  });

  it("write changes of thousands of rows at once, or nothing of them", async () => {
    newPrefix();
    const [first, second] = [await opened({ owner: "a" }), await opened({ owner: "b" })];
    const keys = Array.from({ length: 2500 }, (_, at) => `row/${10_000 + at}`);
    const put = (store: Store, value: number, revision: number) =>
      store.commit({ checks: keys.map((key) => ({ key, revision })), puts: keys.map((key) => ({ key, value })) });
    const heard = nextOf(second);
    const written = await put(first, 1, 0);
    expect(written).toMatchObject({ committed: true });
    const { revision } = written as { revision: number };
    expect(await heard).toEqual(keys.map((key) => ({ key, value: 1, deleted: false, revision })));
    // The second one may begin before it has heard this.
    await first.commit({ puts: [{ key: keys[1234]!, value: 2 }] });
    expect(await put(second, 3, revision)).toEqual({ committed: false, conflict: keys[1234] });
    expect(new Set((await second.list("")).map(({ value }) => value))).toEqual(new Set([1, 2]));
    expect(await second.commit({ deletes: keys })).toMatchObject({ committed: true });
    expect(await first.list("")).toEqual([]);
  });

  it("refuse a large change if one of its rows changes while it is on its way", async () => {
    newPrefix();
    const other = await opened({ owner: "b" });
    const relay = await relayed();
    const store = await opened({ endpoints: [relay.url] });
    const keys = Array.from({ length: 200 }, (_, at) => `row/${at}`);
    const sent = relay.seen("requests", '"large"');
    relay.hold("requests");
    const commit = store.commit({ checks: keys.map((key) => ({ key, revision: 0 })), puts: keys.map((key) => ({ key, value: "large" })) });
    await sent;
    await other.commit({ puts: [{ key: "row/7", value: "small" }] });
    relay.release();
    expect(await commit).toEqual({ committed: false, conflict: "row/7" });
  });

  it("refuse a process that runs as a host whose daemon has started again", async () => {
    newPrefix();
    const former = await opened({});
    const latter = await opened({});
    await expect(former.commit({ puts: [{ key: "x", value: 1 }] })).rejects.toMatchObject({
      code: "FORBIDDEN",
      message: expect.stringMatching(/another daemon.*identity of this host \(a\): stop one of them/),
    });
    expect(await latter.commit({ puts: [{ key: "x", value: 2 }] })).toMatchObject({ committed: true });
  });
});

describe("a connection that breaks", () => {
  it("after a commit was written doesn't make it a conflict or write it twice", async () => {
    newPrefix();
    const relay = await relayed();
    const [store, other] = [await opened({ endpoints: [relay.url] }), await opened({ owner: "b" })];
    const heard = nextOf(other);
    relay.hold("answers");
    const commit = store.commit({ checks: [{ key: "x", revision: 0 }], puts: [{ key: "x", value: 1 }] });
    const [{ revision }] = (await heard) as [Change];
    relay.cut();
    relay.release();
    expect(await commit).toEqual({ committed: true, revision });
    expect(await other.get("x")).toEqual({ key: "x", value: 1, revision });
  });

  it("before a commit arrives has it sent again, and written once, even if the first one arrives later", async () => {
    newPrefix();
    const relay = await relayed();
    const [store, other] = [await opened({ endpoints: [relay.url] }), await opened({ owner: "b" })];
    const sent = relay.seen("requests", '"late"');
    relay.hold("requests");
    const commit = store.commit({ puts: [{ key: "x", value: "late" }] });
    await sent;
    relay.cut();
    const written = await commit;
    expect(written).toMatchObject({ committed: true });
    const answer = relay.seen("answers", `/weft/${prefixes}/marks/a/`);
    relay.release();
    await answer;
    expect(await other.get("x")).toMatchObject({ value: "late", revision: (written as { readonly revision: number }).revision });
    expect(await store.commit({ puts: [{ key: "x", value: "again" }] })).toMatchObject({ committed: true });
  });

  it("without a word, as that to a host without power, is given up for another member", { timeout: 60_000 }, async () => {
    newPrefix();
    const relay = await relayed();
    const store = await opened({ endpoints: [relay.url, server.url] });
    await store.commit({ puts: [{ key: "x", value: 1 }] });
    relay.hold("answers");
    const written = await store.commit({ checks: [{ key: "y", revision: 0 }], puts: [{ key: "y", value: 2 }] });
    expect(await store.get("y")).toMatchObject({ value: 2, revision: (written as { readonly revision: number }).revision });
  });

  it("leaves no change untold, although etcd has compacted them", async () => {
    newPrefix();
    const relay = await relayed();
    const [store, other] = [await opened({ endpoints: [relay.url] }), await opened({ owner: "b" })];
    const first = nextOf(store);
    await other.commit({ puts: ["changed", "deleted", "kept"].map((key) => ({ key, value: 1 })) });
    await first;
    const heard: Change[] = [];
    store.watch("", (changes) => heard.push(...changes));
    relay.isShut = true;
    relay.cut();
    await other.commit({ puts: [{ key: "new", value: 1 }] });
    await other.commit({ puts: [{ key: "changed", value: 2 }], deletes: ["deleted"] });
    const last = await other.commit({ puts: [{ key: "new", value: 2 }] });
    const { revision } = last as { revision: number };
    await server.ask("kv/compaction", { revision });
    relay.isShut = false;
    await expect.poll(() => heard.length).toBe(3);
    expect(heard).toEqual([
      { key: "changed", value: 2, deleted: false, revision: revision - 1 },
      { key: "new", value: 2, deleted: false, revision },
      { key: "deleted", value: null, deleted: true, revision },
    ]);
  });

  it("lists again if etcd compacts the revision from which a watch begins", async () => {
    newPrefix();
    const other = await opened({ owner: "b" });
    await other.commit({ puts: [{ key: "x", value: 1 }] });
    const relay = await relayed();
    // Holds the watch, which follows the first list.
    void relay.seen("answers", "/rows/x").then(() => relay.hold("requests"));
    const watch = relay.seen("requests", `/weft/${prefixes}/`).then(() => relay.seen("requests", `/weft/${prefixes}/`));
    const opening = opened({ endpoints: [relay.url] });
    await watch;
    await other.commit({ deletes: ["x"], puts: [{ key: "y", value: 1 }] });
    const last = await other.commit({ puts: [{ key: "y", value: 2 }] });
    await server.ask("kv/compaction", { revision: (last as { revision: number }).revision });
    relay.release();
    const store = await opening;
    // Only a mirror that knows the present revisions can compare so many.
    const checks = Array.from({ length: 200 }, (_, at) => ({ key: `none/${at}`, revision: 0 }));
    const before = await store.get("y");
    expect(await store.commit({ checks: [...checks, before!, { key: "x", revision: 0 }], puts: [{ key: "z", value: 1 }] })).toMatchObject({
      committed: true,
    });
  });
});

describe("a server", () => {
  it("that was restored or emptied isn't believed, until the former data are back", async () => {
    newPrefix();
    const own = await EtcdServer.start();
    closing.push(() => own.remove());
    const before = await openEtcdStore({ endpoints: [own.url], prefix: "/w/", owner: "a" });
    await before.commit({ puts: [{ key: "x", value: 1 }] });
    await before.close();
    await own.stop();
    own.copyData("data", "snapshot");
    await own.run();
    const relay = await relayed(own);
    const store = await opened({ endpoints: [relay.url], prefix: "/w/" });
    await store.commit({ puts: [{ key: "x", value: 2 }] });
    let told = 0;
    store.watch("", () => told++);

    for (const data of ["snapshot", "empty"]) {
      relay.isShut = true;
      await own.stop();
      await own.run(data);
      // Others write so much that the revision is higher than what this host knows.
      for (let at = 0; at < 20; at++) await own.ask("kv/put", { key: "Zm9v", value: "YmFy" });
      relay.isShut = false;
      await expect
        .poll(() => sentence(store.warning))
        .toMatch(/etcd at .* was emptied, or restored from an older snapshot.*Restore the latest data/);
      await expect(store.commit({ puts: [{ key: "y", value: 1 }] })).rejects.toMatchObject({ code: "DATA_LOSS" });
      await expect(store.list("")).rejects.toMatchObject({ code: "DATA_LOSS" });
    }
    expect(told).toBe(0);

    await own.stop();
    await own.run();
    await expect.poll(() => sentence(store.warning)).toBeNull();
    expect(await store.commit({ puts: [{ key: "x", value: 3 }] })).toMatchObject({ committed: true });
    expect(told).toBe(1);
  });

  it("whose keys somebody deletes isn't believed either", async () => {
    newPrefix();
    const store = await opened({});
    await store.commit({ puts: [{ key: "x", value: 1 }] });
    let told = 0;
    store.watch("", () => told++);
    const prefix = `/weft/${prefixes}`;
    const [key, range_end] = [`${prefix}/`, `${prefix}0`].map((text) => Buffer.from(text).toString("base64"));
    await server.ask("kv/deleterange", { key, range_end });
    await expect.poll(() => sentence(store.warning)).toMatch(/the cluster's keys were deleted|is missing/);
    expect(told).toBe(0);
  });

  it("that is full refuses changes, gives the rows, and goes on when it has space", async () => {
    const own = await EtcdServer.start(["--quota-backend-bytes", String(2 * 1024 * 1024)]);
    closing.push(() => own.remove());
    const store = await opened({ endpoints: [own.url], prefix: "/w/" });
    const fill = async (): Promise<void> => {
      for (;;) await store.commit({ puts: [{ key: "x", value: "x".repeat(200_000) }] });
    };
    await expect(fill()).rejects.toMatchObject({
      code: "RESOURCE_EXHAUSTED",
      message: expect.stringMatching(/database space exceeded.*compact and defragment it.*--quota-backend-bytes.*has \d\.\d MB/),
    });
    expect(sentence(store.advice)).toMatch(/is full and refuses changes: compact and defragment it/);
    for (const [isManaged, remedy] of [
      [false, "`etcdctl alarm disarm`"],
      [true, "the managers free some space"],
    ] as const) {
      expect(await askMembers({ endpoints: [own.url], isManaged })).toMatchObject([{ trouble: expect.stringContaining(remedy) }]);
    }
    await expectRemedy(
      "etcd-full",
      () => [store.advice],
      async () => {
        const { revision } = (await store.get("x"))!;
        await own.ask("kv/compaction", { revision, physical: true });
        await own.ask("maintenance/defragment", {});
        const { alarms } = (await own.ask("maintenance/alarm", { action: "GET" })) as { alarms: readonly object[] };
        for (const alarm of alarms) await own.ask("maintenance/alarm", { ...alarm, action: "DEACTIVATE" });
        expect(await store.commit({ puts: [{ key: "x", value: 1 }] })).toMatchObject({ committed: true });
      },
    );
  });

  it("that nobody reaches is named, with the reason", async () => {
    const relay = await Relay.to(server.url);
    const { url } = relay;
    await relay.close();
    await expect(opened({ endpoints: [url] })).rejects.toMatchObject({
      code: "UNAVAILABLE",
      message: expect.stringMatching(/^etcd at http:\/\/127.* can't be reached: .*ECONNREFUSED/),
    });
    // Another member serves instead.
    newPrefix();
    const store = await opened({ endpoints: [url, server.url] });
    expect(await store.commit({ puts: [{ key: "x", value: 1 }] })).toMatchObject({ committed: true });
    await expect(opened({ endpoints: ["127.0.0.1"] })).rejects.toThrow('"127.0.0.1" isn\'t an address of etcd: use http://192.0.2.1:2379');
  });

  it("that has lost the others says so at once, and goes on with them", async () => {
    const members = await EtcdServer.startMembers(3);
    closing.push(async () => void (await Promise.all(members.map((member) => member.remove()))));
    const [first, second, third] = members;
    const store = await opened({ endpoints: [first!.url], prefix: "/w/" });
    const commit = (value: number) => store.commit({ puts: [{ key: "x", value }] });
    await commit(1);
    await Promise.all([second!.stop(), third!.stop()]);
    const startMs = performance.now();
    await expect.poll(() => sentence(store.warning)).toMatch(/can't serve at the moment \(no leader\): check the health of its members/);
    // A watch that doesn't demand a leader hears nothing, until a read has failed.
    expect(performance.now() - startMs).toBeLessThan(6000);
    await second!.run();
    await expect.poll(() => sentence(store.warning)).toBeNull();
    expect(await commit(2)).toMatchObject({ committed: true });
  });

  it("that has users wants to know this one, and says so", async () => {
    const own = await EtcdServer.start();
    closing.push(() => own.remove());
    const store = await opened({ endpoints: [own.url], prefix: "/w/" });
    await own.ask("auth/user/add", { name: "root", password: "x" });
    await own.ask("auth/role/add", { name: "root" });
    await own.ask("auth/user/grant", { user: "root", role: "root" });
    await own.ask("auth/enable", {});
    await expect(store.commit({ puts: [{ key: "x", value: 1 }] })).rejects.toMatchObject({
      code: "FORBIDDEN",
      message: expect.stringMatching(/refuses this host \(user name is empty\): allow the user in its certificate/),
    });
  });

  it("that has users has to give this one its keys, and no other right", async () => {
    const authority = new TestAuthority(server.folder, "users");
    const { cert, key } = authority.sign("weft", "IP:127.0.0.1");
    const own = await EtcdServer.start(["--client-cert-auth", "--cert-file", cert, "--key-file", key, "--trusted-ca-file", authority.cert]);
    closing.push(() => own.remove());
    const ask = (method: string, request: object): void => {
      const files = ["--cacert", authority.cert, "--cert", cert, "--key", key];
      execFileSync("curl", ["-sSf", ...files, "-d", JSON.stringify(request), `${own.url}/v3/auth/${method}`]);
    };
    const [first, last] = ["/w/", "/w0"].map((text) => Buffer.from(text).toString("base64"));
    for (const name of ["root", "weft"]) {
      ask("user/add", { name, password: "x" });
      ask("role/add", { name });
      ask("user/grant", { user: name, role: name });
    }
    ask("role/grant", { name: "weft", perm: { permType: "READWRITE", key: first, range_end: last } });
    ask("enable", {});
    const [ca, certificate, secret] = [authority.cert, cert, key].map((path) => readFileSync(path));
    const access = { endpoints: [own.url], tls: () => ({ authority: ca!, certificate: certificate!, key: secret! }) };
    const store = await opened({ ...access, prefix: "/w/" });
    expect(await store.commit({ puts: [{ key: "x", value: 1 }] })).toMatchObject({ committed: true });
    expect(await askMembers(access)).toMatchObject([{ endpoint: own.url, trouble: "" }]);
  });

  it("and the store show each other certificates", async () => {
    const [authority, stranger] = ["authority", "stranger"].map((name) => new TestAuthority(server.folder, name));
    const { cert, key } = authority!.sign("server", "IP:127.0.0.1");
    const files = ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", authority!.cert];
    const own = await EtcdServer.start(["--client-cert-auth", ...files]);
    closing.push(() => own.remove());
    const connect = (server: TestAuthority, client: TestAuthority): Promise<Store> => {
      const { cert, key } = client.sign("client", "DNS:client");
      const [authority, certificate, secret] = [server.cert, cert, key].map((path) => readFileSync(path));
      return opened({ endpoints: [own.url], tls: () => ({ authority: authority!, certificate: certificate!, key: secret! }) });
    };
    const store = await connect(authority!, authority!);
    expect(await store.commit({ puts: [{ key: "x", value: 1 }] })).toMatchObject({ committed: true });
    await expect(connect(authority!, stranger!)).rejects.toThrow(/can't be reached: .*--trusted-ca-file/);
    await expect(connect(stranger!, authority!)).rejects.toThrow(/can't be reached: .*check the authority's certificate/);
  });
});
