// The files outside volumes, with the Docker and Compose of Debian 13, and the classic image store.
import { layerStories } from "../support/converting/layer-stories.ts";

layerStories("trixie");
