package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	queuePollers  = 6
	queueReadRate = 100         // requests per second, from all pollers together
	requestLimit  = time.Minute // guards against a request that never ends
)

// The outcomes of a request. Only requestFailed fails the proof.
const (
	requestOK         = "ok"
	requestRefused    = "503"
	requestRestarting = "to a restarting node"
	requestFailed     = "FAILED"
	streamEnded       = "ended by the node" // the UI then opens another stream
	doctorUnknown     = "without a verdict" // doctor reports a 503 this way
)

// uiWatches returns the paths that each page of the UI watches in its event stream, in addition to those that all pages watch.
// They follow lib/figures.js, parts/table.js and pages in broker/management/ui/static.
func uiWatches() map[string][]string {
	const page = "page=1&page_size=50"
	return map[string][]string{
		"overview":    nil,
		"queues":      {"vhosts?columns=name", "queues/detailed?exclude_streams=true&effective_settings=true&" + page},
		"connections": {"connections?" + page},
		"channels":    {"channels?" + page},
	}
}

// monitor repeats one kind of request.
type monitor struct {
	kind          string
	delay, period time.Duration // before the first request, and between the starts of two requests
	node          int           // the target of the next request
	pinned        bool          // if false, each request goes to the next node, as through a load balancer
	request       func(context.Context, *cluster.Node) (outcome string, err error)
}

// monitors is everything that monitors a site. It can be run repeatedly, and continues where it has stopped.
type monitors struct {
	nodes    []*cluster.Node
	all      []*monitor
	client   *http.Client
	restarts []atomic.Int64 // by node; incremented before and after a restart, so it is odd during one
	unread   atomic.Int64   // number of queues that no poller has read yet

	mu      sync.Mutex
	tallies map[string]*requestTally // by kind
	alarm   error                    // the first alarm in a scrape
}

type requestTally struct {
	outcomes map[string]int
	slowest  time.Duration
	failure  error // the first one
}

// newMonitors creates the monitors. Their schedules are in units of tick, which is one second in a full run.
func newMonitors(nodes []*cluster.Node, queues []string, tick time.Duration) *monitors {
	m := &monitors{nodes: nodes, restarts: make([]atomic.Int64, len(nodes)), tallies: map[string]*requestTally{},
		client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 2 * queuePollers}}}
	for i := range nodes {
		for j, path := range []string{"/metrics", "/metrics/per-object"} {
			m.add(monitor{kind: path, delay: time.Duration(5*i+j) * tick, period: 15 * tick, node: i, pinned: true, request: m.scrape(path)})
		}
	}
	m.unread.Store(int64(len(queues)))
	for i := range queuePollers {
		const gap = time.Second / queueReadRate
		m.add(monitor{kind: "/api/queues/VHOST/NAME", delay: time.Duration(i) * gap, period: queuePollers * gap, request: m.poller(queues, i)})
	}
	for page, paths := range uiWatches() {
		m.add(monitor{kind: "UI events: " + page, period: reconnectDelay, request: m.eventStream("UI events: "+page, paths)})
	}
	m.add(monitor{kind: "UI charts", period: 30 * tick,
		request: m.api("overview?lengths_age=60&lengths_incr=1&msg_rates_age=60&msg_rates_incr=1&node_stats_age=60&node_stats_incr=1")})
	m.add(monitor{kind: "UI verdict", period: 15 * tick, request: m.api("warren/stuck")})
	for i, list := range []string{"queues", "channels", "consumers"} {
		m.add(monitor{kind: "/api/" + list, delay: time.Duration(10*i+3) * tick, period: 30 * tick, request: m.api(list)})
	}
	m.add(monitor{kind: "warrenctl doctor", delay: 7 * tick, period: 10 * tick, request: doctor})
	return m
}

func (m *monitors) add(one monitor) {
	if !one.pinned {
		one.node = len(m.all) % len(m.nodes)
	}
	m.all, m.tallies[one.kind] = append(m.all, &one), &requestTally{outcomes: map[string]int{}}
}

// run runs all monitors until ctx ends. It then closes the event streams, and waits for the other requests to finish.
func (m *monitors) run(ctx context.Context) error {
	return wait.Parallel(len(m.all), func(i int) error {
		one := m.all[i]
		for next := time.Now().Add(one.delay); wait.Sleep(ctx, time.Until(next)) == nil; {
			began, restarts := time.Now(), m.restarts[one.node].Load()
			outcome, err := one.request(ctx, m.nodes[one.node])
			switch {
			case outcome != requestOK && (restarts%2 == 1 || m.restarts[one.node].Load() != restarts):
				m.record(one.kind, requestRestarting, 0, nil)
			case err != nil:
				m.record(one.kind, requestFailed, 0, fmt.Errorf("%s at %s: %w", m.nodes[one.node].Name, time.Now().Format(time.TimeOnly), err))
			case outcome == streamEnded:
				m.record(one.kind, outcome, 0, nil)
			case outcome != "":
				m.record(one.kind, outcome, time.Since(began), nil)
			}
			if next = began.Add(one.period); !one.pinned {
				one.node = (one.node + 1) % len(m.nodes)
			}
		}
		return nil
	})
}

func (m *monitors) record(kind, outcome string, took time.Duration, failure error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.tallies[kind]
	t.outcomes[outcome]++
	t.slowest, t.failure = max(t.slowest, took), cmp.Or(t.failure, failure)
}

// get sends a request, and passes the body of a successful response to read().
func (m *monitors) get(ctx context.Context, url string, read func(io.Reader) error) (outcome string, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	response, err := m.client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		body, err := io.ReadAll(response.Body)
		if err != nil {
			return "", err
		}
		return statusOutcome(response.StatusCode, body)
	}
	if err := read(response.Body); err != nil {
		return "", err
	}
	return requestOK, nil
}

func statusOutcome(status int, body []byte) (outcome string, err error) {
	switch status {
	case http.StatusOK:
		return requestOK, nil
	case http.StatusServiceUnavailable:
		return requestRefused, nil
	}
	return "", fmt.Errorf("status %d: %.200s", status, body)
}

// outlive returns a context for a request that must finish even if the monitors stop. Otherwise, a request that hangs would go unnoticed.
func outlive(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), requestLimit)
}

// api returns a request that reads a path of the HTTP API.
func (m *monitors) api(path string) func(context.Context, *cluster.Node) (string, error) {
	return func(ctx context.Context, n *cluster.Node) (string, error) {
		ctx, cancel := outlive(ctx)
		defer cancel()
		return m.get(ctx, apiURL(n, path), func(body io.Reader) error {
			_, err := io.Copy(io.Discard, body)
			return err
		})
	}
}

// poller returns a request that reads the next queue of one poller's share. It stays at a queue until it has read it.
func (m *monitors) poller(queues []string, first int) func(context.Context, *cluster.Node) (string, error) {
	next, firstPass := first, true
	return func(ctx context.Context, n *cluster.Node) (string, error) {
		outcome, err := m.api("queues/%2F/"+queues[next])(ctx, n)
		if outcome == requestOK {
			if firstPass {
				m.unread.Add(-1)
			}
			if next += queuePollers; next >= len(queues) {
				next, firstPass = first, false
			}
		}
		return outcome, err
	}
}

var alarmSample = regexp.MustCompile(`^rabbitmq_alarms_\S+ 1$`)

// scrape returns a request that reads a page of metrics, and looks for alarms in it.
func (m *monitors) scrape(path string) func(context.Context, *cluster.Node) (string, error) {
	return func(ctx context.Context, n *cluster.Node) (string, error) {
		ctx, cancel := outlive(ctx)
		defer cancel()
		return m.get(ctx, "http://"+n.Metrics+path, func(body io.Reader) error {
			lines := bufio.NewScanner(body)
			for lines.Scan() {
				if alarmSample.Match(lines.Bytes()) {
					m.mu.Lock()
					m.alarm = cmp.Or(m.alarm, fmt.Errorf("%s reports %s", n.Name, lines.Text()))
					m.mu.Unlock()
				}
			}
			return lines.Err()
		})
	}
}

// eventStream returns a request that keeps one page of the UI open. It records an outcome for each update of the page's own list, and
// for every update that reports an error. The request itself has no outcome if ctx ends it.
func (m *monitors) eventStream(kind string, paths []string) func(context.Context, *cluster.Node) (string, error) {
	var watched []string
	for _, path := range slices.Concat([]string{"nodes", "warren/cluster", "overview"}, paths) {
		watched = append(watched, "/api/"+path)
	}
	return func(ctx context.Context, n *cluster.Node) (string, error) {
		restarts := &m.restarts[slices.Index(m.nodes, n)]
		outcome, err := m.get(ctx, apiURL(n, "warren/events?"+url.Values{"watch": watched}.Encode()), func(body io.Reader) error {
			lines := bufio.NewScanner(body)
			lines.Buffer(nil, 2<<20)
			for lines.Scan() {
				data, ok := bytes.CutPrefix(lines.Bytes(), []byte("data: "))
				if !ok {
					continue
				}
				var update struct {
					Watch  string
					Status int
				}
				if err := json.Unmarshal(data, &update); err != nil {
					return cmp.Or(lines.Err(), err)
				}
				switch outcome, err := statusOutcome(update.Status, data); {
				case outcome != requestOK && restarts.Load()%2 == 1:
					m.record(kind, requestRestarting, 0, nil)
				case err != nil:
					m.record(kind, requestFailed, 0, fmt.Errorf("%s: %w", n.Name, err))
				case outcome != requestOK || update.Watch == watched[len(watched)-1]:
					m.record(kind, outcome, 0, nil)
				}
			}
			return lines.Err()
		})
		switch {
		case ctx.Err() != nil:
			return "", nil
		case outcome == requestOK:
			return streamEnded, nil
		}
		return outcome, err
	}
}

// doctor runs warrenctl doctor. Findings count as a success, because half of the queues have no consumer.
func doctor(ctx context.Context, n *cluster.Node) (outcome string, err error) {
	ctx, cancel := outlive(ctx)
	defer cancel()
	out, err := runCtl(ctx, n, "doctor")
	switch {
	case bytes.Contains(out, []byte("Verdict: healthy")), bytes.Contains(out, []byte("Verdict: findings")):
		return requestOK, nil
	case bytes.Contains(out, []byte("Verdict: unknown")):
		return doctorUnknown, nil
	}
	return "", errors.Join(fmt.Errorf("no verdict in %.200q", out), err)
}

// report prints the outcomes. It returns an error if a scrape showed an alarm, or if a kind of request has failed or has never succeeded.
func (m *monitors) report(r *run) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	errs := []error{m.alarm}
	for _, kind := range slices.Sorted(maps.Keys(m.tallies)) {
		t := m.tallies[kind]
		line := fmt.Sprintf("  %-24s %6d ok", kind, t.outcomes[requestOK])
		for _, outcome := range slices.Sorted(maps.Keys(t.outcomes)) {
			if outcome != requestOK {
				line += fmt.Sprintf(", %s: %d", outcome, t.outcomes[outcome])
			}
		}
		if t.slowest > 0 {
			line += fmt.Sprintf("; slowest %d ms", t.slowest.Milliseconds())
		}
		r.printf("%s", line)
		if t.failure != nil {
			errs = append(errs, fmt.Errorf("%s: %d requests failed, the first on %w", kind, t.outcomes[requestFailed], t.failure))
		} else if t.outcomes[requestOK] == 0 {
			errs = append(errs, fmt.Errorf("%s never succeeded", kind))
		}
	}
	return errors.Join(errs...)
}
