package amqp091

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// The write timeout detects a client that stops reading. It must not abort a large basic.get-ok on a slow network.
func TestWriteTimeoutDoesNotLimitMessageSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, client := net.Pipe()
		defer server.Close()
		const size = 8 << 20
		go func() {
			for read := 0; read < size; read += 1 << 20 {
				time.Sleep(10 * time.Second)
				io.CopyN(io.Discard, client, 1<<20)
			}
		}()
		sent := 0
		w := writer{nc: server, timeout: 30 * time.Second, sent: func(n int) { sent += n }}
		if err := w.write(make([]byte, size)); err != nil || sent != size {
			t.Errorf("%d bytes sent to a client that keeps reading: %v", sent, err)
		}
		if err := w.write([]byte{0}); err == nil {
			t.Error("no timeout for a client that has stopped reading")
		}
		time.Sleep(2 * time.Minute)
	})
}
