//go:build system

package growth

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"sync"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/test/live"
)

// linkProxy forwards the calls of the peer cluster to a site. It keeps their requests, so that the test can repeat them.
type linkProxy struct {
	*site
	url    string
	rounds sync.Mutex // held during a round, because the primary cancels a round when it gets the next request

	mu       sync.Mutex
	requests map[string][][]byte // by call
}

func newLinkProxy(s *site) *linkProxy {
	p := &linkProxy{site: s, requests: make(map[string][][]byte)}
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.HTTP})
	forward.Transport, forward.ErrorLog = s.client.Transport, slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		r.Header.Del("Expect")
		call := path.Base(r.URL.Path)
		p.record(call, body)
		if call == standby.CallRound {
			p.rounds.Lock()
			defer p.rounds.Unlock()
		}
		forward.ServeHTTP(w, r)
	}))
	s.Cleanup(server.Close)
	p.url = server.URL
	return p
}

// record keeps the first request for a round, which asks for everything, all requests of a fail-back, and the last one of other calls.
func (p *linkProxy) record(call string, request []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if call == standby.CallFailback {
		p.requests[call] = append(p.requests[call], request)
	} else if call != standby.CallRound || p.requests[call] == nil {
		p.requests[call] = [][]byte{request}
	}
}

// withoutRounds calls run while the peer's rounds wait.
func (p *linkProxy) withoutRounds(run func()) {
	p.rounds.Lock()
	defer p.rounds.Unlock()
	run()
}

// measure repeats the peer's requests for a call. The standby's own rounds wait meanwhile.
func (p *linkProxy) measure(s *stage, call string) {
	p.mu.Lock()
	requests := p.requests[call]
	p.mu.Unlock()
	if requests == nil {
		s.Fatalf("the peer has not made the call %q", call)
	}
	p.rounds.Lock()
	defer p.rounds.Unlock()
	route := "POST " + standby.LinkPath + call
	s.repeat(route, func() {
		for _, request := range requests {
			r := p.newRequest(route + " " + string(request))
			r.SetBasicAuth("link", "secret")
			r.Header.Set("Content-Type", standby.MediaType)
			var start firstBytes
			if status := p.roundTrip(r, &start); status != http.StatusOK {
				s.Fatalf("%s: status %d: %s", route, status, start)
			}
		}
	})
}

func (s *site) awaitStandby(role, state string) {
	s.Helper()
	s.await(fmt.Sprintf("the cluster has the role %s and the state %s", role, state), func() bool {
		var status struct{ Role, State string }
		s.do("GET /api/standby", &status)
		return status.Role == role && status.State == state
	})
}

// visitStandby gives the site a standby and switches over to it. It then makes the site the primary again by force, and fails back.
func visitStandby(s *stage) {
	other := start(s.T, dataDirectory(s.T))
	link, linkBack := newLinkProxy(s.site), newLinkProxy(other)
	s.do(`PUT /api/users/link {"password":"secret","tags":"standby"}`, nil)
	follow := fmt.Sprintf(`PUT /api/standby {"urls":[%q],"own_urls":[%q],"user":"link","password":"secret","max_lag_seconds":3600}`,
		link.url, linkBack.url)
	s.measure("PUT /api/standby", func() {
		other.do(follow, nil)
		other.awaitStandby("standby", "following")
	})
	other.do(follow, nil) // unlike the first offer, this one starts no new copy, so it can be repeated
	s.await("the clusters have exchanged their roles", func() bool {
		link.mu.Lock()
		defer link.mu.Unlock()
		return link.requests[standby.CallExchange] != nil
	})
	for _, call := range []string{standby.CallPair, standby.CallExchange, standby.CallRound} {
		link.measure(s, call)
	}
	const suspension = " /api/standby/max-lag/suspension"
	suspend, resume := func() { s.do("PUT"+suspension, nil) }, func() { s.do("DELETE"+suspension, nil) }
	link.withoutRounds(func() {
		s.alternate("PUT"+suspension, resume, suspend)
		s.alternate("DELETE"+suspension, suspend, resume)
		// No switchover is in progress, because it could finish before the request that aborts it.
		s.repeat("DELETE /api/standby/switchover", func() { other.do("DELETE /api/standby/switchover", nil) })
	})
	s.measure("POST /api/standby/switchover", func() {
		other.do(fmt.Sprintf(`POST /api/standby/switchover {"timeout_seconds":%v}`, live.Patience.Seconds()), nil)
		s.awaitStandby("standby", "following")
	})
	const unreplicated = 100
	linkBack.withoutRounds(func() {
		c := other.dial("guest", "guest", "/")
		other.publish(other.confirming(c), "", "backlog", amqp.Publishing{}, unreplicated)
		s.must(c.Close())
		s.measure("POST /api/standby/promote", func() {
			s.do(`POST /api/standby/promote {"force":true}`, nil)
			other.awaitStandby("fenced", "diverged")
		})
	})
	other.do("GET /api/warren/backup?unreplicated=true", nil)
	link.measure(s, standby.CallPositions)
	other.do(`POST /api/standby/failback {"dry_run":true}`, nil) // its calls change nothing, so they can be repeated
	link.measure(s, standby.CallFailback)
	s.measure("POST /api/standby/failback", func() {
		var report standby.Failback
		if other.do("POST /api/standby/failback {}", &report); report.Messages != unreplicated {
			s.Errorf("the fail-back has brought over %d messages, want %d", report.Messages, unreplicated)
		}
		other.awaitStandby("standby", "following")
	})
}
