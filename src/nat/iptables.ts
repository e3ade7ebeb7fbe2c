// Reads and changes the table `filter` of iptables, with iptables' own programs. A host may have the table twice in each family: in
// nftables, where rules that another program has written in nft's language would make it unreadable for iptables, and in the legacy
// modules, which nft can't see.
import { execFile } from "node:child_process";
import { HOST_ROOT, SERVES_HOST } from "../base/platform.ts";
import { readIfPresent } from "../base/read-text.ts";

export interface Variant {
  readonly family: 4 | 6;
  readonly backend: "nft" | "legacy";
}

export const VARIANTS: readonly Variant[] = ([4, 6] as const).flatMap((family) =>
  (["nft", "legacy"] as const).map((backend) => ({ family, backend })),
);

export interface FilterChain {
  /** "-" in chains that programs have created. */
  readonly policy: string;
  /** As iptables-save writes them after the chain's name: "-o docker0 -j DOCKER". */
  readonly rules: readonly string[];
}

export type FilterTable = ReadonlyMap<string, FilterChain>;

export interface Iptables {
  /** Reports whether the legacy table exists. Asking iptables would create it. */
  hasLegacy(family: 4 | 6): boolean;
  /** Empty: the programs are missing. */
  read(variant: Variant): Promise<FilterTable>;
  /** Runs lines of iptables-restore in one transaction, which leaves other chains as they are. */
  change(variant: Variant, lines: readonly string[]): Promise<void>;
}

/** The exit code of chroot for a missing program. */
const NOT_FOUND = 127;
const ANSWER_MS = 10_000;
const OUTPUT_BYTES = 2 ** 27;

export function parseFilter(saved: string): FilterTable {
  const chains = new Map<string, { policy: string; rules: string[] }>();
  for (const line of saved.split("\n")) {
    const [, declared, policy = ""] = /^:(\S+) (\S+)/.exec(line) ?? [];
    if (declared !== undefined) chains.set(declared, { policy, rules: [] });
    const [, chain = "", rule = ""] = /^-A (\S+) ?(.*)$/.exec(line) ?? [];
    chains.get(chain)?.rules.push(rule);
  }
  return chains;
}

/** Runs a program of the host, and returns its output. The error has the first line of its message. */
export function run(program: string, argv: readonly string[], input = ""): Promise<string> {
  // Some hosts name iptables' extensions in XTABLES_LIBDIR.
  const env = { ...process.env, PATH: `${process.env.PATH ?? ""}:/usr/sbin:/sbin:/bin` };
  const options = { env, timeout: ANSWER_MS, maxBuffer: OUTPUT_BYTES };
  // Another version of iptables might write rules that Docker's can't read, so the image has none.
  const [first, ...rest] = SERVES_HOST ? ["chroot", HOST_ROOT, program, ...argv] : [program, ...argv];
  return new Promise((resolve, reject) => {
    const child = execFile(first!, rest, options, (error, stdout, stderr) => {
      if (SERVES_HOST && error?.code === NOT_FOUND) error.code = "ENOENT";
      if (error === null) resolve(stdout);
      else reject(Object.assign(error, { message: stderr.trim().split("\n")[0] || error.message }));
    });
    child.stdin?.on("error", () => {}).end(input); // the callback reports that the program has ended
  });
}

const isMissing = (error: unknown): boolean => (error as NodeJS.ErrnoException).code === "ENOENT";

/** Some distributions have only one backend, under the plain name. */
async function runOf({ family, backend }: Variant, tool: "save" | "restore", argv: readonly string[], input?: string): Promise<string> {
  const name = family === 4 ? "iptables" : "ip6tables";
  try {
    return await run(`${name}-${backend}-${tool}`, argv, input);
  } catch (error) {
    if (!isMissing(error) || (await run(name, ["-V"])).includes("nf_tables") !== (backend === "nft")) throw error;
    return await run(`${name}-${tool}`, argv, input);
  }
}

/** By family: the names of the legacy tables, when they could last be read. */
const legacyNames = { 4: "", 6: "" };

export const hostIptables: Iptables = {
  hasLegacy(family) {
    try {
      // The file is missing if the modules aren't loaded.
      legacyNames[family] = readIfPresent(`/proc/net/ip${family === 4 ? "" : 6}_tables_names`) ?? "";
    } catch {
      // The daemon may be out of descriptors. The table is still there, and its bridges still have to be isolated.
    }
    return /^filter$/m.test(legacyNames[family]);
  },
  read: (variant) =>
    runOf(variant, "save", ["-t", "filter"]).then(parseFilter, (error) => (isMissing(error) ? new Map() : Promise.reject(error))),
  change: async (variant, lines) => void (await runOf(variant, "restore", ["-w", "--noflush"], `*filter\n${lines.join("\n")}\nCOMMIT\n`)),
};
