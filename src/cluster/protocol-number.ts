// A release works with the hosts of its own protocol number, and with those of the one before, so a cluster can upgrade host by host. Once
// all hosts have a number, the cluster needs it (manager/upgrade.ts).
//
// Raise the number in a release whose hosts rely on something that the previous one lacks, or which migrates the cluster's rows.
import { forbidden, type WeftError } from "../base/errors.ts";
import { FEATURES_OF_PREVIOUS_RELEASE, PREVIOUS_RELEASE, runsPreviousRelease, type WithFeatures } from "../previous-release/hosts.ts";
import { FORMAT } from "../store/migrations/index.ts";
import type { Needs } from "./rows.ts";

export const PROTOCOL = 2;
export const PROTOCOL_WORD = `protocol-${PROTOCOL}`;

/** What every host lists in the field `features` of its row, besides the words that describe the host itself (host-traits.ts). */
export const PROTOCOL_WORDS: readonly string[] = [PROTOCOL_WORD, ...FEATURES_OF_PREVIOUS_RELEASE];

/** The row meta/needs of a cluster whose hosts all have this protocol. A host that lacks it shows the text in its own refusal. */
export const CURRENT_NEEDS: Needs = { [PROTOCOL_WORD]: "all its hosts need Weft 0.8.0 or later, which can't be turned off" };

/** Returns the protocol number among the words, or undefined if there is none. */
export function protocolIn(words: readonly string[]): number | undefined {
  const word = words.find((one) => /^protocol-\d+$/.test(one));
  return word === undefined ? undefined : Number(word.slice("protocol-".length));
}

/** Returns the host's protocol number: 1 for 0.7.0, and 0 for older versions. */
export const protocolOf = (host: WithFeatures): number => protocolIn(host.features ?? []) ?? Number(runsPreviousRelease(host));

export interface Versioned extends WithFeatures {
  /** How messages name it: "host b", "manager a", "this host". */
  readonly who: string;
  /** Absent: it doesn't say. */
  readonly version?: string | undefined;
}

/** A host with this code. */
export const thisVersion = (who: string, version: string): Versioned => ({ who, version, features: PROTOCOL_WORDS });

function described(host: Versioned): string {
  const protocol = protocolOf(host);
  const unnamed = protocol === 0 ? `a version of Weft before ${PREVIOUS_RELEASE}` : "a version of Weft";
  return `${host.who} has ${host.version ? `Weft ${host.version}` : unnamed} with protocol ${protocol}`;
}

/** Returns the error if the two hosts can't work together, and null if they can. `needed`: the protocol that their cluster needs. */
export function versionRefusal(one: Versioned, other: Versioned, needed = 0): WeftError | null {
  const [older, newer] = protocolOf(one) <= protocolOf(other) ? [one, other] : [other, one];
  const isTooFar = protocolOf(older) < protocolOf(newer) - 1;
  if (!isTooFar && protocolOf(older) >= needed) return null;
  const rule = isTooFar ? `only works with protocol ${protocolOf(newer) - 1} or later` : `the cluster needs protocol ${needed}`;
  return forbidden(`${described(older)}, but ${described(newer)}, and ${rule}: upgrade Weft on ${older.who}`);
}

export interface RowVersions {
  /** The protocol that all hosts need. 0: none is stored. */
  readonly protocol: number;
  /** Of the stored rows: see src/store/migrations. */
  readonly format: number;
}

/** Throws FORBIDDEN if the rows are those of a later release. `version`: this host's. */
export function refuseLaterRows({ protocol, format }: RowVersions, version: string): void {
  const remedy = "upgrade Weft on this host to the version of the cluster's other hosts";
  if (protocol > PROTOCOL)
    throw forbidden(`this host has Weft ${version} with protocol ${PROTOCOL}, but the cluster needs protocol ${protocol}: ${remedy}`);
  if (format > FORMAT)
    throw forbidden(
      `this host has Weft ${version}, which reads up to format ${FORMAT}, but the cluster state has format ${format}: ${remedy}`,
    );
}
