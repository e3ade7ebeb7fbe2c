// A release works with the hosts of its own protocol number, and with those of the one before, so a cluster can upgrade host by host.
// Raise the number in a release whose hosts rely on something that the previous one lacks.
import { FEATURES_OF_PREVIOUS_RELEASE, runsPreviousRelease, type WithFeatures } from "../previous-release/hosts.ts";

export const PROTOCOL = 2;

/** What every host lists in the field `features` of its row, besides the words that describe the host itself. */
export const PROTOCOL_WORDS: readonly string[] = [`protocol-${PROTOCOL}`, ...FEATURES_OF_PREVIOUS_RELEASE];

/** Returns the host's protocol number: 1 for 0.7.0, and 0 for older versions. */
export function protocolOf(host: WithFeatures): number {
  const number = host.features?.map((word) => /^protocol-(\d+)$/.exec(word)?.[1]).find((digits) => digits !== undefined);
  return number === undefined ? Number(runsPreviousRelease(host)) : Number(number);
}
