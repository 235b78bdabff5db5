// Turns the staged tree into a .deb or an .rpm. Each function returns the path of its package.
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { machine } from 'node:os'
import { join, relative } from 'node:path'
import { ownLibraries } from './node.mjs'
import { LOGROTATE_RULE, MANIFEST, PREFIX, packagingFile } from './stage.mjs'

const SUMMARY = 'Scale-out network file system, compatible with GlusterFS'
const DESCRIPTION = [
  'Ashlar has the volumes, commands, protocol and brick format of GlusterFS 10.',
  'This package contains the server, the FUSE client and their own Node.js.',
]
/** The GlusterFS release that the packages stand in for. */
const PROVIDED_VERSION = '10.3'
/** Programs that a release of Debian's glusterfs-common has too. libgfapi needs that package's translators. */
const DIVERTED = ['glusterfsd', 'gf_attach', 'glfsheal'].map(name => `/usr/sbin/${name}`)

const run = (program, args) => execFileSync(program, args, { encoding: 'utf8', stdio: 'pipe' })

/** What the bundled Node needs of the system: its newest glibc symbol version, and libatomic. */
function nodeRequirements(root) {
  const node = join(root, PREFIX, 'node')
  const binary = [node, ...ownLibraries(node)].map(file => fs.readFileSync(file, 'latin1')).join('')
  const minors = [...binary.matchAll(/\0GLIBC_2\.(\d+)/g)].map(match => Number(match[1]))
  return {
    glibc: `2.${Math.max(28, ...minors)}`,
    atomic: run('ldd', [node]).includes('libatomic.'),
  }
}

function debScripts() {
  const on = (actions, body) => `case "$1" in ${actions})\n${body};;\nesac\n`
  const divert = action =>
    DIVERTED.map(
      path =>
        `dpkg-divert --quiet --package ashlar --rename --divert ${path}.glusterfs --${action} ${path}\n`,
    ).join('')
  return {
    preinst: on('install|upgrade', divert('add')),
    postinst:
      on('configure|triggered', packagingFile('deb-log-rule.sh')) +
      on('configure', `upgrade=$2\n${packagingFile('after-install.sh')}`),
    prerm: on('remove', packagingFile('before-remove.sh')),
    postrm: on('remove|abort-install|disappear', divert('remove')),
  }
}

export function buildDeb({ root, output, release }) {
  const architecture = process.arch === 'x64' ? 'amd64' : process.arch
  const { glibc, atomic } = nodeRequirements(root)
  // etcd is not a dependency, because clients and single servers do without it.
  // The suggestion of glusterfs-common keeps `apt autoremove` from taking libgfapi's translators.
  const control = `Package: ashlar
Version: ${MANIFEST.version}-${release}
Architecture: ${architecture}
Maintainer: Ashlar <root@localhost>
Section: admin
Priority: optional
Installed-Size: ${Number.parseInt(run('du', ['-sk', root]), 10)}
Depends: libc6 (>= ${glibc}), libstdc++6, libgcc-s1 | libgcc1, procps${atomic ? ', libatomic1' : ''}
Recommends: etcd-server, fuse3, logrotate
Suggests: bash-completion, samba, nfs-ganesha-vfs, glusterfs-common
Provides: ${['server', 'client', 'cli'].map(name => `glusterfs-${name} (= ${PROVIDED_VERSION})`).join(', ')}
Conflicts: glusterfs-server, glusterfs-client, glusterfs-cli
Description: ${SUMMARY}
${DESCRIPTION.map(line => ` ${line}\n`).join('')}`

  const metadata = join(root, 'DEBIAN')
  fs.mkdirSync(metadata)
  fs.writeFileSync(join(metadata, 'control'), control)
  fs.writeFileSync(join(metadata, 'conffiles'), `${LOGROTATE_RULE}\n`)
  fs.writeFileSync(
    join(metadata, 'triggers'),
    'interest-noawait /etc/logrotate.d/glusterfs-common\n',
  )
  for (const [name, body] of Object.entries(debScripts()))
    fs.writeFileSync(join(metadata, name), `#!/bin/sh\nset -e\n${body}`, { mode: 0o755 })
  const file = join(output, `ashlar_${MANIFEST.version}-${release}_${architecture}.deb`)
  run('dpkg-deb', ['--root-owner-group', '-Zgzip', '-z6', '--build', root, file])
  fs.rmSync(metadata, { recursive: true })
  return file
}

export function buildRpm({ root, scratch, output, release }) {
  const { glibc, atomic } = nodeRequirements(root)
  const scriptlet = name => packagingFile(name).replaceAll('%', '%%')
  const ownDirectories = [PREFIX, '/usr/share/doc/ashlar']
  const otherFiles = fs
    .readdirSync(root, { recursive: true, withFileTypes: true })
    .filter(entry => !entry.isDirectory())
    .map(entry => `/${relative(root, join(entry.parentPath, entry.name))}`)
    .filter(path => !ownDirectories.some(directory => path.startsWith(`${directory}/`)))
    .map(path => (path === LOGROTATE_RULE ? `%config(noreplace) ${path}` : path))
  // Packages that need GlusterFS usually require its names with the architecture.
  const provided = ['server', 'client', 'fuse', 'cli'].flatMap(name => [
    `glusterfs-${name}`,
    `glusterfs-${name}%{?_isa}`,
  ])
  const spec = `# The files are packaged as staged: no stripping, no debug package, no changed shebangs.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio
Name: ashlar
Version: ${MANIFEST.version}
Release: ${release}
Summary: ${SUMMARY}
License: ${MANIFEST.license}
AutoReqProv: no
Requires: glibc >= ${glibc}, libstdc++, libgcc, coreutils >= 8.30, procps-ng${atomic ? ', libatomic' : ''}
Recommends: etcd, fuse3, logrotate
Provides: ${provided.map(name => `${name} = ${PROVIDED_VERSION}`).join(', ')}
Conflicts: glusterfs-server, glusterfs-fuse, glusterfs-cli

%description
${DESCRIPTION.join('\n')}

%install
mkdir -p '%{buildroot}'
cp -a '${root}/.' '%{buildroot}/'

%post
upgrade=
[ "$1" = 1 ] || upgrade=yes
${scriptlet('after-install.sh')}
[ -z "$upgrade" ] || exit 0
${scriptlet('rpm-keep-groups.sh')}
%posttrans
${scriptlet('rpm-restore-settings.sh')}
%preun
[ "$1" = 0 ] || exit 0
${scriptlet('before-remove.sh')}
%files
%defattr(-,root,root,-)
${[...ownDirectories, ...otherFiles].join('\n')}
`
  const specFile = join(scratch, 'ashlar.spec')
  fs.writeFileSync(specFile, spec)
  const name = `ashlar-${MANIFEST.version}-${release}.${machine()}.rpm`
  const macros = {
    _topdir: join(scratch, 'rpm'),
    _dbpath: join(scratch, 'rpmdb'),
    _rpmdir: output,
    _build_name_fmt: name,
  }
  const defines = Object.entries(macros).flatMap(pair => ['--define', pair.join(' ')])
  run('rpmbuild', ['-bb', '--quiet', ...defines, specFile])
  return join(output, name)
}
