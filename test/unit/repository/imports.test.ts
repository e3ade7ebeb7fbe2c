// Holds the import directions: which room may know which. A room is a folder of src/ or wasm/, or a file at their top. The
// tables below are the rule; ARCHITECTURE.md says what each room is for.
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join, normalize, relative } from "node:path";
import { describe, expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";

interface Import {
  readonly from: string;
  /** A path below ROOT for a relative import, else the package's name. */
  readonly to: string;
  readonly typeOnly: boolean;
}

function sources(folder: string, ending = ".ts"): string[] {
  return readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(ending) && !name.endsWith(".d.ts") && !name.includes("node_modules"))
    .map((name) => join(folder, name));
}

/** Static, dynamic and re-exporting imports, and worker URLs, which are imports in all but syntax. */
function importsOf(file: string): Import[] {
  const text = readFileSync(join(ROOT, file), "utf8").replace(/^\s*(\/\/|\*).*$/gm, "");
  const found: Import[] = [];
  const patterns = [
    /^\s*(?:import|export)\s(?<type>type\s)?[^;"']*?from\s*["'](?<to>[^"']+)["']/gm,
    /^\s*import\s*["'](?<to>[^"']+)["']/gm,
    /\bimport\(\s*["'](?<to>[^"']+)["']/g,
    /new URL\(\s*["'](?<to>\.[^"']+)["']\s*,\s*import\.meta\.url/g,
  ];
  for (const pattern of patterns) {
    for (const match of text.matchAll(pattern)) {
      const to = match.groups?.to ?? "";
      found.push({
        from: file,
        to: to.startsWith(".") ? relative(ROOT, normalize(join(ROOT, dirname(file), to))) : to,
        typeOnly: match.groups?.type !== undefined,
      });
    }
  }
  return found;
}

/** "src/net/mac.ts" -> "net", "src/main.ts" -> "main". */
function room(path: string): string {
  return (path.split("/")[1] ?? "").replace(/\.[jt]s$/, "");
}

const show = (violation: Import): string => `${violation.from} imports ${violation.to}`;

/** The files of the first circle of imports, or undefined. */
function circleIn(all: readonly Import[]): readonly string[] | undefined {
  const needs = new Map<string, Import[]>();
  for (const one of all) needs.set(one.from, [...(needs.get(one.from) ?? []), one]);
  const free = new Set<string>();
  const around = (file: string, path: readonly string[]): readonly string[] | undefined => {
    if (path.includes(file)) return [...path.slice(path.indexOf(file)), file];
    if (free.has(file)) return undefined;
    for (const { to } of needs.get(file) ?? []) {
      const circle = around(to, [...path, file]);
      if (circle !== undefined) return circle;
    }
    free.add(file);
    return undefined;
  };
  return [...needs.keys()].map((file) => around(file, [])).find((circle) => circle !== undefined);
}

/** The folders of a circle of imports between folders, or undefined. A file beside folders stands for itself. */
function folderCircleIn(all: readonly Import[]): readonly string[] | undefined {
  const folders = new Set(all.map(({ from }) => dirname(from)));
  const place = (file: string): string => {
    const folder = dirname(file);
    return [...folders].some((other) => other.startsWith(`${folder}/`)) ? file : folder;
  };
  const between = all.map((one) => ({ ...one, from: place(one.from), to: place(one.to) }));
  return circleIn(between.filter(({ from, to }) => from !== to));
}

// ── src ──────────────────────────────────────────────────────────────────────────────────────────────────────────────
// Values and small tools that know nothing of the product; each room may use them.
// The same goes for what only exists to work with the previous release, which is passed plain data.
const LEAVES = ["base", "diagnostics", "net", "config", "system", "previous-release"];

const SRC_ROOMS: Record<string, readonly string[]> = {
  // argv, exit codes; the composition root, the only place that constructs and orders subsystems.
  main: ["daemon", "portable", "cli", "ports"],
  // The same daemon on Node's sockets: a second composition root, and the I/O that it passes to the subsystems.
  portable: [
    "daemon",
    "api",
    "controller",
    "cluster",
    "trust",
    "records",
    "dns",
    "store",
    "datapath",
    "ports",
    "netns",
    "machines",
    "host",
    "faults",
    "nat",
    "policy",
    "tcp",
  ],
  daemon: [
    "api",
    "docker",
    "cni",
    "kubernetes",
    "controller",
    "cluster",
    "trust",
    "records",
    "dns",
    "drivers",
    "ipam",
    "keys",
    "store",
    "datapath",
    "ports",
    "netns",
    "nat",
    "purge",
    "machines",
    "gvproxy",
    "host",
    "policy",
    "faults",
    "doors",
    "theft",
    "sleep",
    "dhcp",
    "discovery",
    "history",
    "observe",
  ],
  // Beside the daemon: what one leaves on the host, taken without one.
  purge: ["dns", "docker", "nat", "netns", "records", "routes", "store"],
  // The CLI is a client: what it knows of the daemon is the API. Programs in sandboxes are its own children. `weft doctor` also examines
  // the host as a daemon would, which may not be able to start.
  cli: ["api", "netns", "nat", "dns", "policy", "projects", "map", "records", "remote", "forward", "history"],
  // `weft forward`: the laptop, the forwarder in its sandbox, and root's process, which is a client of the API.
  forward: ["api", "nat", "netns", "records", "remote"],
  // Weft on another host, over the system's ssh. It passes bytes on, and knows no call of the API.
  remote: [],
  // The page of `weft map`, and the server that the command is for it. Readings come from the command.
  map: ["api"],
  api: ["controller", "cluster", "trust", "records", "datapath", "keys", "faults", "doors", "theft", "remote", "history", "observe"],
  // What Docker asks of a driver, over the same controller as the API.
  docker: ["controller", "projects", "records", "store", "netns", "nat", "policy"],
  // The same for the runtimes of CNI and for podman, which has Docker's API.
  cni: ["controller", "projects", "records", "netns", "docker", "policy"],
  // What gvproxy's users and their machines ask, over the same controller.
  gvproxy: ["controller", "records", "dns", "nat"],
  controller: [
    "projects",
    "cluster",
    "records",
    "dns",
    "drivers",
    "ipam",
    "keys",
    "store",
    "datapath",
    "netns",
    "nat",
    "routes",
    "machines",
    "policy",
    "dhcp",
  ],
  // What hosts have in common. It knows no host's interfaces: what it needs of them is passed in, so that tests can simulate many hosts.
  cluster: ["projects", "trust", "gossip", "records", "store", "ipam"],
  // Domains that lead to services: it runs Caddy in sandboxes of the controller, and keeps certificates in the cluster's rows.
  doors: ["controller", "projects", "cluster", "trust", "records", "store", "netns"],
  // What is replaced after a theft, and in which order. Its state is in the cluster's rows.
  theft: ["cluster", "doors", "trust", "records", "store"],
  // When members of services fall asleep and wake, and how programs and machines do. The controller stores it.
  sleep: ["controller", "records", "datapath", "netns", "nat"],
  // A client of the LAN's DHCP server. The controller stores its leases.
  dhcp: ["records"],
  // What Docker's containers talk to, on any network. It tells the history, and the API reads it.
  observe: ["controller", "datapath", "docker", "dns", "history", "netns", "policy", "ports", "records"],
  // mDNS and SSDP between networks and the LAN.
  discovery: ["controller"],
  // What services have talked to, and notices about what is new. It is told what happens.
  history: ["policy", "store"],
  // What containers ask for with their labels, and which services follow from that. It does no I/O.
  projects: ["records"],
  // What is stored of the CNM, as plain data: known to whoever computes from it.
  records: [],
  // Names are computed from records that the composition root feeds.
  dns: ["records", "ports", "host"],
  drivers: ["records", "datapath", "ipam", "nat", "routes", "policy"],
  ipam: ["records", "store", "plugins"],
  // Programs of other people, over HTTP: it knows the protocol's frame, not what is asked.
  plugins: [],
  // Who may encrypt with whom: it derives associations from secrets, and knows no network.
  keys: ["store", "datapath"],
  store: ["records"],
  // Which hosts of a cluster are alive: numbers and addresses in, datagrams out, no socket.
  gossip: [],
  // The datapath knows no CNM object.
  datapath: ["ports"],
  // Who is who in a cluster; what a host may do is decided elsewhere.
  trust: [],
  // Who may send where, from plain data.
  policy: ["datapath", "records"],
  // What shall go wrong between named sandboxes. Who they are is passed in.
  faults: ["datapath", "policy", "records"],
  // What Kubernetes' API server says, as the controller sees a cluster, and this host as a node.
  kubernetes: ["cluster", "routes", "ipam", "policy", "records", "store"],
  // Who is who on a card's link, from plain data: frames in, frames out.
  machines: ["records"],
  // What the host is, and when that changes: who depends on it decides what follows.
  host: ["ports"],
  // Rules and routes of the host's kernel, from plain data.
  nat: [],
  routes: [],
  netns: ["records", "ports"],
  ports: [],
  // A TCP/IP stack for programs and guests: frames in, frames out, and sockets.
  tcp: [],
};

/** What a file of the controller may do, by its folder. Each floor knows those below it, which come first. */
const CONTROLLER_FLOORS = [
  "types", // requests and views
  "state", // the records in memory, locks, and commits to the store
  // Without effects:
  "plan", // what the records mean for the engine, the host and sandboxes
  "views", // what users are shown
  "checks", // what a request may ask for
  "apply", // makes the host and the engine equal to the records
  "changes", // checks, stores and applies a request, or takes it back
  "upkeep", // the start, audits, and the cluster's rows
  "calls", // which function serves each call
  "controller",
];

// An interface that rooms speak to each other in: its types may be known where its code may not.
const CONTRACTS = ["src/ports/native.ts"];

// A pure function for a file that the CLI owns. The CLI knows nothing else of the store.
const PLAN_MIGRATION = "src/store/migrations/conversion-plan.ts";

describe("src", () => {
  const all = sources("src")
    .flatMap(importsOf)
    .filter((one) => !(one.typeOnly && CONTRACTS.includes(one.to)) && one.to !== PLAN_MIGRATION);
  const inside = all.filter((one) => one.to.startsWith("src/") && room(one.from) !== room(one.to));

  it("has no room that this test doesn't know", () => {
    const rooms = new Set(sources("src").map(room));
    expect([...rooms].filter((name) => !(name in SRC_ROOMS) && !LEAVES.includes(name))).toEqual([]);
  });

  it("imports along the table of rooms only", () => {
    const wrong = inside.filter((one) => ![...(SRC_ROOMS[room(one.from)] ?? []), ...LEAVES].includes(room(one.to)));
    expect(wrong.map(show)).toEqual([]);
  });

  it("imports from no later layer of ARCHITECTURE.md", () => {
    const [, table = ""] = readFileSync(join(ROOT, "ARCHITECTURE.md"), "utf8").split(/\n### \w+\n/);
    const layers = table.split(/^\| \| \*\*\d.*/m).slice(1);
    const names = layers.map((rows) => [...rows.matchAll(/^\| ([^|]+) \|/gm)].flatMap(([, cell = ""]) => cell.split(/(?:\.ts)?, /)));
    const layerOf = (file: string): number => names.findIndex((folders) => folders.includes(room(file)));
    expect(names).toHaveLength(8);
    expect(inside.filter(({ from, to }) => layerOf(to) < 0 || layerOf(to) > layerOf(from)).map(show)).toEqual([]);
  });

  it("lists no import that nobody needs", () => {
    const needed = new Set(inside.map((one) => `${room(one.from)} -> ${room(one.to)}`));
    const listed = Object.entries(SRC_ROOMS).flatMap(([from, all]) => all.map((to) => `${from} -> ${to}`));
    expect(listed.filter((one) => !needed.has(one))).toEqual([]);
  });

  it("keeps the leaves free of the product", () => {
    const wrong = inside.filter((one) => LEAVES.includes(room(one.from)) && !LEAVES.includes(room(one.to)));
    expect(wrong.map(show)).toEqual([]);
  });

  it("lets the portable daemon not ask which system it is on", () => {
    const asks = (file: string): boolean => /process\.platform|system\/name\.ts/.test(readFileSync(join(ROOT, file), "utf8"));
    expect([...sources("src/portable"), ...sources("src/tcp")].filter(asks)).toEqual([]);
  });

  it("keeps the TCP stack free of the daemon", () => {
    expect(inside.filter((one) => room(one.from) === "tcp" && !["base", "net", "system"].includes(room(one.to))).map(show)).toEqual([]);
    expect(all.filter((one) => one.from === "src/tcp/types.ts" && !one.to.startsWith("node:")).map(show)).toEqual([]);
  });

  it("lets each floor of the controller know those below it", () => {
    const floor = (path: string): number => CONTROLLER_FLOORS.indexOf((path.split("/")[2] ?? "").replace(/\.ts$/, ""));
    const own = all.filter((one) => one.from.startsWith("src/controller/") && one.to.startsWith("src/controller/"));
    expect(own.length).toBeGreaterThan(100);
    expect(own.filter((one) => floor(one.from) < 0 || floor(one.to) > floor(one.from)).map(show)).toEqual([]);
    const stores = own.filter(
      (one) => /^src\/controller\/(plan|views|checks)\//.test(one.from) && one.to === "src/controller/state/commit.ts",
    );
    expect(stores.map(show)).toEqual([]);
  });

  it("has no comment over 140 columns: the formatter leaves them alone", () => {
    const isLong = (line: string): boolean => line.length > 140 && /^\s*(\/\/|\/?\*)/.test(line);
    const written = sources("src").filter((file) => !file.includes("/generated/"));
    expect(written.filter((file) => readFileSync(join(ROOT, file), "utf8").split("\n").some(isLong))).toEqual([]);
  });

  it("lets the controller know drivers by their interface, never a concrete one", () => {
    const concrete = /^src\/drivers\/[^/]+\//;
    expect(inside.filter((one) => room(one.from) === "controller" && concrete.test(one.to)).map(show)).toEqual([]);
  });

  it("lets the controller know the name service by its interface", () => {
    const known = inside.filter((one) => room(one.from) === "controller" && room(one.to) === "dns");
    expect(known.filter((one) => one.to !== "src/dns/names.ts").map(show)).toEqual([]);
  });

  it("has no two files that import each other, directly or indirectly", () => {
    expect(circleIn(all) ?? []).toEqual([]);
  });

  it("has no two folders that import each other, directly or indirectly", () => {
    expect(folderCircleIn(all) ?? []).toEqual([]);
  });

  it("imports wasm/shared of wasm/, nothing else", () => {
    const wrong = all.filter((one) => one.to.startsWith("wasm/") && !one.to.startsWith("wasm/shared/"));
    expect(wrong.map(show)).toEqual([]);
  });

  it("reaches the addon through ports/native.ts, from ports, netns, host and the composition root only", () => {
    const allowed = ["ports", "netns", "host", "daemon", "main"];
    const wrong = all.filter((one) => one.to === "src/ports/native.ts" && !one.typeOnly && !allowed.includes(room(one.from)));
    expect(wrong.map(show)).toEqual([]);
  });

  it("loads the addon in one place, and in one child process that may crash", () => {
    const loads = sources("src").filter((file) => /ADDON_PATH|\.node["'`]/.test(readFileSync(join(ROOT, file), "utf8")));
    expect(loads.filter((file) => file !== "src/base/paths.ts")).toEqual(["src/nat/nft-in-image.ts", "src/ports/native.ts"]);
  });

  it("names its files: relative imports end in .ts", () => {
    expect(all.filter((one) => one.to.startsWith("src/") && !one.to.endsWith(".ts")).map(show)).toEqual([]);
  });
});

// ── wasm ─────────────────────────────────────────────────────────────────────────────────────────────────────────────
// A room may import itself and the rooms that it names.
const WASM_ROOMS: Record<string, readonly string[]> = {
  // The two entries: the engine's calls, and internals for unit tests.
  index: ["calls", "graph", "nodes", "firewall", "state", "tables", "crypto", "offload", "esp", "core", "shared"],
  testing: ["nodes", "tables", "crypto", "offload", "esp", "core", "wire", "shared"],
  // What the host sets and reads between batches, argument by argument.
  calls: ["firewall", "state", "tables", "crypto", "core", "shared"],
  // The order in which nodes run.
  graph: ["nodes", "firewall", "state", "tables", "offload", "esp", "core", "shared"],
  nodes: ["faults", "firewall", "balance", "state", "tables", "offload", "esp", "core", "wire", "shared"],
  // What a bad network does to packets, because a test has asked for it.
  faults: ["firewall", "balance", "state", "tables", "offload", "core", "wire", "shared"],
  // Who may send to whom.
  firewall: ["state", "tables", "core", "wire", "shared"],
  // What node lb does to packets.
  balance: ["state", "tables", "core", "wire", "shared"],
  // What the engine remembers of packets: connections, fragments, floods that wait.
  state: ["tables", "core", "wire", "shared"],
  // What the control plane writes.
  tables: ["esp", "core", "wire", "shared"],
  crypto: ["shared"],
  // Segmentation and merging: super-frames are cut for the wire, and made of its segments.
  offload: ["esp", "core", "wire", "shared"],
  // Security associations, replay windows, and what is laid out for the ciphers.
  esp: ["core", "wire", "shared"],
  // What all of the above need: packets, checksums, counters, trace, rings.
  core: ["wire", "shared"],
  wire: ["shared"],
  shared: [],
};

describe("wasm", () => {
  // AssemblyScript's imports have no extension.
  const all = sources("wasm")
    .flatMap(importsOf)
    .map((one) => ({ ...one, to: `${one.to}.ts` }));

  it("has no room that this test doesn't know", () => {
    expect([...new Set(sources("wasm").map(room))].filter((name) => !(name in WASM_ROOMS))).toEqual([]);
  });

  it("imports along the table of rooms only", () => {
    const wrong = all.filter((one) => room(one.to) !== room(one.from) && !WASM_ROOMS[room(one.from)]?.includes(room(one.to)));
    expect(wrong.map(show)).toEqual([]);
  });

  it("has no two files that import each other, directly or indirectly", () => {
    expect(circleIn(all) ?? []).toEqual([]);
  });

  it("has no two folders that import each other, directly or indirectly", () => {
    expect(folderCircleIn(all) ?? []).toEqual([]);
  });

  it("has nodes that don't know each other: packets go from node to node by edges", () => {
    const wrong = all.filter((one) => room(one.from) === "nodes" && room(one.to) === "nodes");
    expect(wrong.map(show)).toEqual([]);
  });

  it("has shared files that import nothing: both compilers read them", () => {
    expect(all.filter((one) => room(one.from) === "shared").map(show)).toEqual([]);
  });

  it("has no line over 140 columns: the formatter leaves wasm/ out", () => {
    const isLong = (line: string): boolean => line.length > 140;
    expect(sources("wasm").filter((file) => readFileSync(join(ROOT, file), "utf8").split("\n").some(isLong))).toEqual([]);
  });

  it("imports nothing but itself", () => {
    expect(all.filter((one) => !one.to.startsWith("wasm/")).map(show)).toEqual([]);
  });
});

describe("tests", () => {
  it("are imported by nothing but tests", () => {
    const product = [...sources("src"), ...sources("wasm")].flatMap(importsOf);
    expect(product.filter((one) => one.to.startsWith("test/") || one.to === "vitest").map(show)).toEqual([]);
  });
});

// ── scripts and benchmarks ───────────────────────────────────────────────────────────────────────────────────────────

describe("scripts and benchmarks", () => {
  it("has scripts that import nothing from test or bench", () => {
    const all = [".ts", ".mjs", ".cjs"].flatMap((ending) => sources("scripts", ending)).flatMap(importsOf);
    expect(all.length).toBeGreaterThan(100);
    expect(all.filter((one) => /^(test|bench)\//.test(one.to)).map(show)).toEqual([]);
  });

  it("has JavaScript only where Node can't be given TypeScript", () => {
    const { files: shipped }: { files: string[] } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
    const allowed = [
      ...shipped,
      "scripts/check-node.cjs", // checks Node's version
      "scripts/library-entry.cjs", // is shipped as build/library.entry.cjs
      "scripts/site/theme/page.js", // runs in browsers
    ];
    const written = ["scripts", "bench"].flatMap((folder) => [".js", ".mjs", ".cjs"].flatMap((ending) => sources(folder, ending)));
    expect(written.filter((file) => !allowed.includes(file))).toEqual([]);
  });
});

// ── native ───────────────────────────────────────────────────────────────────────────────────────────────────────────

/** The files of its folder that a Rust file uses, as `super::name::`. */
function siblingsOf(file: string): Import[] {
  const text = readFileSync(join(ROOT, file), "utf8").replace(/^\s*\/\/.*$/gm, "");
  const names = new Set([...text.matchAll(/\bsuper::(\w+)::/g)].map(([, name]) => name!));
  return [...names].map((name) => ({ from: file, to: join(dirname(file), `${name}.rs`), typeOnly: false }));
}

/** The other folders that a Rust file uses, as `crate::name::`. */
function foldersUsedBy(file: string): Import[] {
  const text = readFileSync(join(ROOT, file), "utf8").replace(/^\s*\/\/.*$/gm, "");
  const names = new Set([...text.matchAll(/\bcrate::(\w+)/g)].map(([, name]) => join("native/src", name!)));
  return [...names].filter((to) => to !== dirname(file)).map((to) => ({ from: dirname(file), to, typeOnly: false }));
}

describe("native", () => {
  it("has no two files of a folder that use each other, directly or indirectly", () => {
    const all = sources("native/src", ".rs").flatMap(siblingsOf);
    expect(all.length).toBeGreaterThan(20);
    expect(circleIn(all) ?? []).toEqual([]);
  });

  it("has no two folders that use each other, directly or indirectly", () => {
    const all = sources("native/src", ".rs").flatMap(foldersUsedBy);
    expect(all.length).toBeGreaterThan(20);
    expect(circleIn(all) ?? []).toEqual([]);
  });
});
