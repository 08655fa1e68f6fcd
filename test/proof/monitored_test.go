package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

func TestTheLedgerRequiresEveryConfirmedMessage(t *testing.T) {
	var l messageLedger
	step := func(what string, complete bool) {
		t.Helper()
		if err := l.check(); (err == nil) != complete {
			t.Errorf("%s: check returned %v", what, err)
		}
	}
	step("without messages", false)
	first, second, rejected := l.add(), l.add(), l.add()
	l.resolve(first, true)
	l.resolve(second, true)
	l.resolve(rejected, false)
	l.consume(uint64(first))
	l.consume(uint64(first))
	step("with a duplicate in place of a confirmed message", false)
	l.consume(uint64(second))
	step("with all confirmed messages", true)
	l.add()
	step("with a publish that has no response", false)
}

func TestMonitorsTolerateOnly503AndRestartingNodes(t *testing.T) {
	type response struct {
		status     int
		body       string
		restarting bool
	}
	ok := response{status: http.StatusOK, body: "rabbitmq_alarms_memory_used_watermark 0\n"}
	for _, c := range []struct {
		name      string
		responses []response
		want      string // part of the error, or "" for none
	}{
		{"503 and a success", []response{{status: 503}, ok}, ""},
		{"only 503", []response{{status: 503}}, "never succeeded"},
		{"500", []response{ok, {status: 500}}, "status 500"},
		{"500 during a restart", []response{ok, {status: 500, restarting: true}}, ""},
		{"an alarm", []response{{status: http.StatusOK, body: "rabbitmq_alarms_memory_used_watermark 1\n"}}, "watermark 1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			m := newMonitors([]*cluster.Node{{Name: "n1"}}, nil, time.Second)
			responses := make(chan response, len(c.responses))
			for _, r := range c.responses {
				responses <- r
			}
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				r := <-responses
				if len(responses) == 0 {
					cancel()
				}
				if r.restarting {
					m.restarts[0].Add(2)
				}
				w.WriteHeader(r.status)
				fmt.Fprint(w, r.body)
			}))
			defer server.Close()
			m.nodes[0].Metrics, m.all, m.tallies = server.Listener.Addr().String(), nil, map[string]*requestTally{}
			m.add(monitor{kind: "scrape", request: m.scrape("/metrics")})
			if err := m.run(ctx); err != nil {
				t.Fatal(err)
			}
			if err := m.report(&run{out: io.Discard}); (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("report returned %v, want %q", err, c.want)
			}
		})
	}
}

func TestAProofThatIsRunByNameCanReportSkip(t *testing.T) {
	var out strings.Builder
	p := proof{name: "a", limit: time.Hour, run: func(context.Context, *run) error { return errSkipped }}
	if err := one(t.Context(), p, &run{out: &out}); err != nil || !strings.Contains(out.String(), "proof a: SKIP") {
		t.Errorf("one returned %v and printed:\n%s", err, out.String())
	}
}
