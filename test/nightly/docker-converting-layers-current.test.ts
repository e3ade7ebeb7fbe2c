// The files outside volumes, with Docker 29, Compose 5 and containerd's image store.
// @needs stock:current
import { layerStories } from "../support/converting/layer-stories.ts";

layerStories("current");
