// `weft policy suggest --write`: amends the destination's file, and says how to apply it.
import { isDeepStrictEqual } from "node:util";
import { WeftError } from "../../base/errors.ts";
import { shellWord } from "../../base/shell-word.ts";
import { unescaped } from "../compose/config.ts";
import { type Amendment, amendment, judged, writeDraft } from "../compose/drafts.ts";
import type { Setting } from "../compose/editing/set.ts";
import { valueAt } from "../compose/editing/values.ts";
import { exists } from "../compose/files.ts";
import { documentsOf, lastValue } from "../compose/without-compose.ts";
import type { Environment } from "../docker-programs.ts";
import { UsageError } from "../errors.ts";
import { settingsFor } from "./amend.ts";
import { examineDeployment } from "./deployment.ts";
import type { Destination } from "./destination.ts";
import type { Suggestion } from "./override.ts";
import type { Project } from "./project.ts";
import { summary } from "./summary.ts";

/** Returns a setting that wouldn't take effect. Throws if Compose objects to the draft. */
async function idleSetting(
  { resolved, files, target }: Destination,
  draft: Amendment,
  settings: readonly Setting[],
): Promise<Setting | undefined> {
  if (resolved === null) {
    const at = files.findIndex(([name]) => name === target.path);
    if (at === -1 || at === files.length - 1) return undefined;
    const documents = documentsOf(files.with(at, [target.path, Buffer.from(draft.texts[target.path]!)]));
    return settings.find(([path, value]) => !isDeepStrictEqual(lastValue(documents, path), value));
  }
  const config = await judged(resolved, draft).catch((error) => {
    throw error instanceof WeftError ? new UsageError(`Weft can't amend ${target.path}: ${error.message}`) : error;
  });
  // A list with variables has another text once Compose has resolved it.
  const hasEffect = ([path, value]: Setting): boolean =>
    typeof value !== "string" ||
    [unescaped(value), value].includes(String(valueAt(config, path))) ||
    valueAt(config, path) !== valueAt(resolved.config, path);
  return settings.find((one) => !hasEffect(one));
}

/** Null: the files need no change. `override`: the suggestion as a file of its own. */
async function draftFor(to: Destination, suggestion: Suggestion, override: string): Promise<Amendment | null> {
  const { target, invocation } = to;
  const settings = settingsFor(to, suggestion, override);
  if (settings.length === 0) return null;
  const draft = amendment(invocation.folder, target, settings);
  const [idle] = (await idleSetting(to, draft, settings)) ?? [];
  if (idle === undefined) return draft;
  throw new UsageError(`a later file overrides ${idle.join(".")} in ${target.path}: use --write ${shellWord(invocation.files.at(-1)!)}`);
}

/** Returns what to print. */
export async function write(
  project: Project,
  to: Destination,
  suggestion: Suggestion,
  override: string,
  env: Environment,
): Promise<string> {
  const { fallback } = to;
  const draft = await draftFor(to, suggestion, override).catch((error) =>
    fallback === undefined || !(error instanceof UsageError)
      ? Promise.reject(error)
      : draftFor({ ...to, target: fallback }, suggestion, override),
  );
  if (draft !== null) writeDraft(draft);
  const destination = { ...to, target: draft?.target ?? to.target };
  const invocation = { ...to.invocation, files: destination.target.files.filter(exists) };
  const deployment = to.isKnown && to.resolved !== null ? await examineDeployment(invocation, env) : null;
  return summary({ project, destination, invocation, isChanged: draft !== null, suggestion, deployment, env });
}
