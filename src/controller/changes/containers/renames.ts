// Keeps the record of which services a project has had (src/projects/renames.ts), and tells sandboxes whose policies they inherit.
// Only projects with a policy for one of their services have such a record. Each host enforces policies for its own containers, so this
// needs no manager.
import { isDeepStrictEqual } from "node:util";
import { namesService } from "../../../policy/renamed.ts";
import { firstSeen, formerServices, type PresentService, seenNow } from "../../../projects/renames.ts";
import type { FormerService } from "../../../records/compose-outline.ts";
import { startOf } from "../../../records/compose-start.ts";
import { composeNamesOf, PROJECT_LABEL } from "../../../records/projects.ts";
import type { SandboxRecord } from "../../../records/records.ts";
import { sandboxKey } from "../../../store/keys.ts";
import { settleRest } from "../../apply/settle.ts";
import { commit, put } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { exclusive, sandboxLock } from "../../state/locks.ts";
import { allProjects, changeProject, projectsOf } from "../../state/projects.ts";

/** `starting`: a container whose record isn't stored yet. */
function presentServices(context: Context, project: string, starting: readonly SandboxRecord[]): PresentService[] {
  const { claims, listed } = projectsOf(context);
  const containers = listed?.filter((one) => one.project === project);
  const present = new Map<string, PresentService>();
  for (const name of containers?.map(({ composeName }) => composeName) ?? claims.get(project)?.names ?? []) present.set(name, { name });
  for (const sandbox of [...context.state.sandboxes.values(), ...starting]) {
    const names = composeNamesOf(sandbox);
    if (names?.project !== project) continue;
    const files = startOf(sandbox.labels).files.join();
    present.set(names.composeName, { name: names.composeName, files, siblings: sandbox.composeOutline?.services });
  }
  return Array.from(present.values(), (one) => ({
    ...one,
    sources: containers?.find(({ composeName, dataSources }) => composeName === one.name && dataSources !== undefined)?.dataSources,
  }));
}

/** Reports whether a network has or keeps a policy for one of these services. */
function hasPolicyFor(context: Context, project: string, services: readonly { readonly name: string }[]): boolean {
  const kept = allProjects(context).flatMap((one) => one.project?.networks ?? []);
  return [...context.state.networks.values(), ...kept]
    .flatMap(({ policies = [] }) => policies)
    .some(
      ({ subject }) => (subject.labels?.[PROJECT_LABEL] ?? project) === project && services.some(({ name }) => namesService(subject, name)),
    );
}

function remember(context: Context, project: string, starting: readonly SandboxRecord[] = []): Promise<void> {
  return changeProject(context, project, false, ({ seen, ...rest }) => {
    const present = presentServices(context, project, starting);
    if (!hasPolicyFor(context, project, [...present, ...(seen ?? [])])) return rest;
    return { ...rest, seen: seenNow(seen ?? firstSeen(present), present, Date.parse(context.clock.nowIso())) };
  });
}

function withFormer(context: Context, { formerServices: _, ...sandbox }: SandboxRecord): SandboxRecord {
  const names = composeNamesOf(sandbox);
  const seen = names === null ? undefined : projectsOf(context).projects.get(names.project)?.seen;
  const former: readonly FormerService[] = seen === undefined ? [] : formerServices(seen, names!.composeName);
  return former.length === 0 ? sandbox : { ...sandbox, formerServices: former };
}

/** Call this with the record of a container that gets its name, so that inherited policies judge its first packet. */
export async function withFormerServices(context: Context, sandbox: SandboxRecord): Promise<SandboxRecord> {
  const project = composeNamesOf(sandbox)?.project;
  if (project !== undefined && projectsOf(context).projects.get(project)?.seen !== undefined) await remember(context, project, [sandbox]);
  return withFormer(context, sandbox);
}

/** Call this when containers or policies may have changed. Docker tells a container's volumes later than its name. */
export async function followRenames(context: Context): Promise<void> {
  const { claims, projects } = projectsOf(context);
  for (const project of new Set([...claims.keys(), ...projects.keys()])) await remember(context, project);
  const outdated = [...context.state.sandboxes.values()].filter(
    (one) => !isDeepStrictEqual(one.formerServices, withFormer(context, one).formerServices),
  );
  for (const { id } of outdated) {
    await context.locks.run([exclusive(sandboxLock({ id }))], async () => {
      const sandbox = context.state.sandboxes.get(id);
      if (sandbox !== undefined) await commit(context, [put(sandboxKey(id), withFormer(context, sandbox))]);
    });
  }
  if (outdated.length > 0) await settleRest(context);
}
