// The license texts of the third-party packages in the bundles. Their licenses require them to be shipped.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** `inputs`: the bundled files, relative to `root`. */
export function licenseNotices(root, inputs) {
  const directories = new Set(
    inputs.flatMap(input => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(input)?.[0] ?? []),
  )
  return [...directories]
    .toSorted((a, b) => a.localeCompare(b))
    .map(directory => {
      const read = file => readFileSync(join(root, directory, file), 'utf8')
      const { name, version, license } = JSON.parse(read('package.json'))
      const texts = readdirSync(join(root, directory))
        .filter(file => /^(licen[cs]e|copying|notice)/i.test(file))
        .map(read)
      return [`==== ${name} ${version} (${license})`, ...texts, ''].join('\n\n')
    })
    .join('')
}
