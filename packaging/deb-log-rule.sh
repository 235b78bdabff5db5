# Runs after the installation of Ashlar or of glusterfs-common: logrotate rejects two rules for one log.
if [ -f /etc/logrotate.d/glusterfs-common ]; then
  mv /etc/logrotate.d/glusterfs-common /etc/logrotate.d/glusterfs-common.ashlar.disabled
  echo 'Do not purge glusterfs-common: that deletes /var/lib/glusterd, which Ashlar uses.' >&2
fi
