# Runs at the end of the transaction, when GlusterFS's package has been erased.
[ -d /var/lib/glusterd/groups.kept ] || exit 0
mkdir -p /var/lib/glusterd/groups
cp -a /var/lib/glusterd/groups.kept/. /var/lib/glusterd/groups/
rm -r /var/lib/glusterd/groups.kept
# Erasing a package renames its edited settings.
for file in /etc/glusterfs/glusterd.vol /etc/sysconfig/glusterd; do
  if [ -f "$file.rpmsave" ] && [ ! -e "$file" ]; then mv "$file.rpmsave" "$file"; fi
done
