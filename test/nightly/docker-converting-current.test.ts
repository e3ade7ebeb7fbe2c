// `weft project convert` with Docker 29 and Compose 5.
// @needs stock:current
import { convertingStories } from "../support/converting/stories.ts";

convertingStories("current");
