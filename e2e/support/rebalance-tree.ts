/** A tree with every kind of file that rebalance must preserve, and a description of any tree. */

/** A shell script for an empty working directory. */
export const MAKE_TREE = `
mkdir -p a/deep/er b shared links
for d in . a a/deep/er; do for i in 1 2 3 4 5 6; do echo "$d $i" > $d/small$i; done; done
for i in 1 2 3 4 5 6; do
  head -c $((i * 400001)) /dev/urandom > b/large$i
  truncate -s 300M b/sparse$i; printf middle | dd of=b/sparse$i bs=1 seek=150000000 conv=notrunc status=none
  : > b/empty$i
  ln -s ../nowhere$i b/symlink$i; chown -h 7:8 b/symlink$i
  mkfifo -m 640 b/fifo$i
  echo owned > b/owned$i; chown 1000:100$i b/owned$i; chmod 6751 b/owned$i
  echo sticky > b/sticky$i; chmod 1000 b/sticky$i
  echo attrs > b/attrs$i; setfattr -n user.colour -v red$i b/attrs$i; setfacl -m u:12:rw b/attrs$i
  touch -d '2001-02-03 04:05:06.789' b/attrs$i
  echo plain > shared/plain$i
  echo linked$i > links/first$i; ln links/first$i links/second$i; ln links/first$i a/third$i
done
setfacl -d -m u:12:rwx shared
setfattr -n security.NTACL -v list a/deep
# One subvolume alone has the latest times of each of these.
for i in 1 2 3 4 5 6; do mkdir single$i; : > single$i/file; done`

/** Prints names, attributes, xattrs and checksums. Of a sparse file only the data is read. */
export const DESCRIBE_TREE = `
find . -mindepth 1 -type d -printf '%p %m %U:%G %T@\\n' -o ! -type d -printf '%p %y %m %U:%G %n %s %T@ %i %l\\n' | sort
find . -type f ! -name 'sparse*' -print0 | sort -z | xargs -0 md5sum
for f in $(find . -name 'sparse*' | sort); do
  echo $f $(( $(stat -c %b $f) < 8192 )) $(dd if=$f bs=1M skip=143 count=1 status=none | md5sum)
done
find . -mindepth 1 ! -type l -print0 | sort -z | xargs -0 getfattr -d -m '^(user|system|security)\\.' -e hex`
