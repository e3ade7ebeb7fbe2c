// `weft project apply` with the Docker and Compose of Debian 13.
import { applyingStories } from "../support/converting/applying.ts";

applyingStories("trixie");
