/**
 * System calls that glibc 2.28 does not export, and that are therefore made by number
 * (asm/unistd.h). arm64, riscv64 and loong64 share the generic table.
 */

const X64 = process.arch === 'x64'

/** glibc has a wrapper from 2.30. */
export const SYS_GETDENTS64 = X64 ? 217 : 61
/** glibc exports the function from 2.33; before that it is an inline wrapper. */
export const SYS_MKNODAT = X64 ? 259 : 33
/** Asynchronous I/O, which only libaio wraps. */
export const SYS_IO_SETUP = X64 ? 206 : 0
export const SYS_IO_SUBMIT = X64 ? 209 : 2
export const SYS_IO_GETEVENTS = X64 ? 208 : 4
/** glibc has no wrapper. */
export const SYS_OPENAT2 = 437
