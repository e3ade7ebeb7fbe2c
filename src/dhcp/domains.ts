// The search domains in a DHCP server's answer. They end up in resolv.conf, so anything but plain names is left out.

const DOMAINS_MAX = 6;
const NAME_BYTES_MAX = 253;
const LABEL_BYTES_MAX = 63;
const POINTER = 0xc0;
const LABEL = /^[\w-]{1,63}$/;

/** `search`: option 119, which counts if it names any (RFC 3397). `domain`: option 15, where some servers put several. */
export function readDomains(search: Buffer | undefined, domain: Buffer | undefined): string[] {
  const plain = (names: readonly string[][]): string[] =>
    names
      .filter((labels) => labels.length > 0 && labels.every((label) => LABEL.test(label)))
      .map((labels) => labels.join("."))
      .filter((name) => name.length <= NAME_BYTES_MAX);
  const listed = plain(search === undefined ? [] : readNames(search));
  const words = (domain?.toString("latin1") ?? "").replace(/\0+$/, "").split(" ");
  const names = listed.length > 0 ? listed : plain(words.map((word) => word.replace(/\.$/, "").split(".")));
  return [...new Set(names)].slice(0, DOMAINS_MAX);
}

/** Returns the labels of each name up to the first damaged one. Names are compressed as in DNS, with offsets from the option's start. */
function readNames(option: Buffer): string[][] {
  const names: string[][] = [];
  /** The rest of a name, by the offset at which it starts. A pointer can only lead there, so there are no loops. */
  const suffixes = new Map<number, readonly string[]>();
  for (let at = 0; at < option.length;) {
    const [starts, labels]: [number[], string[]] = [[], []];
    for (; option[at]! > 0 && option[at]! <= LABEL_BYTES_MAX; at += 1 + option[at]!) {
      starts.push(at);
      labels.push(option.toString("latin1", at + 1, at + 1 + option[at]!));
    }
    const isPointer = option[at]! >= POINTER && at + 2 <= option.length;
    const suffix = isPointer ? suffixes.get(option.readUInt16BE(at) & 0x3fff) : option[at] === 0 ? [] : undefined;
    if (suffix === undefined) break;
    at += isPointer ? 2 : 1;
    labels.push(...suffix);
    for (const [i, start] of starts.entries()) suffixes.set(start, labels.slice(i));
    names.push(labels);
  }
  return names;
}
