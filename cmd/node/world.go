package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/snapshots"
	"github.com/warrenmq/warren/cluster/log/stable"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/datadir"
	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/hostaddr"
	"github.com/warrenmq/warren/internal/tcpsock"
	"github.com/warrenmq/warren/internal/xslices"
)

// withDefaults fills in the real implementations.
func (w World) withDefaults() World {
	defaults.Set(&w.Identity, func(dir, name string) (Identity, error) { return OpenDataDir(dir, name) })
	defaults.Set(&w.FS, log.OSFS())
	if w.Dial == nil {
		w.defaultDial = true
		dialer := hostaddr.Dialer{Control: tcpsock.Control}
		w.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", addr)
		}
	}
	defaults.Set(&w.MetaStores, meta.OpenStores)
	defaults.Set(&w.Stable, func(path string, stall time.Duration) (Stable, error) { return stable.Open(path, stall) })
	defaults.Set(&w.Snapshots, func(dir string, group uint64) (raft.SnapshotStore, error) {
		return snapshots.Open(snapshotsOf(dir, group))
	})
	defaults.Set(&w.DropSnapshots, func(dir string, group uint64) error { return os.RemoveAll(snapshotsOf(dir, group)) })
	defaults.Set(&w.Resources, func(folders ...string) alarm.Resources { return alarm.NewMachine(folders...) })
	defaults.Set(&w.WallClock, time.Now)
	defaults.Set(&w.Ready, func(*Node) {})
	return w
}

func snapshotsOf(dir string, group uint64) string {
	return filepath.Join(dir, strconv.FormatUint(group, 10))
}

// listenTCP is net.Listen with the address's own family, and with error messages for operators.
func (c *Config) listenTCP(addr string) (net.Listener, error) {
	ln, err := net.Listen(c.networkOf(addr), addr)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("address %s is in use by another process; stop that process or configure a different port", addr)
	case err != nil:
		return nil, fmt.Errorf("cannot listen on %s: %w", addr, err)
	}
	return ln, nil
}

// networkOf returns the network for net.Listen, in which "tcp" would give 0.0.0.0 both families. As in RabbitMQ on Linux, [::] has both,
// unless its listener also has an IPv4 address with that port.
func (c *Config) networkOf(addr string) string {
	host, port, _ := net.SplitHostPort(addr) // net.Listen reports an invalid address
	if net.ParseIP(host).To4() != nil {
		return "tcp4"
	}
	lists := xslices.Map(c.coreListeners(), func(l listenerSetting) string { return l.addresses })
	for _, list := range append(lists, xslices.Map(c.protocolPorts(), func(p protocolPort) string { return p.Addresses })...) {
		all := strings.Split(list, ",")
		takesIPv4 := func(a string) bool { return net.ParseIP(strings.TrimSuffix(a, ":"+port)).To4() != nil }
		if port != "0" && host == "::" && slices.Contains(all, addr) && slices.ContainsFunc(all, takesIPv4) {
			return "tcp6"
		}
	}
	return "tcp"
}

// DataDir is a data directory that this process has locked.
type DataDir struct{ *datadir.Dir }

// OpenDataDir opens a data directory with datadir.Open.
func OpenDataDir(path, name string) (*DataDir, error) {
	dir, err := datadir.Open(path, name)
	if err != nil {
		return nil, err
	}
	return &DataDir{dir}, nil
}
