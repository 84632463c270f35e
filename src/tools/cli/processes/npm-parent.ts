// Detects that the npm process that started this command has exited. npm runs scripts through a shell that does not
// forward signals, so the command would otherwise keep running after npm is stopped.

/** Only this project's own npm scripts are watched. Another project's script may leave a node running on purpose. */
const SCRIPTS = ['quorate', 'start']
const POLL_MS = 250

/** Calls `callback` once the parent process has exited. Returns a function that stops watching. */
export function onNpmGone(env: Readonly<Record<string, string | undefined>>, callback: () => void): () => void {
  if (!SCRIPTS.includes(env['npm_lifecycle_event'] ?? '')) return () => {}
  const parent = process.ppid
  const timer = setInterval(() => {
    if (process.ppid === parent) return
    clearInterval(timer)
    callback()
  }, POLL_MS)
  timer.unref()
  return () => clearInterval(timer)
}
