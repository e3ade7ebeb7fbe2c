// `weft project convert` with the Docker and Compose of Debian 13.
import { convertingStories } from "../support/converting/stories.ts";

convertingStories("trixie");
