// Parses JSON so that it can be serialized again without changing the digits of any number.

const { rawJSON } = JSON as unknown as { rawJSON: (text: string) => object }

/** Numbers become objects that `JSON.stringify` writes with their original digits, which a double could round. */
export function parseKeepingDigits(text: string): unknown {
  return JSON.parse(text, (_name, item: unknown, context?: { source: string }) =>
    typeof item === 'number' && context ? rawJSON(context.source) : item,
  )
}
