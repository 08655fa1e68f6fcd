# service.sh PACKAGE FOLDER: systemd runs the service of a Debian package, as the first process of namespaces
# of its own, in a copy of this machine's files. Exits as check does, which it has run.
set -eu
. ./copy.sh
copy "$1" "$2"
root=$2/root
SYSTEMD_OFFLINE=1 chroot "$root" sh -eux <<'END'
mkdir -p /run/systemd/system
dpkg -i /warren-test/warren.deb
find /lib/systemd/system /etc/systemd/system -path '*.wants/*' ! -name 'systemd-journald*' ! -name warren.service -delete # nothing else is started
END
cat >"$root/lib/systemd/system/check.service" <<'END'
[Unit]
Wants=multi-user.target
After=multi-user.target
[Service]
Type=oneshot
ExecStart=/bin/sh -eux /warren-test/check
StandardOutput=file:/warren-test/said
StandardError=inherit
END
cat >"$root/warren-test/check" <<'END'
trap 'systemctl --no-block exit $?' EXIT
kept() { warrenctl await_startup && warrenctl -s list_messages kept payload | grep -x 'a message'; }
warrenctl await_startup
version=$(warren version)
test "${version%+*}" = "$(dpkg-query --show --showformat '${Version}' warren)"
warrenctl status | grep -Fx "Product version: $version"
warrenctl declare_queue kept
warrenctl publish kept 'a message'
systemctl restart warren
kept
systemctl reload warren
killed=$(systemctl show --property MainPID warren)
systemctl kill --signal KILL warren # and it is started again
while [ "$(systemctl show --property MainPID warren)" = "$killed" ]; do sleep 0.1; done
kept
systemctl is-active warren
END

# A control group of its own, below which systemd makes those of its services.
groups=$2/groups
mkdir "$groups"
mount -t cgroup2 cgroup2 "$groups"
group=$groups/warren-test-$$
mkdir "$group"
code=0
sh -c 'echo $$ >"$1/cgroup.procs" && exec timeout --signal KILL 120 unshare --cgroup --mount --pid --fork --kill-child --uts --ipc --net sh -eu boot.sh "$2"' - "$group" "$root" || code=$?
cat "$2/upper/warren-test/said" || :
find "$group" -depth -type d -exec rmdir {} +
exit $code
