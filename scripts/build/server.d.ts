// The types of `server.js`, for the tests that import it.

export function bundleServer(
  folder: string,
  entry: string,
  locationOf: (source: string) => string,
  external?: string[],
  root?: string,
): Promise<string[]>
