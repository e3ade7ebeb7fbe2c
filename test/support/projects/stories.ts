// Begins the stories of project `shop` (../sim/data-stories.ts), and reads what `weft project ls` says about it.
import type { ProjectView } from "../../../src/controller/types.ts";
import { DataStory } from "../sim/data-stories.ts";

/** `joined`: the hosts that are in the cluster from the start. */
export async function told(steps: string, joined = "a b"): Promise<DataStory> {
  const story = await DataStory.begin(joined);
  await story.tell(steps);
  return story;
}

/** Like `told`, after all these hosts have run `weft project share`. */
export function toldOfMembers(steps: string, joined = "a b"): Promise<DataStory> {
  const shares = joined.split(" ").map((name) => `${name} share`);
  return told(`${shares.join(" & ")}, ${steps}`, joined);
}

export const projectOn = (story: DataStory, host: string): ProjectView | undefined =>
  story
    .at(host)
    .on.controller.projects.list()
    .find(({ name }) => name === "shop");

/** The owner of `db`. Empty: it has left the cluster. Undefined: there is none. */
export const ownerOf = (story: DataStory, host = "a"): string | undefined =>
  projectOn(story, host)?.owners.find(({ service }) => service === "db")?.host;

/** The id of the cluster's project. Undefined: it has none. */
export const idOf = (story: DataStory, host = "a"): string | undefined => projectOn(story, host)?.id || undefined;
