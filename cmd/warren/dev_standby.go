package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/datadir"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// The two clusters of `warren dev --standby`. East is the first primary.
	devEast, devWest = "east", "west"
	// devWestOffset is added to the ports of the west cluster.
	devWestOffset = 100
	// devLinkUser is the name and the password of the standby's user. Like guest, it is safe because the nodes listen on localhost.
	devLinkUser = "standby"
	// devPatience limits the wait for the first copy, and for a cluster to go down or come up.
	devPatience = 2 * time.Minute
	devPoll     = 100 * time.Millisecond
)

// runPair runs two clusters in d's data directory. At the first start, it makes one the standby of the other. Later, it leaves their roles
// as they are.
func (d *dev) runPair(ctx context.Context) error {
	if err := d.checkFlags(devMaxOffset - devWestOffset); err != nil {
		return err
	}
	lock, err := lockDataDir(d.data, d.address(devManagement))
	if err != nil {
		return err
	}
	defer lock.Close() // runs after the nodes have exited
	east, west := d.newSide(devEast, 0), d.newSide(devWest, devWestOffset)
	sides := []*dev{east, west}
	for _, side := range sides {
		defer side.stop()
		if err := side.setDown(false); err != nil {
			return err
		}
		if err := side.startAll(); err != nil {
			return err
		}
	}
	for _, side := range sides {
		if err := side.waitReady(ctx); err != nil || ctx.Err() != nil {
			return err
		}
	}
	err = pairOnce(ctx, east, west)
	if err == nil {
		err = printPair(ctx, sides)
	}
	if ctx.Err() != nil {
		return nil
	} else if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var running sync.WaitGroup
	errs := make([]error, len(sides))
	for i, side := range sides {
		running.Go(func() {
			defer cancel()
			errs[i] = side.follow(ctx)
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

func (d *dev) newSide(name string, offset int) *dev {
	return &dev{side: name, nodes: d.nodes, data: d.data, offset: d.offset + offset, out: d.out}
}

// firstNode returns the data directory of the cluster's first node that is still a member.
func (d *dev) firstNode() string {
	return d.procs[max(slices.IndexFunc(d.procs, func(n *devNode) bool { return !n.removed }), 0)].dir
}

func (d *dev) managementURLs() []string { return d.addresses("http://", devManagement) }

// pairOnce makes west the standby of east, and waits for the first copy. It does nothing if an earlier run has paired them.
func pairOnce(ctx context.Context, east, west *dev) error {
	paired := filepath.Join(east.data, "paired")
	if _, err := os.Stat(paired); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	fmt.Fprintf(east.out, "making %s the standby of %s\n", west.side, east.side)
	primary, follower := control.NewClient(east.firstNode()), control.NewClient(west.firstNode())
	err := keepTrying(ctx, func(ctx context.Context) error { // a new cluster needs a moment to reach its level
		user := map[string]any{"password": devLinkUser, "tags": []string{standby.Tag}}
		if _, err := primary.Put(ctx, control.Path("users", devLinkUser), user); err != nil {
			return err
		}
		request := standby.FollowRequest{URLs: east.managementURLs(), OwnURLs: west.managementURLs(), User: devLinkUser, Password: devLinkUser}
		return follower.Send(ctx, http.MethodPut, control.Path("standby"), request)
	})
	if err == nil {
		err = os.WriteFile(paired, nil, 0o640)
	}
	if err == nil {
		err = keepTrying(ctx, func(ctx context.Context) error {
			var s standby.Status
			if err := follower.Get(ctx, control.Path("standby"), &s); err != nil || s.State == standby.Following {
				return err
			}
			return fmt.Errorf("the standby is %s: %s", s.State, cmp.Or(s.LastError, "its first copy is incomplete"))
		})
	}
	if err != nil {
		return fmt.Errorf("cannot make %s the standby of %s: %w", west.side, east.side, err)
	}
	return nil
}

// keepTrying repeats try until it succeeds. After devPatience, it returns the last error.
func keepTrying(ctx context.Context, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, devPatience)
	defer cancel()
	for {
		if err := try(ctx); err == nil || !wait.Sleep(ctx, devPoll) {
			return err
		}
	}
}

// printPair prints the addresses and the role of each cluster.
func printPair(ctx context.Context, sides []*dev) error {
	out, data := sides[0].out, sides[0].data
	for _, side := range sides {
		var s standby.Status
		if err := control.NewClient(side.firstNode()).Get(ctx, control.Path("standby"), &s); err != nil {
			return err
		}
		fmt.Fprintf(out, "\nCluster %s has the role %s. To manage it: warrenctl --data %s standby_status\n", side.side, s.Role, side.firstNode())
		if err := side.table(ctx); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "\nTo kill one cluster:  warren dev --data %s --down %s\nTo start it again:    warren dev --data %[1]s --up %[2]s\n",
		data, devEast)
	_, err := fmt.Fprintln(out, devReadyLine)
	return err
}

// downFile exists while a cluster of a pair must stay down.
func (d *dev) downFile() string { return filepath.Join(d.data, d.side+".down") }

func (d *dev) isDown() bool {
	_, err := os.Stat(d.downFile())
	return d.side != "" && err == nil
}

func (d *dev) setDown(down bool) error {
	if down {
		return os.WriteFile(d.downFile(), nil, 0o640)
	}
	if err := os.Remove(d.downFile()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// stayDown kills the nodes, and waits until they may start again.
func (d *dev) stayDown(ctx context.Context) {
	for _, n := range d.procs {
		_ = n.cmd.Process.Kill() // fails only if the process has exited
	}
	fmt.Fprintf(d.out, "cluster %s is down\n", d.side)
	for d.isDown() && wait.Sleep(ctx, devPoll) {
	}
}

// switchSide asks the running `warren dev --standby` to kill or to start one cluster, and waits until that has happened.
func (d *dev) switchSide(ctx context.Context, name string, down bool) error {
	if name != devEast && name != devWest {
		return fmt.Errorf("there is no cluster %q; use %s or %s", name, devEast, devWest)
	}
	side := d.newSide(name, 0)
	running, err := datadir.InUse(d.data) // lockDataDir uses the same kind of lock as a node
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(d.data, name+"1")); err != nil || !running {
		return fmt.Errorf("warren dev --standby is not running in %s; start it, or name its directory with --data", d.data)
	}
	if err := side.setDown(down); err != nil {
		return err
	}
	return keepTrying(ctx, func(ctx context.Context) error {
		for i := 1; ; i++ {
			dir := filepath.Join(d.data, name+strconv.Itoa(i))
			if _, err := os.Stat(dir); err != nil {
				return nil
			}
			switch s, err := control.Get(ctx, dir); {
			case down && !errors.Is(err, control.ErrUnreachable):
				return fmt.Errorf("the node in %s is still running", dir)
			case !down && (err != nil || !s.Ready || !s.Led()):
				return fmt.Errorf("the node in %s is not ready; see %[1]s.log", dir)
			}
		}
	})
}
