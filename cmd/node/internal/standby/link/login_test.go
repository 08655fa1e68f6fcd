package link

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// dialByName connects to a host that does what its name says. Like a node, "refusing" delays the refusal of a login.
func dialByName(ctx context.Context, addr string) (net.Conn, error) {
	response, delay := responseHeader, time.Duration(0)
	switch addr {
	case "stopped:80":
		return nil, errors.New("connection refused")
	case "off:80":
		<-ctx.Done()
		return nil, ctx.Err()
	case "hung:80":
		delay = time.Minute
	case "proxy:80":
		response = "HTTP/1.1 502 Bad Gateway\r\nConnection: close\r\n\r\n"
	case "refusing:80":
		response, delay = "HTTP/1.1 401 Unauthorized\r\nConnection: close\r\n\r\n"+`{"error":"not_authorized","reason":"Login failed"}`, 3*time.Second
	}
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		if request, err := http.ReadRequest(bufio.NewReader(far)); err == nil {
			_, _ = io.Copy(io.Discard, request.Body)
			time.Sleep(delay)
			_, _ = io.WriteString(far, response)
		}
	}()
	return near, nil
}

// callHosts makes a call with the time limit of an exchange of roles.
func callHosts(t *testing.T, c *Caller, name, hosts string) error {
	var peer pair.Peer
	for i, host := range strings.Fields(hosts) {
		peer.URLs = append(peer.URLs, fmt.Sprintf("http://%s/%d", host, i))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	body, err := c.Call(ctx, peer, name, []byte("request"))
	if err != nil {
		return err
	}
	return body.Close()
}

func TestARefusedLoginIsReportedWhateverTheOtherURLsDo(t *testing.T) {
	for _, hosts := range []string{
		"refusing stopped", "stopped refusing stopped", "refusing refusing off", "refusing hung", "hung refusing stopped", "refusing proxy",
		"refusing refusing refusing refusing refusing",
	} {
		// An operator's command has one try. The others are repeated, and must then keep reporting the refusal.
		for name, after := range map[string]time.Duration{
			standby.CallPair: 0, standby.CallFailback: 0, standby.CallPositions: 0, standby.CallRound: 15 * time.Second, standby.CallExchange: 15 * time.Second,
		} {
			t.Run(name+" "+hosts, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := NewCaller(Config{Dial: dialByName})
					for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(time.Second) {
						at := time.Since(began)
						if err := callHosts(t, c, name, hosts); at >= after && (err == nil || !strings.Contains(err.Error(), "refused the login")) {
							t.Errorf("the call at %v has ended with %q, want the refusal", at, err)
							break
						}
					}
					time.Sleep(time.Minute) // the servers end
				})
			})
		}
	}
}

func TestALinkThatWorksAgainSkipsAHungNodeQuickly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCaller(Config{Dial: dialByName})
		if callHosts(t, c, standby.CallExchange, "stopped") == nil {
			t.Fatal("a call to a stopped node has succeeded")
		}
		time.Sleep(time.Minute)
		for _, want := range []time.Duration{loginTimeout, aliveTimeout} {
			c.preferred = ""
			began := time.Now()
			if err := callHosts(t, c, standby.CallExchange, "hung running"); err != nil || time.Since(began) != want {
				t.Errorf("the call has ended with %v after %v, want success after %v", err, time.Since(began), want)
			}
		}
		time.Sleep(time.Minute) // the servers end
	})
}
