// Shrinks a failing input by removing ranges and then zeroing bytes, as long as it still fails in the same way (Zeller
// and Hildebrandt, "Simplifying and isolating failure-inducing input", 2002).

const TRIES_MAX = 3000
const MS_MAX = 15_000

export async function minimised(bytes: Buffer, fails: (bytes: Buffer) => Promise<boolean>): Promise<Buffer> {
  const until = performance.now() + MS_MAX
  let tries = 0
  // Building a candidate copies the input, so the loops must end too, and not only stop trying.
  const mayGoOn = (): boolean => tries < TRIES_MAX && performance.now() < until
  const holds = (candidate: Buffer): Promise<boolean> => {
    tries++
    return fails(candidate)
  }
  let smallest = bytes
  for (let step = Math.ceil(bytes.length / 2); step >= 1; step = step === 1 ? 0 : Math.ceil(step / 2)) {
    for (let at = 0; at < smallest.length && mayGoOn();) {
      const candidate = Buffer.concat([smallest.subarray(0, at), smallest.subarray(at + step)])
      if (await holds(candidate)) smallest = candidate
      else at += step
    }
  }
  for (let at = 0; at < Math.min(smallest.length, 400) && mayGoOn(); at++) {
    if (smallest[at] === 0) continue
    const candidate = Buffer.from(smallest)
    candidate[at] = 0
    if (await holds(candidate)) smallest = candidate
  }
  return smallest
}
