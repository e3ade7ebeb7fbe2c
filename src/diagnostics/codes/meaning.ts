/** An error makes `weft doctor` fail. A warning about one object may describe what its user wants, and a note usually does. */
export type Severity = "error" | "warning" | "note";

/** "host" is this host, and "node" any host of the cluster. Containers and virtual machines are sandboxes. */
export type SubjectKind = "host" | "node" | "network" | "sandbox" | "service" | "domain" | "project" | "job";

/** The description is for docs/diagnostics.md, which is generated from these tables. */
export type Meaning = readonly [severity: Severity, subject: SubjectKind, description: string];
