// `weft project apply` with Docker 29 and Compose 5.
// @needs stock:current
import { applyingStories } from "../support/converting/applying.ts";

applyingStories("current");
