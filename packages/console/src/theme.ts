/** Mantine's theme. Every text colour has a contrast of at least 4.5:1 in both colour schemes. */

import { createTheme, type CSSVariablesResolver } from '@mantine/core'

const FONT = "'Inter Variable', system-ui, sans-serif"

export const theme = createTheme({
  primaryColor: 'indigo',
  primaryShade: 8,
  defaultRadius: 'md',
  cursorType: 'pointer',
  respectReducedMotion: true,
  fontFamily: FONT,
  fontSizes: { md: '0.875rem', sm: '0.875rem', xs: '0.78rem' },
  headings: {
    fontFamily: FONT,
    fontWeight: '620',
    sizes: { h1: { fontSize: '1.5rem' }, h2: { fontSize: '1rem' }, h3: { fontSize: '0.875rem' } },
  },
  colors: {
    dark: [
      '#dfe3ec',
      '#bcc3d1',
      '#9aa3b5',
      '#6b7489',
      '#2e3545',
      '#252b39',
      '#1e2330',
      '#171b26',
      '#10131b',
      '#0b0d13',
    ],
  },
  components: {
    Modal: {
      defaultProps: { centered: true, padding: 'lg', closeButtonProps: { 'aria-label': 'Close' } },
      styles: { title: { fontSize: '1.05rem', fontWeight: 620, overflowWrap: 'anywhere' } },
    },
    Notification: {
      defaultProps: { closeButtonProps: { 'aria-label': 'Dismiss' } },
      // Below a title, the default grey has too little contrast.
      styles: { description: { color: 'var(--mantine-color-text)' } },
    },
    Table: { defaultProps: { verticalSpacing: 'sm', horizontalSpacing: 'lg' } },
  },
})

export const cssVariables: CSSVariablesResolver = () => ({
  variables: {},
  light: {
    '--mantine-color-text': '#1a2030',
    '--mantine-color-dimmed': '#5a6478',
    '--mantine-color-placeholder': '#6b7489',
    '--mantine-color-error': '#b42318',
  },
  dark: {
    '--mantine-color-anchor': '#91a7ff',
    '--mantine-color-placeholder': '#8a93a6',
    '--mantine-color-error': '#ff8f87',
  },
})
