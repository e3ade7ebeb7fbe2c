// Converts many Compose files, and real applications, with Docker 29 and Compose 5.
// @needs stock:current
import { convertingFiles } from "../support/converting/stock-corpus.ts";

convertingFiles("current", 29);
