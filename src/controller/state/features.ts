// State that only one feature needs, and that lasts as long as its controller. The feature defines it in its own file, so `Context` doesn't
// grow with each feature:
//
//   const attemptsOf = featureState(() => new Map<Id, number>());
//   attemptsOf(context).set(id, 1);
//
// Such state announces no changes, so the plan can't read it (plan-context.ts).

export interface HasFeatures {
  /** By the function that has created each. */
  readonly features: Map<unknown, unknown>;
}

/** Returns a function that returns the controller's instance of the state. The first call creates it. */
export function featureState<State, Needs = unknown>(create: (context: Needs) => State): (context: HasFeatures & Needs) => State {
  return (context) => {
    return context.features.getOrInsertComputed(create, () => create(context)) as State;
  };
}
