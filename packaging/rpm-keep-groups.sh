# rpm erases GlusterFS's package after this script, and with it the option groups that it owns, edited or not.
mkdir -p /var/lib/glusterd/groups.kept
cp -a /var/lib/glusterd/groups/. /var/lib/glusterd/groups.kept/
