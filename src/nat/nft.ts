// Runs nftables commands with nftables' own library, in the daemon's network namespace. Each change is one transaction, which the kernel
// accepts completely or not at all.
import { unavailable, WeftError } from "../base/errors.ts";
import { command, type Phrase, remedy, say } from "../base/phrase.ts";
import { IN_IMAGE, IN_USER_NAMESPACE, SERVES_HOST } from "../base/platform.ts";
import type { Native, NftablesOutcome } from "../ports/native.ts";
import { runInImage } from "./nft-in-image.ts";
import { TABLE } from "./table.ts";

export type NftablesRunner = Pick<Native, "runNftables">;

/** A small table, for a dry run. */
const probe = (type: string, rule: string, table: string = TABLE): string =>
  `table ${table}_probe {\n  chain weft_probe {\n    type ${type} hook output priority -100\n    ${rule}\n  }\n}\ndelete table ${table}_probe\n`;

/** What rules.ts needs from the kernel: each part's name, its module, its option in the kernel's configuration, and its probe. */
const PARTS = [
  ["nftables", "nf_tables", "NF_TABLES_INET", probe("filter", "accept")],
  ["conntrack in nftables", "nft_ct", "NFT_CT", probe("filter", "ct state new accept")],
  ["NAT in nftables", "nft_nat", "NFT_NAT", probe("nat", "dnat ip to 192.0.2.1")],
  ["`reject` in nftables", "nft_reject_inet", "NFT_REJECT_INET", probe("filter", "reject")],
  ["`fib` in nftables", "nft_fib_inet", "NFT_FIB_INET", probe("filter", "fib daddr type local accept")],
] as const;

/** A line that no library parses. After it, the library still checks the other commands, but sends none to the kernel. */
const STOP = "define stop = $weft_stop";
/** In errors that the kernel reports. The others come from the library itself. */
const OF_KERNEL = /Could not process rule|cache initialization failed/;
const SHORTAGE = /Cannot allocate memory|No buffer space/;
const FOR_LIBRARY = remedy`upgrade Weft, or install a version of libnftables from 1.0.2 to 1.1.7, and then restart the daemon`;
const FOR_KERNEL = remedy`reboot if the kernel was upgraded since the last boot, or else install the kernel's modules for nftables`;

export class Nft {
  readonly #native: NftablesRunner;

  constructor(native: NftablesRunner) {
    this.#native = native;
  }

  async #run(commands: string, dryRun = false): Promise<NftablesOutcome> {
    try {
      return await (SERVES_HOST ? runInImage(this.#native, commands, dryRun) : this.#native.runNftables(commands, dryRun));
    } catch (error) {
      if (error instanceof WeftError && SERVES_HOST) throw error;
      const { code, message } = error as { code?: string; message: string };
      const missing = say`libnftables is missing: ${remedy`install nftables (${command("apt-get install nftables")})`}`;
      throw unavailable(code === "ENOENT" ? missing : `cannot use nftables: ${message} (\`modprobe nf_tables\`)`);
    }
  }

  /**
   * Creates the library's context, which fails if too many descriptors are open. Errors are ignored here, because the first change
   * reports them.
   */
  async open(): Promise<void> {
    await this.#run("").catch(() => {});
  }

  /** Applies the commands, and returns the generation of the kernel's rules before them (`NftablesOutcome`). */
  async apply(text: string): Promise<number | null> {
    const { code, error, generation } = await this.#run(text);
    if (code === 0) return generation;
    const reason = error.trim().split("\n")[0] ?? "";
    throw unavailable(say`nftables refused the rules of ${TABLE}: ${reason}: ${OF_KERNEL.test(reason) ? FOR_KERNEL : FOR_LIBRARY}`);
  }

  /** Reports whether `apply` would succeed. */
  async accepts(text: string): Promise<boolean> {
    return (await this.#run(text, true).catch(() => null))?.code === 0;
  }

  /** Returns why the library rejects one of the rulesets, with a remedy. Null: it doesn't, or it is missing. */
  async whyRejected(rulesets: readonly string[]): Promise<Phrase | null> {
    for (const text of rulesets) {
      const outcome = await this.#run(`${text}${STOP}\n`, true).catch(() => null);
      const reason = outcome?.error.match(/Error: .*/g)?.find((one) => !one.includes("weft_stop") && !OF_KERNEL.test(one));
      if (reason !== undefined) return say`libnftables rejects Weft's rules: ${reason}: ${FOR_LIBRARY}`;
    }
    return null;
  }

  /** Returns why this host accepts no rules at all, with a remedy; null if it accepts some. */
  async whyUnusable(): Promise<Phrase | null> {
    for (const [part, module, option, text] of PARTS) {
      const outcome = await this.#run(text, true).catch((error: Error) => error);
      if (outcome instanceof Error) return say`${outcome}`;
      if (outcome.code === 0) continue;
      const reason = outcome.error.trim().split("\n")[0] ?? "";
      if (/Operation not permitted/.test(reason)) return say`nftables refused: ${reason}: ${remedy`the daemon needs CAP_NET_ADMIN`}`;
      if (SHORTAGE.test(reason)) return say`nftables refused: ${reason}: ${remedy`free some memory, and Weft tries again`}`;
      const where = IN_USER_NAMESPACE || IN_IMAGE ? " outside this container" : "";
      return say`the kernel lacks ${part}: ${remedy`run ${command(`modprobe ${module}`)}${where}, or use a kernel with CONFIG_${option}`}`;
    }
    return null;
  }

  /** Returns what follows if the kernel has no rules for bridges (bridge-guard.ts); null if it has. */
  async whyNoBridgeRules(): Promise<Phrase | null> {
    if (await this.accepts(probe("filter", "accept", "bridge weft"))) return null;
    return say`the kernel lacks the family bridge of nftables, so a container that is also on one of Docker's bridges can bypass its allowlist: ${remedy`use a kernel with CONFIG_NF_TABLES_BRIDGE, or only Weft's networks`}`;
  }

  /** A number that changes with every change of any rule in the namespace; null if it can't be read. */
  async generation(): Promise<number | null> {
    return (await this.#run("").catch(() => null))?.generation ?? null;
  }

  /** Our table in nft's own spelling; "" if it doesn't exist. */
  listTable(): Promise<string> {
    return this.list(`table ${TABLE}`);
  }

  /** Lists any object, including those of other programs; "" if it doesn't exist, or nft can't parse its name. Throws other failures. */
  async list(what: string): Promise<string> {
    const { code, output, error } = await this.#run(`list ${what}`);
    if (code === 0) return output;
    if (/No such file or directory|syntax error/.test(error)) return "";
    throw unavailable(`nftables can't list ${what}: ${error.trim().split("\n")[0]}`);
  }
}

/** Sorts the elements in a listing. The kernel lists them in an order that depends on the order of changes. */
export const ordered = (listing: string): string =>
  listing.replace(/elements = \{([^}]*)\}/g, (_, elements: string) => {
    const each = elements.split(",").map((element) => element.trim());
    return `elements = { ${each.sort().join(", ")} }`;
  });
