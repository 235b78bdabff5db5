# Runs after installation and after an upgrade.
mkdir -p /var/lib/glusterd/groups /var/log/glusterfs
# Operators edit these files, so the package does not own them.
for group in /usr/lib/ashlar/groups/*; do
  [ -e "/var/lib/glusterd/groups/${group##*/}" ] || cp "$group" /var/lib/glusterd/groups/
done
# Debian leaves this rule behind when GlusterFS is removed, and logrotate rejects two rules for one log.
if [ -f /etc/logrotate.d/glusterfs-common ]; then
  mv /etc/logrotate.d/glusterfs-common /etc/logrotate.d/glusterfs-common.ashlar.disabled
  echo 'Do not purge glusterfs-common: that deletes /var/lib/glusterd, which Ashlar uses.' >&2
fi
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
  systemctl try-restart glusterd.service || true
fi
