# Runs after installation and after an upgrade; `upgrade` is empty for the former.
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
if [ -f /etc/logrotate.d/ashlar.disabled ]; then
  mv /etc/logrotate.d/ashlar.disabled /etc/logrotate.d/ashlar
fi
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
  # On a first installation the running service is GlusterFS's. The operator decides when to take over.
  [ -z "$upgrade" ] || systemctl try-restart glusterd.service || true
fi
