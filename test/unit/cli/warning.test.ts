// `weft warning`, and what accepting does to `weft status` and `weft doctor`.

import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { openAcceptedWarnings } from "../../../src/daemon/accepted-warnings.ts";
import { acceptCommand } from "../../../src/diagnostics/accepted.ts";
import { diagnostic } from "../../../src/diagnostics/diagnostic.ts";
import { show } from "../../../src/diagnostics/shown.ts";
import { cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";
import { MemoryStore } from "../../support/fakes/memory-store.ts";

let api: ServedApi;

const run = (line: string): ReturnType<typeof cli> => cli(line.split(" "), { socketPath: api.socketPath });

async function weft(line: string): Promise<string> {
  const { code, stdout, stderr } = await run(line);
  expect(code, stderr).toBe(0);
  return stdout;
}

const addLan = (name: string): Promise<string> => weft(`network create -d macvlan -o parent= ${name}`);
const warned = async (): Promise<string[]> =>
  JSON.parse(await weft("status --format json")).Diagnostics.map(({ Object: name }: { Object: string }) => name);

beforeEach(async () => {
  api = await serveApi();
  await addLan("lan");
});
afterEach(() => api.close());

it("hides one code for one object, also when that is created again, until it is restored", async () => {
  await addLan("other");
  expect(await weft("warning accept parent-empty lan")).toMatch(/^Accepted parent-empty for lan: /);
  expect(await warned()).toEqual(["other"]);
  expect(await weft("status")).toMatch(/^accepted +1 warning: see `weft warning ls`$/m);
  expect(await weft("warning ls")).toMatch(/^parent-empty +other +urgent .*\nparent-empty +lan +accepted /m);
  await weft("network rm lan");
  expect(await weft("warning ls --accepted")).toMatch(/^CODE.*\nparent-empty +lan +accepted, absent .*\n$/);
  await addLan("lan");
  expect(await warned()).toEqual(["other"]);
  expect(await weft("warning restore parent-empty")).toBe("Weft warns of parent-empty for lan again.\n");
  expect(await warned()).toEqual(["lan", "other"]);
});

it("needs no object if only one has the warning, and can be repeated", async () => {
  const first = await weft("warning accept parent-empty --format json");
  expect(await weft("warning accept parent-empty --format json")).toBe(first);
  expect(await warned()).toEqual([]);
});

it.each([
  ["accept parent-emty lan", 'no warning has the code "parent-emty": `weft warning ls` shows'],
  ["accept disk-full", "this host has no warning disk-full: see `weft warning ls`"],
  ["accept parent-empty wan", "this host has no warning parent-empty for wan, only for lan, other"],
  ["accept parent-empty", "the warning parent-empty exists for lan, other: name one of them"],
  ["restore parent-empty lan", "this host has no accepted warning parent-empty"],
])("refuses `%s`, and changes nothing", async (line, message) => {
  await addLan("other");
  expect(await run(`warning ${line}`)).toMatchObject({ code: 1, stderr: expect.stringContaining(message) });
  expect(await weft("warning ls --accepted --format json")).toBe("[]\n");
});

it("accepts a container's warning for its Compose service, and the next daemon knows that", async () => {
  const store = new MemoryStore();
  const names = { syntaxOf: () => "compose" as const, shown: (text: string) => text, composeServiceOf: () => "shop/web" };
  const of = (container: string) => show(diagnostic("rules-bypassed", container)`another network`, names);
  await (await openAcceptedWarnings(store)).accept({ code: "rules-bypassed", object: "shop-web-1" }, [of("shop-web-1")], "");
  await store.commit({ puts: [{ key: "warnings/accepted/unreadable/", value: 7 }] });
  const next = await openAcceptedWarnings(store);
  expect(next.without([of("shop-web-2")])).toEqual([]);
  await next.restore({ code: "rules-bypassed", object: "shop-web-2" }, [of("shop-web-2")]);
  expect((await openAcceptedWarnings(store)).all).toEqual([]);
});

it("accepts nothing if the store can't be written", async () => {
  const store = new MemoryStore();
  store.commit = () => Promise.reject(new Error("read-only file system"));
  const accepted = await openAcceptedWarnings(store);
  const present = [show(diagnostic("disk-full")`no space`, { syntaxOf: () => "weft", shown: (text) => text })];
  await expect(accepted.accept({ code: "disk-full", object: "" }, present, "")).rejects.toThrow("read-only");
  expect(accepted.all).toEqual([]);
});

it("lists a warning on one line, and accepts it by the printed command, if its Compose labels have line ends", async () => {
  await weft("network rm lan");
  const object = "shop/w\neb";
  const warning = diagnostic("rules-bypassed", "odd-1", { object })`another network`;
  vi.spyOn(api.controller, "warnings").mockReturnValue([warning]);
  expect(await weft("warning ls -q")).toBe("rules-bypassed shop/w\\neb\n");
  const printed = acceptCommand({ code: warning.code, object });
  expect(printed).toBe("weft warning accept rules-bypassed 'shop/w\\neb'");
  await weft(printed.replace("weft ", "").replaceAll("'", ""));
  expect(await warned()).toEqual([]);
  await weft("warning restore rules-bypassed shop/w\\neb");
  expect(await warned()).toEqual([object]);
});
