#!/usr/bin/env node
// The entry point of the command line. It checks the Node version before it loads anything else,
// so it must have no static import and no syntax that an older Node cannot parse.

const MAJOR_MIN = 26

// Without a listener, Node opens its debugger on SIGUSR1, which log rotation sends. That port asks for no token.
process.on('SIGUSR1', () => {})

const major = Number.parseInt(process.versions.node, 10)
if (major < MAJOR_MIN) {
  process.stderr.write(
    `quorate needs Node ${MAJOR_MIN} or newer; this is Node ${process.versions.node} (${process.execPath}).\n` +
      `Install Node ${MAJOR_MIN} (https://nodejs.org) and try again.\n`,
  )
  process.exitCode = 1
} else {
  const args = process.argv.slice(2)
  const { closeUnrequestedDebugger, reexecAsServer, useCompileCache } = await import('./tools/cli/startup/runtime.ts')
  closeUnrequestedDebugger()
  const { commandOf } = await import('./tools/cli/catalogue.ts')
  const command = commandOf(args) ?? ''
  // The cache costs a node 6 MiB for as long as it runs, and shortens its start only if it has types to strip.
  if (command !== 'start' || import.meta.url.endsWith('.ts')) useCompileCache()
  if (process.platform === 'win32' && (command === 'start' || command === 'dev'))
    process.stderr.write("Quorate's server does not support Windows; run it in WSL or in Docker.\n")
  const signals = await import('./tools/cli/processes/signals.ts')
  // `dev` stops its cluster on SIGHUP, and `lock` passes the signal to its command.
  if (command !== 'dev' && command !== 'lock') signals.ignoreHangUpUnlessOnTerminal()
  if (command === 'start') {
    // The exec would discard a SIGTERM or SIGINT that waits for its listener, so those listeners come after it.
    signals.exitIfStopWasMissed()
    reexecAsServer(process.argv[1] ?? '', args)
  }
  signals.exitOnUnhandledStop()
  if (['import', 'export', 'backup', 'restore'].includes(command)) {
    const { tuneForTransfer } = await import('./tools/cli/startup/transfer-heap.ts')
    tuneForTransfer()
  }
  const { run } = await import('./tools/cli/program.ts')
  const { finishProcess } = await import('./tools/cli/processes/forced-exit.ts')
  finishProcess(await run(args))
}

export {}
