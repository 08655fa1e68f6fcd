//go:build linux

package bench

import (
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const syncBlock = 4 * kib

// measureSync measures the cheapest possible durable write. It overwrites existing blocks, so no metadata changes.
func measureSync(f *os.File, samples int) (time.Duration, error) {
	// Drop the file from the page cache: large pages would make each small write more expensive.
	if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		return 0, err
	}
	block := make([]byte, syncBlock)
	return medianTime(samples, func(i int) error {
		if _, err := f.WriteAt(block, int64(i*len(block))); err != nil {
			return err
		}
		return unix.Fdatasync(int(f.Fd()))
	})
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
