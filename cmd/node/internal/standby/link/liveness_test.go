package link

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

const responseHeader = "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: " + standby.MediaType + "\r\n\r\n"

// respondOnce reads a request, and writes the parts of a response a second apart. An empty part makes it stall.
func respondOnce(ctx context.Context, conn net.Conn, parts []string) {
	defer conn.Close()
	request, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return
	}
	_, _ = io.Copy(io.Discard, request.Body)
	for i, part := range parts {
		if part == "" {
			<-ctx.Done()
			return
		}
		time.Sleep(time.Duration(min(i, 1)) * time.Second)
		_, _ = io.WriteString(conn, part)
	}
}

// The first node serves a round, and does not respond to the exchange that begins a second later.
func TestARoundLeavesANodeThatAnExchangeHasFoundSilent(t *testing.T) {
	for name, tc := range map[string]struct {
		round []string
		want  string // the body, or the error
		took  time.Duration
	}{
		"before the header":   {[]string{"HTTP/1.1 100 Continue\r\n\r\n", ""}, "other", 6 * time.Second},
		"in the body":         {[]string{responseHeader, ""}, errSuspected.Error(), 5 * time.Second},
		"unless data arrives": {[]string{responseHeader, "1", "2", "3", "4", "5", "6", "7"}, "1234567", 7 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var calls atomic.Int32
				c := NewCaller(Config{Dial: func(_ context.Context, addr string) (net.Conn, error) {
					near, far := net.Pipe()
					parts := []string{""}
					if addr == "other:80" {
						parts = []string{responseHeader, "other"}
					} else if calls.Add(1) == 1 {
						parts = tc.round
					}
					go respondOnce(t.Context(), far, parts)
					return near, nil
				}})
				peer := pair.Peer{URLs: []string{"http://first", "http://other"}}
				call := func(name string) string {
					body, err := c.Call(t.Context(), peer, name, []byte("request"))
					if err != nil {
						return err.Error()
					}
					defer body.Close()
					text, err := io.ReadAll(body)
					if err != nil {
						return err.Error()
					}
					return string(text)
				}
				time.AfterFunc(time.Second, func() { call(standby.CallExchange) })
				began := time.Now()
				if got := call(standby.CallRound); got != tc.want || time.Since(began) != tc.took {
					t.Errorf("the round has ended with %q after %v, want %q after %v", got, time.Since(began), tc.want, tc.took)
				}
			})
		})
	}
}
