# Runs after installation and after an upgrade; `upgrade` is empty for the former.
mkdir -p /var/lib/glusterd/groups /var/log/glusterfs
# Operators edit these files, so the package does not own them.
for group in /usr/lib/ashlar/groups/*; do
  [ -e "/var/lib/glusterd/groups/${group##*/}" ] || cp "$group" /var/lib/glusterd/groups/
done
if [ -f /etc/logrotate.d/ashlar.disabled ]; then
  mv /etc/logrotate.d/ashlar.disabled /etc/logrotate.d/ashlar
fi
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
  # On a first installation the running service is GlusterFS's. The operator decides when to take over.
  [ -z "$upgrade" ] || systemctl try-restart glusterd.service || true
fi
