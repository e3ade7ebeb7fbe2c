// The lines of `weft policy explain` about allowlists that only other hosts know.
import type { UncheckedLists__Output } from "../api/generated/weft/v1/UncheckedLists.ts";

const LISTED = 10;

export interface Question {
  readonly from: string;
  /** With its port, as the user wrote it. */
  readonly to: string;
  /** The port as it follows a name: ":53/udp". Empty: any. */
  readonly port: string;
  /** Empty: the user chose none. */
  readonly network: string;
}

/** Each command names the sandbox itself, because an alias may mean another one on that host. */
export function uncheckedText(unchecked: readonly UncheckedLists__Output[], { from, to, port, network }: Question): string {
  const lines = unchecked.slice(0, LISTED).map(({ sandbox, direction, host }) => {
    const ends = direction === "egress" ? `${sandbox} ${to}` : `${from} ${sandbox}${port}`;
    return (
      `  not checked: only host ${host} knows whether ${sandbox} has an ${direction} allowlist\n` +
      `    run there, or with -H: weft policy explain ${network === "" ? "" : `--network ${network} `}${ends}\n`
    );
  });
  return lines.join("") + (unchecked.length > LISTED ? `  not checked: ${unchecked.length - LISTED} more\n` : "");
}
