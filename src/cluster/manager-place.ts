// Where managers are, as users write it.
import { invalidArgument, WeftError } from "../base/errors.ts";
import { canonicalAddress, tryParseAddress } from "../net/address.ts";
import { bracketed } from "../net/text.ts";
import type { ManagerAddress } from "./wire.ts";

export const textOf = ({ host, port }: ManagerAddress): string => `${bracketed(host)}:${port}`;

/** "192.0.2.1", "192.0.2.1:7946", "[2001:db8::1]:7946", "2001:db8::1", "a.example". */
export function managerAt(text: string, standard: number): ManagerAddress {
  const [, bracketed, plain, port] = /^(?:\[([0-9a-f:.]+)\]|([^:[\]\s]+))(?::(\d{1,5}))?$/i.exec(text) ?? [];
  const host = bracketed ?? plain ?? (tryParseAddress(text) === null ? undefined : canonicalAddress(text));
  const number = port === undefined ? standard : Number(port);
  if (host === undefined || number < 1 || number > 65535) {
    throw invalidArgument(
      `invalid manager ${JSON.stringify(text)}: use an address or a name, with a port if it isn't ${standard}: 192.0.2.1:${standard}`,
    );
  }
  return { host, port: number };
}

/** Asks one after another. If none answers, throws the last one's error. */
export async function firstThatAnswers<T>(managers: readonly ManagerAddress[], ask: (manager: ManagerAddress) => Promise<T>): Promise<T> {
  let last: unknown;
  for (const manager of managers) {
    try {
      return await ask(manager);
    } catch (error) {
      if (!(error instanceof WeftError) || error.code !== "UNAVAILABLE") throw error;
      last = error;
    }
  }
  throw last;
}
