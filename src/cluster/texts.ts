// Checks the texts and lists that hosts publish about themselves. Every host of the cluster stores them, people see them in terminals, and
// scripts read them line by line. So managers limit their size, or a stolen worker could fill all disks, and refuse line breaks and escape
// sequences. Hosts check their own texts first, with clearer errors.

import { invalidArgument, type WeftError } from "../base/errors.ts";
import { isHostAddress } from "../net/host-address.ts";
import { PORT_MAX } from "../net/port-spec.ts";
import type { HostFacts } from "./protocol.ts";
import type { EndpointRow, HostLocation, NodeRow } from "./rows.ts";
import { locationOf } from "./sites.ts";

/** As the setting nodeName requires. Kernel host names may be one character longer, and may have letters of other languages. */
const HOST_NAME = /^[\p{L}\p{N}_][\p{L}\p{N}_.-]{0,63}$/u;
/** Of sandboxes. Their own hosts allow less. */
const NAME = /^[^\s\p{C}]{0,255}$/u;
/** Of a program: versions, features, starts. */
const WORD = /^[\w.+-]{1,64}$/;
const LINE = /^[^\p{C}\u2028\u2029]{0,1000}$/u;
export const FEATURES_MAX = 100;
const REPORTS_MAX = 1000;
const SERVICES_MAX = 1000;
const SHOWN_MAX = 64;
/** A sandbox that publishes a thousand single ports has 50 KB. */
const ROW_BYTES_MAX = 256 * 1024;

export const isHostName = (name: string): boolean => HOST_NAME.test(name);

export const isWord = (text: string): boolean => WORD.test(text);

/** Another host's text for use in a message, in quotes if it isn't a plain name. */
export const shortened = (name: string): string => {
  const short = name.length > SHOWN_MAX ? `${name.slice(0, SHOWN_MAX)}...` : name;
  return NAME.test(short) ? short : JSON.stringify(short);
};

/** How much is stored about a drain's services. */
export const namesIn = (all: readonly string[]): string[] => all.filter((name) => NAME.test(name)).slice(0, SERVICES_MAX);

const RULE = "it can only contain letters, digits, _ . and -, and at most 64 characters";

/** The error for a host that can't enter a cluster with this name. */
export const refuseHostName = (name: string): WeftError =>
  invalidArgument(
    `this host can't be named ${shortened(name)} in a cluster: ${RULE}. Rename it with \`hostnamectl\` or the setting nodeName, and restart its daemon`,
  );

/** The parts of a host's description that are stored. Everything else stays as in `before`. */
export function acceptable(facts: HostFacts, before: NodeRow): HostFacts & { readonly name: string } {
  const { name = "", version, vxlanPort, clusterPort, authority = "", features = [], encryptionReports = {} } = facts;
  const reports = Object.entries(encryptionReports).filter((texts) => texts.every(isWord));
  const isPort = (port: number): boolean => Number.isInteger(port) && port >= 1 && port <= PORT_MAX;
  return {
    ...facts,
    name: isHostName(name) ? name : before.name,
    version: isWord(version) ? version : before.version,
    vxlanPort: isPort(vxlanPort) ? vxlanPort : before.vxlanPort,
    clusterPort: isPort(clusterPort) ? clusterPort : before.clusterPort,
    authority: isWord(authority) ? authority : "",
    features: features.filter(isWord).slice(0, FEATURES_MAX),
    encryptionReports: Object.fromEntries(reports.slice(0, REPORTS_MAX)),
  };
}

/** The location without a public address that would make others call themselves, or a name that isn't one. */
export function acceptableLocation({ public: outside, ...rest }: HostLocation = {}): HostLocation {
  if (outside === undefined || !isHostAddress(outside.address)) return locationOf(rest);
  const { address, clusterPort, espPort, name = "" } = outside;
  return locationOf({ ...rest, public: { address, clusterPort, espPort, ...(/^[\w.-]+$/.test(name) ? { name } : {}) } });
}

/** Why no host can have this row; null: it is valid. */
export function whyInvalid({ name, hostname, aliases }: EndpointRow, bytes: number): string | null {
  const wrong = [name, hostname, ...aliases].find((text) => !NAME.test(text));
  if (wrong !== undefined) return `the name ${shortened(wrong)} contains spaces or control characters, or more than 255 characters`;
  return bytes > ROW_BYTES_MAX ? `its names, ports and labels have ${bytes} bytes, but at most ${ROW_BYTES_MAX} are allowed` : null;
}

/** The row without the reason of a failure, if that would disturb its readers. */
export function readable(row: EndpointRow): EndpointRow {
  if (row.member?.failure === undefined || LINE.test(row.member.failure)) return row;
  const { failure: _, ...member } = row.member;
  return { ...row, member };
}
