package listener

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws"
)

func wsPipe(t *testing.T, opts WebSocketOptions) (client net.Conn, server *wsConn) {
	client, raw := net.Pipe()
	t.Cleanup(func() { client.Close(); raw.Close() })
	return client, newWSConn(raw, &opts, nil)
}

func readFrame(r io.Reader) (f ws.Frame, err error) {
	if f.Header, err = ws.ReadHeader(r); err == nil {
		f.Payload, err = io.ReadAll(io.LimitReader(r, f.Header.Length))
	}
	return f, err
}

func expectFrame(t *testing.T, r io.Reader, op ws.OpCode, payload string) {
	t.Helper()
	f, err := readFrame(r)
	if err != nil || !f.Header.Fin || f.Header.OpCode != op || string(f.Payload) != payload {
		t.Fatalf("got frame %+v %.40q, %v; want opcode %d with %.40q", f.Header, f.Payload, err, op, payload)
	}
}

const normalClosure = "\x03\xe8"

// Front ends wake their reader by setting a deadline in the past, so a read can time out anywhere in a frame.
func TestReadResumesAfterATimeout(t *testing.T) {
	for _, idleTimeout := range []time.Duration{0, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			client, server := wsPipe(t, WebSocketOptions{IdleTimeout: idleTimeout})
			want := strings.Repeat("é", 100)
			in := frame(ws.OpText, false, want[:151]) + frame(ws.OpPong, true, "pong") + frame(ws.OpContinuation, true, want[151:]) + frame(ws.OpClose, true, normalClosure)
			go func() {
				for i := range len(in) {
					synctest.Wait()
					server.SetReadDeadline(time.Unix(1, 0))
					io.WriteString(client, in[i:i+1])
				}
			}()
			var got strings.Builder
			timeouts := 0
			for {
				_, err := io.Copy(&got, server)
				if !errors.Is(err, os.ErrDeadlineExceeded) {
					if err != nil || got.String() != want || timeouts != len(in) {
						t.Errorf("read %q, %v, with %d timeouts in %d bytes", got.String(), err, timeouts, len(in))
					}
					return
				}
				timeouts++
				server.SetReadDeadline(time.Time{})
			}
		})
	}
}

func TestWebSocketIdleTimerRunsOnlyDuringReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := wsPipe(t, WebSocketOptions{IdleTimeout: time.Minute})
		time.AfterFunc(50*time.Second, func() { io.WriteString(client, frame(ws.OpPong, true, "")) })
		server.SetReadDeadline(time.Now().Add(90 * time.Second))
		if _, err := server.Read(make([]byte, 10)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("before the idle timeout: %v", err)
		}
		time.Sleep(time.Hour) // the handler is not reading, so this hour must not count as idle
		server.SetReadDeadline(time.Time{})
		start := time.Now()
		_, err := server.Read(make([]byte, 10))
		if err == nil || errors.Is(err, os.ErrDeadlineExceeded) || !strings.Contains(err.Error(), "idle_timeout") || time.Since(start) != 20*time.Second {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
	})
}

func TestEachWriteIsOneMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := strings.Repeat("x", 3*coalesceBytes)
		for textFrames, op := range map[bool]ws.OpCode{true: ws.OpText, false: ws.OpBinary} {
			client, server := wsPipe(t, WebSocketOptions{TextFrames: textFrames})
			go func() {
				for _, s := range []string{"é", "", "\xc3", large} {
					io.WriteString(server, s)
				}
				server.Close()
			}()
			expectFrame(t, client, op, "é")
			expectFrame(t, client, ws.OpBinary, "\xc3")
			expectFrame(t, client, op, large)
			expectFrame(t, client, ws.OpClose, normalClosure)
		}
	})
}

func TestPongBypassesTheWriteDeadlineWithoutClearingIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := wsPipe(t, WebSocketOptions{})
		server.SetWriteDeadline(time.Unix(1, 0))
		go io.Copy(io.Discard, server)
		io.WriteString(client, frame(ws.OpPing, true, "p"))
		expectFrame(t, client, ws.OpPong, "p")
		synctest.Wait()
		start := time.Now()
		if _, err := server.Write([]byte("x")); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) > 0 {
			t.Errorf("Write returned %v after %v", err, time.Since(start))
		}
	})
}

func TestBlockedWebSocketBuffersALimitedNumberOfPongsAndKeepsReading(t *testing.T) {
	client, server := wsPipe(t, WebSocketOptions{})
	go io.WriteString(server, "data")
	first := make([]byte, 1)
	if _, err := client.Read(first); err != nil { // the write is now in progress
		t.Fatal(err)
	}
	const pings = 2 * maxPongBytes
	go io.WriteString(client, strings.Repeat(frame(ws.OpPing, true, "old"), pings)+frame(ws.OpPing, true, "last")+frame(ws.OpBinary, true, "x"))
	if _, err := server.Read(make([]byte, 512)); err != nil {
		t.Fatal(err)
	}
	expectFrame(t, io.MultiReader(strings.NewReader(string(first)), client), ws.OpBinary, "data")
	for pongs := 0; ; pongs++ {
		f, err := readFrame(client)
		if err != nil || f.Header.OpCode != ws.OpPong || pongs > pings/2 {
			t.Fatalf("frame %d: %+v, %v", pongs, f, err)
		}
		if string(f.Payload) == "last" {
			return
		}
	}
}

func TestCloseInterruptsAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, server := wsPipe(t, WebSocketOptions{})
		time.AfterFunc(time.Second, func() { server.Close() })
		if _, err := server.Write([]byte("x")); err == nil {
			t.Error("Write succeeded")
		}
	})
}
