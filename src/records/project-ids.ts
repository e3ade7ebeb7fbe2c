// A project's id is a label of its networks. A copy with another id than the cluster's project is separate (src/projects/data).

export const ID_LABEL = "weft-project-id";

/** Follows "use". */
export const ID_RULE = "up to 64 letters, digits, dots, dashes and underscores, and start with a letter or digit";

export const isValidId = (text: string): boolean => /^[A-Za-z0-9][\w.-]{0,63}$/.test(text);

/** Reports whether the key is that label, in any spelling such as `weft.project-id`, `weft_project` or `weft.id`. */
export const isMeantAsId = (key: string): boolean => /^weft[._-]?(project[._-]?id|project|id)$/i.test(key);
