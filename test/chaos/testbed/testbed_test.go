//go:build system

package testbed

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const scratchVariable = "TESTBED_SCRATCH"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// isolated re-executes the calling test in new namespaces and calls the given function there.
func isolated(t *testing.T, test func(*Testbed), needs ...func() error) {
	if scratch := os.Getenv(scratchVariable); scratch != "" {
		bed, err := New(Config{Binary: "/dev/null", Scratch: scratch, Logs: scratch})
		must(t, err)
		defer func() { must(t, bed.Close()) }()
		test(bed)
		return
	}
	if err := Supported(); err != nil {
		t.Skip(err)
	}
	for _, need := range needs {
		if err := need(); err != nil {
			t.Skip(err)
		}
	}
	cmd := exec.Command("/proc/self/exe", "-test.run", "^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), scratchVariable+"="+t.TempDir())
	Isolate(cmd)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestInjectedDiskFaultsTakeEffect(t *testing.T) {
	isolated(t, func(bed *Testbed) {
		d := bed.Nodes[0].Disk
		must(t, os.Mkdir(d.DataDir(), 0o700))
		path := filepath.Join(d.DataDir(), "file")
		f, err := os.Create(path)
		must(t, err)
		write := func(text string) error { _, err := f.WriteAt([]byte(text), 0); return err }
		must(t, errors.Join(write("synced"), f.Sync()))

		must(t, d.Fill())
		if err := unix.Fallocate(int(f.Fd()), 0, 0, 1<<20); !errors.Is(err, unix.ENOSPC) {
			t.Errorf("allocating on a full disk returned %v", err)
		}
		must(t, errors.Join(d.Free(), f.Truncate(int64(len("synced"))), f.Sync()))

		must(t, d.Freeze())
		written := make(chan error, 1)
		go func() { written <- write("synced") }()
		select {
		case err := <-written:
			t.Fatalf("a write to a frozen disk returned %v", err)
		case <-time.After(100 * time.Millisecond):
		}
		must(t, d.Thaw())
		must(t, errors.Join(<-written, f.Sync()))

		// The unsynced write should be lost, but background writeback sometimes persists it first. Try up to three times.
		lost := false
		for attempt := 0; attempt < 3 && !lost; attempt++ {
			must(t, errors.Join(write("synced"), f.Sync(), write("cached"), d.Fail()))
			if err := write("failed"); !errors.Is(err, unix.EIO) {
				t.Errorf("a write to a failed disk returned %v", err)
			}
			must(t, errors.Join(f.Close(), d.Remount()))
			content, err := os.ReadFile(path)
			must(t, err)
			lost = string(content) == "synced"
			f, err = os.OpenFile(path, os.O_RDWR, 0)
			must(t, err)
		}
		must(t, f.Close())
		if !lost {
			t.Fatal("an unsynced write survived the power loss")
		}

		_, err = d.FlipBit(rand.New(rand.NewPCG(1, 1)), "f*")
		must(t, err)
		if content, err := os.ReadFile(path); err != nil || bytes.Equal(content, []byte("synced")) {
			t.Errorf("after a bit flip the file holds %q, %v", content, err)
		}
	})
}

// inside calls f on a thread in the node's network namespace. The thread exits when f returns.
func inside(n *Node, f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		ns, err := os.Open(n.netns)
		if err == nil {
			err = errors.Join(unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET), ns.Close())
		}
		if err == nil {
			err = f()
		}
		result <- err
	}()
	return <-result
}

func TestFirewallDropsAndRejects(t *testing.T) {
	isolated(t, func(bed *Testbed) {
		for _, n := range bed.Nodes {
			var l net.Listener
			must(t, inside(n, func() (err error) { l, err = net.Listen("tcp", ":"+PeerPort); return err }))
			defer l.Close()
		}
		tests := []struct {
			name   string
			blocks []Block
			want   string // result of connecting from n1 to n2
		}{
			{"drop", []Block{{From: 1, To: 2}}, "timeout"},
			{"drop of the responses", []Block{{From: 2, To: 1}}, "timeout"},
			{"reject in both directions", []Block{{From: 1, To: 2, Reject: true}, {From: 2, To: 1, Reject: true}}, "refused"},
			{"drop of the other node's requests", []Block{{From: 2, To: 1, RequestsOnly: true}}, "connected"},
			{"drop between other nodes", []Block{{From: 3, To: 2}}, "connected"},
			{"closed peer port", []Block{{From: 1, To: 2, Port: PeerPort, Reject: true}}, "refused"},
			{"closed gossip port", []Block{{From: 1, To: 2, Port: GossipPort}}, "connected"},
			{"healed", nil, "connected"},
		}
		for _, test := range tests {
			must(t, bed.SetFirewall(test.blocks...))
			limit := 2 * time.Minute
			if test.want == "timeout" {
				limit = 200 * time.Millisecond
			}
			err := inside(bed.Nodes[0], func() error {
				conn, err := net.DialTimeout("tcp", peerAddress(bed.Nodes[1]), limit)
				if err != nil {
					return err
				}
				return conn.Close()
			})
			if got := map[string]bool{"connected": err == nil, "refused": errors.Is(err, unix.ECONNREFUSED), "timeout": os.IsTimeout(err)}; !got[test.want] {
				t.Errorf("%s: connect returned %v, want %s", test.name, err, test.want)
			}
		}
	})
}

func TestFreedSpaceStaysFreeAfterAPowerLoss(t *testing.T) {
	isolated(t, func(bed *Testbed) {
		d := bed.Nodes[0].Disk
		must(t, errors.Join(d.Fill(), d.Freeze(), d.Thaw())) // freezing syncs the filler file to disk
		must(t, errors.Join(d.Free(), d.Fail(), d.Remount()))
		if _, err := os.Stat(d.filler()); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the filler is back after the power loss; stat returned %v", err)
		}
	})
}
