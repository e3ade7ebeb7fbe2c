// What a namespace's interfaces allow a program with NET_ADMIN there.

/** Runs a program in the namespace, and returns its output. */
export type Within = (argv: readonly string[]) => Promise<string>;

export interface Exposure {
  /** Of its interfaces apart from loopback: "tun" or "veth". */
  readonly kinds: readonly string[];
  /** How many other namespaces it can name. */
  readonly ids: number;
}

export const ONE_TAP: Exposure = { kinds: ["tun"], ids: 0 };
export const ONE_VETH: Exposure = { kinds: ["veth"], ids: 1 };

export async function exposureOf(within: Within): Promise<Exposure> {
  // The kernel assigns the id when it first reports the veth.
  const links = JSON.parse(await within(["ip", "-j", "-d", "link"])) as { linkinfo?: { info_kind?: string } }[];
  const kinds = links.flatMap(({ linkinfo }) => linkinfo?.info_kind ?? []).filter((kind) => kind === "tun" || kind === "veth");
  const ids = JSON.parse((await within(["ip", "-j", "netns", "list-id"])) || "[]") as object[];
  return { kinds: kinds.sort(), ids: ids.length };
}
