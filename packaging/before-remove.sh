# Runs before removal, but not before an upgrade. Bricks, mounts, state and logs are left alone.
if [ -d /run/systemd/system ]; then
  systemctl disable --now glusterd.service || true
fi
if [ -f /etc/logrotate.d/glusterfs-common.ashlar.disabled ]; then
  mv /etc/logrotate.d/glusterfs-common.ashlar.disabled /etc/logrotate.d/glusterfs-common
  # Ashlar's rule is a conffile and stays until a purge. logrotate rejects two rules for one log.
  [ ! -f /etc/logrotate.d/ashlar ] || mv /etc/logrotate.d/ashlar /etc/logrotate.d/ashlar.disabled
fi
