//go:build linux

package bench

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// Limits are the physical limits of the machine, measured without a broker.
type Limits struct {
	Sync           time.Duration `json:"sync_ns"`     // median time to overwrite 4 KiB and call fdatasync
	SyncCPU        time.Duration `json:"sync_cpu_ns"` // mean CPU time to overwrite 4 KiB and call fdatasync
	WriteBandwidth float64       `json:"write_bytes_per_second"`
	RoundTrip      time.Duration `json:"round_trip_ns"` // median round-trip time for 1 KiB over loopback TCP
}

const (
	bandwidthBytes = 512 * mib
	limitSamples   = 2000
	syncBlock      = 4 * kib
)

// MeasureLimits measures the loopback interface and the disk that holds dir.
func MeasureLimits(dir string) (l Limits, err error) {
	f, err := os.CreateTemp(dir, "warren-bench-")
	if err != nil {
		return l, fmt.Errorf("measure the disk: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	if l.WriteBandwidth, err = measureBandwidth(f); err != nil {
		return l, fmt.Errorf("measure the write bandwidth: %w", err)
	}
	if l.Sync, l.SyncCPU, err = measureSync(f, limitSamples); err != nil {
		return l, fmt.Errorf("measure fdatasync: %w", err)
	}
	if l.RoundTrip, err = measureRoundTrip(limitSamples); err != nil {
		return l, fmt.Errorf("measure the loopback round trip: %w", err)
	}
	return l, nil
}

func measureBandwidth(f *os.File) (float64, error) {
	block := make([]byte, mib)
	rand.Read(block) // never fails
	start := time.Now()
	for range bandwidthBytes / len(block) {
		if _, err := f.Write(block); err != nil {
			return 0, err
		}
	}
	if err := unix.Fdatasync(int(f.Fd())); err != nil {
		return 0, err
	}
	return bandwidthBytes / time.Since(start).Seconds(), nil
}

// measureSync measures the cheapest possible durable write. It overwrites existing blocks, so no metadata changes.
func measureSync(f *os.File, samples int) (latency, cpu time.Duration, err error) {
	// Drop the file from the page cache: large pages left by the bandwidth test would make each small write more expensive.
	if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		return 0, 0, err
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	block := make([]byte, syncBlock)
	before := cpuClock(unix.CLOCK_THREAD_CPUTIME_ID)
	latency, err = medianTime(samples, func(i int) error {
		if _, err := f.WriteAt(block, int64(i*len(block))); err != nil {
			return err
		}
		return unix.Fdatasync(int(f.Fd()))
	})
	return latency, (cpuClock(unix.CLOCK_THREAD_CPUTIME_ID) - before) / time.Duration(samples), err
}

func measureRoundTrip(samples int) (time.Duration, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		return 0, err
	}
	defer client.Close()
	server, err := listener.Accept()
	if err != nil {
		return 0, err
	}
	go func() { // echo server; its errors surface as a failed read in the client
		defer server.Close()
		for buf := make([]byte, kib); ; {
			if _, err := io.ReadFull(server, buf); err != nil {
				return
			}
			if _, err := server.Write(buf); err != nil {
				return
			}
		}
	}()
	buf := make([]byte, kib)
	return medianTime(samples, func(int) error {
		if _, err := client.Write(buf); err != nil {
			return err
		}
		_, err := io.ReadFull(client, buf)
		return err
	})
}

func medianTime(samples int, do func(i int) error) (time.Duration, error) {
	var times histogram
	for i := range samples {
		start := time.Now()
		if err := do(i); err != nil {
			return 0, err
		}
		times.add(time.Since(start))
	}
	return times.quantile(0.5), nil
}
