// Begins the stories of a project with an id (../sim/data-stories.ts), and reads what `weft project ls` says about it.
import { DataStory, type Version } from "../sim/data-stories.ts";

export interface Cast {
  /** The hosts that are in the cluster from the start. */
  readonly joined?: string;
  /** The hosts whose files have the id "one" from the start. By default, all have. */
  readonly withId?: string;
  /** The hosts that begin with `version`, which `downgrade` installs too. */
  readonly older?: string;
  readonly version?: Version;
}

const namesIn = (hosts: string): string[] => hosts.split(" ").filter((name) => name !== "");

export async function told(steps: string, { joined = "a b c", withId = "a b c l" }: Cast = {}): Promise<DataStory> {
  const story = await DataStory.begin(joined);
  const ids = namesIn(withId).map((name) => `${name} id one`);
  if (ids.length > 0) await story.tell(ids.join(" & "));
  await story.tell(steps);
  return story;
}

const projectOn = (story: DataStory, host: string) =>
  story
    .at(host)
    .on.controller.projects.list()
    .find(({ name }) => name === "shop");

/** The owner of `db`. Empty: it has left the cluster. Undefined: there is none. */
export const ownerOf = (story: DataStory, host = "a"): string | undefined =>
  projectOn(story, host)?.owners.find(({ service }) => service === "db")?.host;

/** The id of the cluster's project. Undefined: it has none. */
export const idOf = (story: DataStory, host = "a"): string | undefined => projectOn(story, host)?.id || undefined;

/** "b project-other", for the notes of all hosts. */
export const notesOf = (story: DataStory): string[] =>
  story.alive.flatMap((name) =>
    story
      .at(name)
      .on.controller.notes()
      .map(({ code }) => `${name} ${code}`),
  );
