// Questions about the network stack of a sandbox.
import type { Id, Stack } from "./records.ts";

/** The id of the sandbox whose stack is shared. Null: the stack belongs to no other sandbox. */
export const sharedWith = (stack: Stack): Id | null => (stack.kind === "shared" ? stack.with : null);

/** Reports whether only this sandbox uses the stack, so it can have its own resolver and settings. */
export const isSeparate = ({ kind }: Stack): boolean => kind === "own" || kind === "given";
