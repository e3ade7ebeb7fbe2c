// Finds the change to a project's files that gives its networks other drivers. It tries drafts, the best first, until Compose accepts one.

import { basename } from "node:path";
import { forbidden, WeftError } from "../../../base/errors.ts";
import type { Resolved } from "../../compose/compose.ts";
import { type Config, networksIn } from "../../compose/config.ts";
import { type Amendment, amendment, type Draft, judged } from "../../compose/drafts.ts";
import { withoutSettings } from "../../compose/editing/remove.ts";
import type { Setting, Written } from "../../compose/editing/set.ts";
import { ownValue } from "../../compose/editing/source.ts";
import { isSamePath, readText } from "../../compose/files.ts";
import type { Target } from "../../compose/targets.ts";
import { UsageError } from "../../errors.ts";
import { type FileEdits, withAmendment } from "./edits.ts";
import { withoutDrivers } from "./removal.ts";
import { driverSettings, hasDrivers, hasSetting, MASQUERADE, type WantedDrivers } from "./settings.ts";

export interface Drafting {
  readonly resolved: Resolved;
  readonly targets: readonly Target[];
  readonly wanted: WantedDrivers;
  /** What the files must have besides the drivers. */
  readonly settings: readonly Setting[];
  /** What they should have too, but isn't worth a file that a start may ignore. */
  readonly optional: readonly Setting[];
  /** The keys of the networks that must lose the `weft.ports.masquerade` that converting has added. */
  readonly unmasqueraded: readonly string[];
  readonly edits: readonly FileEdits[];
  /** Asks whether Weft may edit a file that git tracks. */
  mayEdit(target: Target): Promise<boolean>;
}

export interface Change extends Draft {
  /** What Compose makes of it. */
  readonly config: Config;
  /** Null: it adds nothing. */
  readonly amendment: Amendment | null;
  /** All that converting has written, with this change. */
  readonly edits: readonly FileEdits[];
}

interface Candidate {
  /** Set if the user must agree. */
  readonly tracked?: Target | undefined;
  /** Null: it would change nothing. */
  draft(): Promise<Omit<Change, "config"> | null>;
}

/** The only file that every start reads is one that git tracks, and the user hasn't agreed to a change. */
export class NoConsent extends Error {}

function removals({ resolved, targets, wanted, edits }: Drafting): Candidate[] {
  const { invocation } = resolved.compose;
  const tracked = targets.find(({ path, needsConsent }) => needsConsent && !edits.some((one) => isSamePath(one.path, path)));
  const removal = { invocation, config: resolved.config, wanted, edits };
  const left = edits.map((one) => ({ ...one, hash: "", splices: [] }));
  return (tracked === undefined ? [undefined] : [undefined, tracked]).flatMap((asked) => {
    const paths = invocation.files.filter((path) => asked !== undefined || path !== tracked?.path);
    return [0, 2].map((keptDepth) => ({
      tracked: asked,
      draft: async () => ({ ...withoutDrivers(removal, paths, keptDepth), amendment: null, edits: left }),
    }));
  });
}

/** Returns the texts of the files that lose settings which converting has added earlier. */
function withoutRetracted({ edits, unmasqueraded }: Drafting): Record<string, string> {
  const isRetracted = (path: readonly string[]): boolean => path.at(-1) === MASQUERADE && unmasqueraded.includes(path[1]!);
  const texts = edits.flatMap(({ path, written }) => {
    const leaving = written.filter((one) => isRetracted(one.path));
    return leaving.length === 0 ? [] : [[path, withoutSettings(basename(path), readText(path)!, leaving as Written[])]];
  });
  return Object.fromEntries(texts);
}

/** What the target lacks, for a start that reads no later file. */
async function lackingIn(target: Target, drafting: Drafting): Promise<Setting[]> {
  const { compose, config, services } = drafting.resolved;
  const { files } = compose.invocation;
  const read = files.slice(0, files.indexOf(target.path) + 1);
  const base = read.length === 0 || read.length === files.length ? config : (await compose.config(read, services)).config;
  const lacking = (settings: readonly Setting[]): Setting[] => settings.filter((one) => !hasSetting(base, one));
  const drivers = driverSettings(base, drafting.wanted);
  const needed = [...drivers, ...lacking(drafting.settings)];
  const isWorthIt = needed.length > 0 || (!target.needsConsent && (!target.mayBeIgnored || files.includes(target.path)));
  const all = [...needed, ...(isWorthIt ? lacking(drafting.optional) : [])];
  // Compose 1 replaces a network's definition instead of merging it, so an internal network would open.
  const keys =
    compose.isFirst && target.path !== files[0] ? new Set(all.flatMap(([path]) => (path[0] === "networks" ? path[1]! : []))) : [];
  const isDefined = (key: string): boolean => ownValue(target.path, readText(target.path) ?? "", ["networks", key]) !== undefined;
  const whole = [...keys].filter((key) => !isDefined(key)).map((key): Setting => [["networks", key], networksIn(config).get(key)]);
  return [...whole, ...all];
}

function addition(target: Target, drafting: Drafting): Candidate {
  const { folder } = drafting.resolved.compose.invocation;
  return {
    tracked: target.needsConsent ? target : undefined,
    async draft() {
      const settings = await lackingIn(target, drafting);
      if (settings.length === 0) return null;
      const earlier = withoutRetracted(drafting);
      const amended = amendment(folder, target, settings, earlier[target.path]);
      const edits = withAmendment(drafting.edits, amended, earlier[target.path]);
      return { files: amended.files, texts: { ...earlier, ...amended.texts }, amendment: amended, edits };
    },
  };
}

/** The change if no file needs new settings. */
function withoutAdditions({ resolved: { compose, config }, edits }: Drafting): Change {
  return { files: compose.invocation.files, texts: {}, config, amendment: null, edits };
}

/** Throws NoConsent, or an error that says what Compose has objected to. */
export async function draftChange(drafting: Drafting): Promise<Change> {
  const { resolved, targets, wanted } = drafting;
  const { compose, config } = resolved;
  const drivers = driverSettings(config, wanted);
  const goesBack = [...wanted.values()].some(({ driver }) => driver !== "weft");
  if (wanted.size === 0 || (goesBack && drivers.length === 0)) return withoutAdditions(drafting);
  const declined = new Set<Target>();
  const objections: string[] = [];
  for (const { tracked, draft } of [...(goesBack ? removals(drafting) : []), ...targets.map((one) => addition(one, drafting))]) {
    try {
      const change = tracked !== undefined && declined.has(tracked) ? null : await draft();
      if (change === null || Object.keys(change.texts).length === 0) continue;
      const next = await judged(resolved, change);
      if (!hasDrivers(next, config, wanted)) throw forbidden("another file sets the driver");
      if (tracked === undefined || (await drafting.mayEdit(tracked))) return { ...change, config: next };
      declined.add(tracked);
    } catch (error) {
      if (!(error instanceof WeftError || error instanceof UsageError)) throw error;
      objections.push(error.message);
    }
  }
  if (declined.size > 0 && targets.every(({ needsConsent }) => needsConsent)) throw new NoConsent();
  if (drivers.length === 0 && drafting.settings.every((one) => hasSetting(config, one))) return withoutAdditions(drafting);
  const name = basename(targets.at(-1)?.path ?? compose.invocation.files[0]!);
  throw forbidden(`Weft can't amend ${name}: ${objections.at(-1) ?? "it is read-only"}`);
}
