import { OPERATIONS } from '@ashlar/contract'
import { defineConfig } from 'vite'

const routes = Object.entries(OPERATIONS).map(([id, { method, path }]) => [id, { method, path }])

export default defineConfig({
  // Relative URLs keep the console working behind a proxy that adds a path prefix.
  base: './',
  // Importing the operations would bundle their schemas, and zod.
  define: { OPERATION_ROUTES: JSON.stringify(Object.fromEntries(routes)) },
  // glusterd replaces it in each response.
  html: { cspNonce: 'CSP_NONCE' },
  build: {
    // The first releases with light-dark().
    target: ['chrome123', 'firefox120', 'safari17.5'],
    // The Content-Security-Policy admits no `data:` font.
    assetsInlineLimit: 0,
    chunkSizeWarningLimit: 1000,
    reportCompressedSize: false,
    license: { fileName: 'THIRD-PARTY-LICENSES.txt' },
    // The libraries' 'use client' directives mean nothing in a browser.
    rolldownOptions: {
      onwarn: (warning, warn) => warning.code === 'MODULE_LEVEL_DIRECTIVE' || warn(warning),
    },
  },
})
