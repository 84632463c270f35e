// For the tests that search for a counterexample, or that report one in their own way.

import * as fc from 'fast-check'

/** Runs a property as `fc.assert` does, but returns a failure instead of throwing it. */
export async function runDetailsOf<Values>(
  property: fc.Property<Values>,
  parameters: fc.Parameters<Values> = {},
): Promise<fc.RunDetails<Values>> {
  const { promise, resolve } = Promise.withResolvers<fc.RunDetails<Values>>()
  await fc.assert(property, {
    ...parameters,
    noDefaultPlugins: true,
    plugins: [() => ({ onAllRunsComplete: resolve })],
  })
  return promise
}
