// Runs many calls concurrently, but not all at once: each call's timeout starts when it is made.

const GROUP_SIZE = 500

export async function inGroups<Input, Result>(
  inputs: readonly Input[],
  call: (input: Input) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = []
  for (let at = 0; at < inputs.length; at += GROUP_SIZE)
    results.push(...(await Promise.all(inputs.slice(at, at + GROUP_SIZE).map((input) => call(input)))))
  return results
}

/** Calls `call` for everything that a listing yields. */
export async function forEachListed<Input>(
  listing: AsyncIterable<Input>,
  call: (input: Input) => Promise<unknown>,
): Promise<void> {
  const group: Input[] = []
  for await (const input of listing) if (group.push(input) === GROUP_SIZE) await inGroups(group.splice(0), call)
  await inGroups(group, call)
}
