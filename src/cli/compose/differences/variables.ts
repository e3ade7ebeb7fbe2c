// Compares a container's variables with those that a new one would get. It never shows a value, which may be a password.
import { someOf } from "../../../base/text.ts";
import { type ServiceConfig, unescaped } from "../config.ts";
import type { Container, Image } from "../docker.ts";
import type { Finding } from "./finding.ts";

/** An entry without = unsets the image's variable. */
const variablesOf = (entries: readonly string[] | null | undefined): Map<string, string> =>
  new Map((entries ?? []).flatMap((one) => (one.includes("=") ? [one.split(/=(.*)/s, 2) as [string, string]] : [])));

export function variableFindings({ environment = {} }: ServiceConfig, container: Container, image: Image | null): Finding[] {
  const present = variablesOf(container.Config.Env);
  const inImage = variablesOf(image?.Config?.Env);
  const wanted = new Map(inImage);
  for (const [name, value] of Object.entries(environment)) {
    if (value !== null) wanted.set(name, unescaped(String(value)));
    // Versions of Compose differ in whether a variable without a value keeps the image's.
    else if (!present.has(name)) wanted.delete(name);
  }
  const differing = [...new Set([...wanted.keys(), ...present.keys()])].filter((name) => wanted.get(name) !== present.get(name)).sort();
  // A variable of the shell that started the project is empty in any other.
  const isLost = (name: string): boolean => present.has(name) && present.get(name) !== inImage.get(name) && !environment[name];
  const lost = differing.filter(isLost);
  const added = differing.filter((name) => !present.has(name));
  const changed = differing.filter((name) => present.has(name) && !isLost(name));
  const findings: Finding[] = [];
  if (lost.length > 0)
    findings.push({ kind: "loss", what: `it runs with a value of ${someOf(lost)}, but the files and your shell have none now` });
  if (changed.length > 0)
    findings.push({ kind: "settings", what: `it runs with another value of ${someOf(changed)} than the files and your shell have now` });
  if (added.length > 0)
    findings.push({ kind: "settings", what: `it runs without ${someOf(added)}, which the files and your shell set now` });
  return findings;
}
