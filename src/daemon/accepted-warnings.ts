// Keeps the accepted warnings in this host's store.
import { z } from "zod";
import { AcceptedWarnings } from "../diagnostics/accepted.ts";
import type { Store } from "../store/store.ts";

const PREFIX = "warnings/accepted/";

const stored = z.object({ code: z.string(), object: z.string(), acceptedAt: z.string(), text: z.string() });

/** A record that can't be read hides nothing: its warning appears again. */
export async function openAcceptedWarnings(store: Pick<Store, "survey" | "commit">): Promise<AcceptedWarnings> {
  const { entries } = await store.survey(PREFIX);
  return new AcceptedWarnings(
    {
      put: async (key, acceptance) => void (await store.commit({ puts: [{ key: PREFIX + key, value: { ...acceptance } }] })),
      delete: async (key) => void (await store.commit({ deletes: [PREFIX + key] })),
    },
    entries.flatMap(({ value }) => stored.safeParse(value).data ?? []),
  );
}
