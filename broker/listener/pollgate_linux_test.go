package listener

import (
	"io"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
)

// Pipes stand in for sockets. The last one represents a Raft peer, whose input arrives right after all clients have disconnected.
func TestInputDoesNotWaitForTheCleanupAfterAMassDisconnect(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		t.Fatal(err)
	}
	clients := min(1000, (files.Cur-64)/2) // each pipe needs two file descriptors
	var started, finished sync.WaitGroup
	onClose := func(handle func()) io.Closer {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { r.Close() })
		started.Add(1)
		finished.Go(func() {
			started.Done()
			r.Read(make([]byte, 1))
			handle()
		})
		return w
	}
	var cleanups, cleanupsAtInput atomic.Int64
	var ends []io.Closer
	c := &Conn{server: newTestServer(t, Config{})}
	for range clients {
		ends = append(ends, onClose(func() {
			c.BeginClose()
			cleanups.Add(1)
		}))
	}
	ends = append(ends, onClose(func() { cleanupsAtInput.Store(cleanups.Load()) }))
	started.Wait()
	for _, end := range ends {
		end.Close()
	}
	before := cleanups.Load()
	finished.Wait()
	if n := cleanupsAtInput.Load() - before; n > 250 {
		t.Errorf("the peer's input waited for %d of %d cleanups", n, clients)
	}
}
