/** The log file of a daemon or mount: private to its owner, and reopened on SIGHUP for logrotate. */

import { errnoFromName, errnoText, type Log, type LogOptions, openLog } from '@ashlar/core'
import { LogFile, logFiles } from '@ashlar/host'

/** The log cannot be opened. The message says how to choose another one. */
export class LogFileError extends Error {
  override name = 'LogFileError'
}

/** Opens the log and takes over SIGHUP for the life of the process. Throws LogFileError. */
export function openProgramLog(options: LogOptions): Log {
  const file = openLogFile(options.file)
  const log = openLog(file === undefined ? options : { ...options, sink: file })
  if (file !== undefined) logFiles.set(log, file)
  process.on('SIGHUP', () => {
    try {
      file?.reopen()
      log.info('received SIGHUP, the log is reopened')
    } catch (error) {
      log.error('the log cannot be reopened', { reason: (error as Error).message })
    }
  })
  return log
}

function openLogFile(path: string | undefined): LogFile | undefined {
  if (path === undefined || path === '-') return undefined
  try {
    return new LogFile(path)
  } catch (error) {
    const { code = '', message } = error as NodeJS.ErrnoException
    const errno = errnoFromName(code)
    throw new LogFileError(
      `the log ${path} cannot be written: ${errno === undefined ? message : errnoText(errno)}. ` +
        'Name another one with --log-file=FILE (mount -o log-file=FILE), or a folder with ASHLAR_LOGDIR',
      { cause: error },
    )
  }
}
