//go:build linux

// Package cloud gives a cluster on one machine the latencies of a cluster that spans availability zones and uses network volumes.
//
// Both delays work from outside on any program, and neither needs netem or the device mapper. A seccomp filter suspends each fsync and
// fdatasync call. Routing rules send loopback packets through a TUN device, which returns them late. Bandwidth and IOPS are not limited.
package cloud

import (
	"errors"
	"runtime"
	"time"
)

// The added delays. With the machine's own latencies, a round trip takes about 1 ms and a sync about 1.5 ms.
const (
	packetDelay = 470 * time.Microsecond
	syncDelay   = 1200 * time.Microsecond
)

// Profile applies both delays. Only one Profile may be open at a time.
type Profile struct {
	network *network
	disk    *disk
	procs   int // GOMAXPROCS before Open
}

// Open starts to delay all IPv4 loopback traffic. The process must have called Isolate.
func Open() (*Profile, error) {
	n, err := openNetwork()
	if err != nil {
		return nil, err
	}
	d, err := openDisk()
	if err != nil {
		return nil, errors.Join(err, n.close())
	}
	// Each delay line occupies one of the Go scheduler's processors.
	return &Profile{network: n, disk: d, procs: runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 2)}, nil
}

// WithSlowSyncs runs do() on a thread whose syncs are delayed. Processes that do() starts inherit the delay, but goroutines do not.
func (p *Profile) WithSlowSyncs(do func() error) error { return p.disk.run(do) }

// Exempt stops delaying the traffic to and from the given listen addresses.
func (p *Profile) Exempt(addrs ...string) error { return p.network.exempt(addrs) }

// Take returns the packets and syncs delayed since the previous call.
func (p *Profile) Take() (packets, syncs Tally) { return p.network.line.take(), p.disk.line.take() }

// Close removes the delays. Stop the processes started by WithSlowSyncs first, because their syncs fail afterward.
func (p *Profile) Close() error {
	defer runtime.GOMAXPROCS(p.procs)
	return errors.Join(p.disk.close(), p.network.close())
}
