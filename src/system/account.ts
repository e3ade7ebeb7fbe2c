// The account of this process. It may have none: `docker run --user 1234` and serverless platforms use ids that /etc/passwd lacks.
import { homedir, userInfo } from "node:os";
import { orNull } from "../base/errors.ts";

/** Null: the user has no account. */
export const accountName = (): string | null => orNull(() => userInfo().username);

/** Without an account and $HOME, it is the root folder, as in Docker. */
export const homeFolder = (): string => orNull(homedir) ?? "/";
