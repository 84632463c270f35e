// Finds out whether this machine can inject a kind of fault, by trying it.

/** Returns the message of the error that the trial throws, or null if it works. */
export function whyFails(trial: () => void): string | null {
  try {
    trial()
    return null
  } catch (error) {
    return error instanceof Error ? error.message : String(error)
  }
}
