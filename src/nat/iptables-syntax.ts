// Reads a rule as iptables-save writes it. That form is canonical: options always have the same names, and ports are numbers.
import { PROTOCOL_NUMBERS, type Protocol } from "../net/port-spec.ts";
import type { FilterChain } from "./iptables.ts";

export interface Condition {
  /** "tcp" for the options after `-m tcp`. Empty for `-s`, `-d`, `-i`, `-o`, `-p` and `-f`. */
  readonly module: string;
  /** "--dport". Empty for a module without options. */
  readonly option: string;
  readonly isNegated: boolean;
  readonly value: string;
}

export interface Rule {
  /** Without comments. */
  readonly conditions: readonly Condition[];
  /** Empty: the rule only counts or records packets. */
  readonly target: string;
  readonly isGoto: boolean;
  /** "--reject-with tcp-reset" */
  readonly targetOptions: string;
}

export interface PortRange {
  readonly first: number;
  readonly last: number;
}

const WORD = /"(?:[^"\\]|\\.)*"|\S+/g;

export function parseRule(text: string): Rule {
  const words: readonly string[] = text.match(WORD) ?? [];
  const conditions: Condition[] = [];
  let [module, isNegated, at] = ["", false, 0];
  const hasValue = (): boolean => at < words.length && !/^(!$|-)/.test(words[at]!);
  while (at < words.length && !["-j", "-g"].includes(words[at]!)) {
    const option = words[at++]!;
    if (option === "!") isNegated = true;
    else if (option === "-m") {
      module = words[at++] ?? "";
      if (!/^(!|--)/.test(words[at] ?? "")) conditions.push({ module, option: "", isNegated: false, value: "" });
    } else {
      // A comment or a name may begin with a dash.
      const values = ["--comment", "--name"].includes(option) ? [words[at++]] : [];
      while (hasValue()) values.push(words[at++]);
      if (module !== "comment") conditions.push({ module, option, isNegated, value: values.join(" ") });
      isNegated = false;
    }
  }
  return { conditions, target: words[at + 1] ?? "", isGoto: words[at] === "-g", targetOptions: words.slice(at + 2).join(" ") };
}

const parsed = new WeakMap<FilterChain, readonly Rule[]>();

/** The rules of a chain, or none if it doesn't exist. */
export function rulesIn(chain: FilterChain | undefined): readonly Rule[] {
  if (chain === undefined) return [];
  return parsed.getOrInsertComputed(chain, () => chain.rules.map(parseRule));
}

/** Reports whether the rule drops or rejects every packet. */
export const dropsAll = ({ conditions, target }: Rule): boolean => conditions.length === 0 && ["DROP", "REJECT"].includes(target);

/** `list`: "80,8000:8010" */
export const portRanges = (list: string): PortRange[] =>
  list.split(",").map((one) => {
    const [first = 0, last = first] = one.split(":").map(Number);
    return { first, last };
  });

/** `value`: a name or a number, depending on /etc/protocols. */
export const isProtocol = (value: string, protocol: Protocol): boolean =>
  value === protocol || Number(value) === PROTOCOL_NUMBERS[protocol];
