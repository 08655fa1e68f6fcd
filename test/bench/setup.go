//go:build linux

package bench

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/warrenmq/warren/test/bench/cloud"
)

// Setup is the size and the latency profile of a cluster.
type Setup string

const (
	Local  Setup = ""       // three nodes with the machine's own latencies
	Single Setup = "single" // one node
	Cloud  Setup = "cloud"  // three nodes with the delays of package cloud

	sevenNodes Setup = "seven" // the cluster of IDSevenNodes; its samples have the setup of the samples that they are compared with
)

// Setups returns the setups of all workloads, in the order in which they run.
func Setups() []Setup { return []Setup{Local, Cloud, Single} }

// Nodes returns the size of the cluster.
func (s Setup) Nodes() int {
	switch s {
	case Single:
		return 1
	case sevenNodes:
		return 7
	}
	return Nodes
}

// Profile returns the name of the latency profile, as used in flags.
func (s Setup) Profile() string {
	if s == Cloud {
		return "cloud"
	}
	return "local"
}

func (s Setup) String() string {
	return map[Setup]string{Local: "3 nodes", Single: "1 node", Cloud: "3 nodes, cloud profile", sevenNodes: "7 nodes"}[s]
}

// Delays are the median latencies in the cloud profile. They are measured without a broker.
type Delays struct {
	Sync      time.Duration `json:"sync_ns"`
	RoundTrip time.Duration `json:"round_trip_ns"`
}

const delaySamples = 200

// MeasureDelays measures the network and the disk that holds dir in the cloud profile.
func MeasureDelays(dir string) (d Delays, err error) {
	profile, err := cloud.Open()
	if err != nil {
		return d, err
	}
	defer func() { err = errors.Join(err, profile.Close()) }()
	f, err := os.CreateTemp(dir, "warren-bench-")
	if err != nil {
		return d, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	_, err = f.Write(make([]byte, delaySamples*syncBlock))
	if err := errors.Join(err, f.Sync()); err != nil {
		return d, err
	}
	if d.RoundTrip, err = measureRoundTrip(delaySamples); err != nil {
		return d, err
	}
	err = profile.WithSlowSyncs(func() (err error) { d.Sync, err = measureSync(f, delaySamples); return err })
	if packets, syncs := profile.Take(); err == nil && (packets.Count < 2*delaySamples || syncs.Count < delaySamples) {
		err = fmt.Errorf("only %d of %d packets and %d of %d syncs were delayed", packets.Count, 2*delaySamples, syncs.Count, delaySamples)
	}
	return d, err
}

func (d Delays) String() string {
	return fmt.Sprintf("a round trip between nodes takes %s ms, and a 4 KiB write with fdatasync takes %s ms", number(millis(d.RoundTrip)), number(millis(d.Sync)))
}
