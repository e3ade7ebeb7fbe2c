// Converts many Compose files, and real applications, with the Docker and Compose of Debian 13.
import { convertingFiles } from "../support/converting/stock-corpus.ts";

convertingFiles("trixie", 26);
