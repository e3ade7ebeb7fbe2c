// Network namespaces of a test, which the addon creates and removes. Their names show which run has left them behind.
// @needs root addon
import { randomBytes } from "node:crypto";
import { DEFAULT_SYSCTLS } from "../../scripts/default-sysctls.ts";
import { native } from "../../src/ports/native.ts";

export interface TestNamespaces {
  /** Creates a namespace and returns its path. */
  create(label: string): Promise<string>;
  /** Returns an unused path. `removeAll` removes whatever is created there. */
  path(label: string): string;
  /** Removes all namespaces, for afterEach or afterAll. */
  removeAll(): Promise<void>;
}

export function testNamespaces(): TestNamespaces {
  const prefix = `/run/netns/weft-t${process.pid}-${randomBytes(2).toString("hex")}`;
  const paths = new Set<string>();
  const path = (label: string): string => {
    const made = `${prefix}-${label}`;
    paths.add(made);
    return made;
  };
  return {
    path,
    async create(label) {
      const made = path(label);
      await native().createNamespace(made, DEFAULT_SYSCTLS);
      return made;
    },
    async removeAll() {
      await Promise.all([...paths].map((made) => native().deleteNamespace(made)));
      paths.clear();
    },
  };
}
