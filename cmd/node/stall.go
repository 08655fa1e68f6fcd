package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/cluster/log/snapshots"
	"github.com/warrenmq/warren/cluster/log/stall"
)

// These flags travel to the other nodes together with the resource alarms. Versions that do not
// know them ignore them.
const (
	flagDiskStalled    uint32 = 1 << 30
	flagDiskRecovering uint32 = 1 << 29
)

// snapshotStallThreshold is higher than the default because one fsync of a large snapshot can
// take seconds on a healthy disk, and no confirm waits for it.
const snapshotStallThreshold = 10 * time.Second

// stallCheck is how often a wait for Raft checks whether the disk has stalled.
const stallCheck = 200 * time.Millisecond

var errDiskStalled = errors.New("the node's disk is stalled")

// diskHealth is what a node knows about stalls of its own disk and of its peers' disks.
type diskHealth struct {
	stall.Monitor
	stable, snapshots stall.Tracker

	announcing sync.Mutex // keeps announcements to the peers in order
	alarms     uint32     // of the latest announcement, without the flags above

	peers sync.Map // ServerID to the uint32 that the peer announced last
}

func (d *diskHealth) stalled() bool { return d.State() == stall.Stalled }

// peerHas reports whether a peer has announced one of the flags.
func (d *diskHealth) peerHas(serverID string, flags uint32) bool {
	announced, ok := d.peers.Load(serverID)
	return ok && announced.(uint32)&flags != 0
}

// watchDisk moves leadership off this node while its disk is stalled. It fails when a stall
// exceeds the timeout.
func (n *Node) watchDisk(ctx context.Context) error {
	var steppingDown sync.WaitGroup
	defer steppingDown.Wait()
	endStall := func() {}
	defer func() { endStall() }()
	return n.disk.Run(ctx, stall.Config{
		Sources: []stall.Source{
			{Name: "log write", Progress: n.log.WriteProgress},
			{Name: "log read", Progress: n.log.ReadProgress},
			{Name: "stable store write", Progress: n.disk.stable.Progress},
			{Name: "meta group write", Progress: n.meta.WriteProgress},
			{Name: "snapshot write", Progress: n.disk.snapshots.Progress, Threshold: snapshotStallThreshold},
		},
		Timeout: n.cfg.StallTimeout,
		Logger:  n.logger,
		Changed: func(s stall.State) {
			endStall()
			n.setIneligible(diskStalled, s == stall.Stalled)
			n.transports.Transport(metaGroup).Yield(s == stall.Stalled)
			n.announce(nil)
			if s == stall.Stalled {
				stalled, cancel := context.WithCancel(ctx)
				endStall = cancel
				steppingDown.Go(func() {
					n.transports.StepDown(stalled, func(id string) bool { return n.disk.peerHas(id, flagDiskStalled) })
				})
			}
		},
	})
}

// announce sends the alarms and the state of the disk and of the XMPP gateway to all peers. With nil, the alarms are unchanged.
func (n *Node) announce(alarms *uint32) {
	n.disk.announcing.Lock()
	defer n.disk.announcing.Unlock()
	if alarms != nil {
		n.disk.alarms = *alarms
	}
	flags := n.disk.alarms
	switch n.disk.State() {
	case stall.Stalled:
		flags |= flagDiskStalled
	case stall.Recovering:
		flags |= flagDiskRecovering
	}
	if n.xmppConnected.Load() {
		flags |= flagXMPPConnected
	}
	n.conns.TellAlarms(flags)
}

// openSnapshots opens the snapshots of a queue group.
func (n *Node) openSnapshots(group uint64) (raft.SnapshotStore, error) {
	n.disk.snapshots.Begin() // creates the directory and removes unfinished snapshots
	defer n.disk.snapshots.End()
	store, err := n.cfg.World.Snapshots(n.path("groups"), group)
	if err != nil {
		return nil, err
	}
	if files, ok := store.(*snapshots.Store); ok {
		files.EnableRepair(n.logger.With("group", group))
	}
	return n.disk.snapshots.Snapshots(store), nil
}

func (d *diskHealth) addMetrics(f *metrics.Families) {
	stalled := 0.0
	if d.stalled() {
		stalled = 1
	}
	f.Gauge("warren_disk_stalled", "1 while the node's disk does not respond.", stalled)
	f.Counter("warren_disk_stalls_total", "Number of times the node's disk did not respond for 1 second or longer.", d.Stalls())
}
