// Where managers are, as users write it.

import { invalidArgument, unavailable, WeftError } from "../base/errors.ts";
import { tryHostAndPort } from "../net/host-and-port.ts";
import { bracketed } from "../net/text.ts";
import type { ManagerAddress } from "./wire.ts";

export const textOf = ({ host, port }: ManagerAddress): string => `${bracketed(host)}:${port}`;

export function managerAt(text: string, standard: number): ManagerAddress {
  const place = tryHostAndPort(text, standard);
  if (place !== null) return place;
  throw invalidArgument(
    `invalid manager ${JSON.stringify(text)}: use an address or a name, with a port if it isn't ${standard}: 192.0.2.1:${standard}`,
  );
}

/** Asks one after another. If none answers, throws all reasons, because the last place may be private to another network. */
export async function firstThatAnswers<T>(managers: readonly ManagerAddress[], ask: (manager: ManagerAddress) => Promise<T>): Promise<T> {
  const errors: WeftError[] = [];
  for (const manager of managers) {
    try {
      return await ask(manager);
    } catch (error) {
      if (!(error instanceof WeftError) || error.code !== "UNAVAILABLE") throw error;
      errors.push(error);
    }
  }
  throw errors.length === 1 ? errors[0] : unavailable([...new Set(errors.map(({ message }) => message))].join("; "));
}
