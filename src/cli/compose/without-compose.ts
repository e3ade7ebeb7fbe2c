// Reads a project's files as they are written. Whatever needs their meaning asks Compose instead (compose.ts). This only stands in where
// there is none, as in Weft's container, or where it can't load the files, as with a lone override.
import { join } from "node:path";
import { parse } from "dotenv";
import { composeText } from "../../base/compose-text.ts";
import { callersVariables } from "../callers-files.ts";
import type { Environment } from "../docker-programs.ts";
import { documentsIn, withLineFeeds } from "../policy-files.ts";
import { isWeftKey } from "./config.ts";
import { valueAt } from "./editing/values.ts";
import { readBytes } from "./files.ts";
import { inForce } from "./tags.ts";

export type Fields = Readonly<Record<string, unknown>>;
export type Files = readonly (readonly [name: string, bytes: Uint8Array])[];

export interface ComposeDocument {
  readonly root: unknown;
  /** Names it for messages. */
  readonly where: string;
}

/** Compose has lists of names or of KEY=VALUE beside most maps. */
export function fieldsOf(value: unknown): Fields {
  if (!Array.isArray(value)) return typeof value === "object" && value !== null ? (value as Fields) : {};
  return Object.fromEntries(value.map((one) => /^([^=]*)(?:=(.*))?$/s.exec(String(one))!.slice(1)));
}

/** The value from the last document that has one. */
export const lastValue = (documents: readonly ComposeDocument[], path: readonly string[]): unknown =>
  documents.map(({ root }) => valueAt(root, path)).findLast((value) => value !== undefined);

/** Reads those among the files that exist. */
export const filesIn = (paths: readonly string[]): Files =>
  paths.flatMap((path) => {
    const bytes = readBytes(path);
    return bytes === null ? [] : [[path, bytes] as const];
  });

/** Returns the files' documents, without what `!reset` and `!override` have removed. */
export function documentsOf(files: Files): ComposeDocument[] {
  const all = files.flatMap(([name, bytes]) => documentsIn(name, withLineFeeds(composeText(bytes))));
  const documents = all.map(([, , document]) => document);
  return all.map(([value, where, document], at) => ({ root: inForce(value, document, documents.slice(at + 1)), where }));
}

/** Reports whether the files give their services nothing but Weft's labels and options. */
export function hasOnlyWeftSettings(files: Files): boolean {
  const areWefts = (fields: unknown): boolean => Object.keys(fieldsOf(fields)).every(isWeftKey);
  const isPlainEndpoint = (endpoint: unknown): boolean =>
    Object.entries(fieldsOf(endpoint)).every(([key, value]) => key === "driver_opts" && areWefts(value));
  return documentsOf(files).every(({ root }) => {
    const { include, services } = fieldsOf(root);
    return (
      include === undefined &&
      Object.values(fieldsOf(services)).every((service) => {
        const { labels, networks, ...others } = fieldsOf(service);
        return Object.keys(others).length === 0 && areWefts(labels) && Object.values(fieldsOf(networks)).every(isPlainEndpoint);
      })
    );
  });
}

/** The files from which Compose takes variables: those of --env-file, or else the folder's .env. */
export const variableFiles = (folder: string, envFiles: readonly string[]): readonly string[] =>
  envFiles.length > 0 ? envFiles : [join(folder, ".env")];

export const variablesInFile = (path: string): Environment => parse(composeText(readBytes(path) ?? Buffer.alloc(0)));

/** The shell's variables take precedence, and then those of later files. */
export const variablesIn = (paths: readonly string[], env: Environment): Environment =>
  Object.assign({}, ...paths.map(variablesInFile), callersVariables(env));

export const ASK_COMPOSE = "pass the output of `docker compose config` with -f -";
const VARIABLE = /\$(?:(\$)|([A-Za-z_]\w*)|\{([A-Za-z_]\w*)(?:(:?)([-+?])([^{}]*))?\}|\{)/g;

/** Replaces plain variables and defaults. It throws for all else, instead of guessing what Compose would do. */
export function withVariables(text: string, variables: () => Environment): string {
  return text.replace(VARIABLE, (_, dollar?: string, bare?: string, braced?: string, colon?: string, sign?: string, other = "") => {
    if (dollar !== undefined) return "$";
    const name = bare ?? braced;
    const value = variables()[name ?? ""];
    if (name === undefined || `${other}${value}`.includes("$")) throw new Error(`only Compose can resolve "${text}": ${ASK_COMPOSE}`);
    const isSet = colon ? Boolean(value) : value !== undefined;
    if (sign === "+") return isSet ? other : "";
    if (!isSet && sign !== "-") throw new Error(`the variable ${name} isn't set: set it, or ${ASK_COMPOSE}`);
    return isSet ? value! : other;
  });
}
