// A row compares one of a service's settings with what `docker inspect` shows. Each follows Compose's pkg/compose/create.go, and Docker's
// merge with the image in daemon/commit.go.
import type { ServiceConfig } from "../../config.ts";
import type { Container, Image } from "../../docker.ts";
import { fieldsOf } from "../../without-compose.ts";

/** What `docker info` says that containers get without a setting. */
export interface DockerDefaults {
  readonly LoggingDriver?: string;
  readonly DefaultRuntime?: string;
}

export interface Subject {
  /** Without doubled dollar signs. */
  readonly service: ServiceConfig;
  readonly container: Container;
  readonly image: NonNullable<Image["Config"]>;
  readonly defaults: DockerDefaults;
}

/** Returns a setting in a form in which both sides can be compared. */
export type Row = (subject: Subject) => { readonly inFiles: unknown; readonly running: unknown };

/** By their keys in the files. */
export type Rows = readonly (readonly [key: string, row: Row])[];

export const listOf = (value: unknown): unknown[] => (value === undefined || value === null ? [] : [value].flat());
export const textsOf = (value: unknown): string[] => listOf(value).map(String);
export const setOf = (value: unknown): string[] => [...new Set(textsOf(value))].sort();
export const pairsOf = (value: unknown): string[] => setOf(Object.entries(fieldsOf(value)).map(([key, one]) => `${key}=${one}`));
export const numberOf = (value: unknown): number => Number(value ?? 0);
export const textOf = (value: unknown): string => String(value ?? "");
