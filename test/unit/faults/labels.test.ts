// Labels in faults, where sandboxes of other hosts may have them, too.
import { expect, it } from "vitest";
import type { PlacedStation } from "../../../src/faults/hits.ts";
import { byLabels, checkLabels, foundHere, unlabelled, withNames } from "../../../src/faults/labels.ts";

const WEB = { labels: { app: "web" } };

/** A sandbox; `node`: the other host that has it, which doesn't tell its labels. */
function sandbox(name: string, network: string, app: string | null, node?: string): PlacedStation {
  const station = { isService: false, names: [name], addresses: [], label: () => (node === undefined ? app : undefined) };
  if (node === undefined) return { station, network, endpoint: `${name}/${network}` };
  return { station, network, endpoint: null, elsewhere: { node, host: `host-${node}`, domain: network, addresses: [] } };
}

const ALL = [
  sandbox("one", "shop", "web"),
  sandbox("db", "shop", null),
  sandbox("two", "shop", null, "b"),
  sandbox("three", "shop", null, "b"),
  sandbox("far", "other", null, "c"),
];
const request = { from: [WEB], to: [{ name: "db" }] };

it("asks only hosts that have sandboxes on a network of the other side", () => {
  expect(new Set(unlabelled(request, ALL).map(({ elsewhere }) => elsewhere!.node))).toEqual(new Set(["b"]));
  expect(unlabelled({ from: [WEB], to: [WEB] }, ALL).some(({ elsewhere }) => elsewhere!.node === "c")).toBe(true);
  expect(unlabelled({ from: [{ name: "one" }], to: [{ name: "db" }] }, ALL)).toEqual([]);
  expect(() => checkLabels(request, ALL)).toThrow("two is on another host, and only managers can find out whether it has the label app");
});

it("puts the names of all hosts in the place of labels", () => {
  const here = foundHere(byLabels(request), ALL);
  expect(here).toEqual([["one"]]);
  const named = withNames(
    request,
    ALL,
    new Map([
      ["", here],
      ["b", [["two"]]],
    ]),
  );
  expect(named).toEqual({ from: [{ name: "one" }, { name: "two" }], to: [{ name: "db" }] });
  expect(() => withNames(request, ALL, new Map([["", [[]]]]))).toThrow("no sandbox of the cluster is app=web");
});

it("hits nobody who is only called like a sandbox with the label", () => {
  const all = [...ALL, sandbox("two", "shop", "db")];
  const found = new Map([
    ["", foundHere(byLabels(request), all)],
    ["b", [["two"]]],
  ]);
  expect(() => withNames(request, all, found)).toThrow("two on this host isn't app=web, but has the same name as a sandbox that is");
});
