package overload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/internal/wait"
)

// testbed is the cluster of one phase.
type testbed struct {
	nodes  []*cluster.Node
	budget int // each node's memory budget, in bytes
	printf func(format string, args ...any)
}

// withTestbed starts a new cluster and passes it to do(). It fails if a node exits or exceeds nodeMemory.
func withTestbed(ctx context.Context, o Options, do func(context.Context, *testbed) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, phaseLimit)
	defer cancel()
	w, err := cluster.New(cluster.Options{Protocols: true})
	if err != nil {
		return err
	}
	defer func() {
		if err != nil && o.Keep {
			w.Keep()
			o.Printf("  logs, data and heap profiles are in %s", w.Dir)
		}
		err = errors.Join(err, w.Close())
	}()
	enforcement := "enforced by cgroups"
	if err := w.Confine(nodeMemory); err != nil {
		enforcement = fmt.Sprintf("not enforced (%v)", err)
		for _, n := range w.Nodes {
			n.Use("--memory", strconv.Itoa(nodeMemory))
		}
	}
	if err := w.Serve(ctx); err != nil {
		return fmt.Errorf("start the cluster: %w", err)
	}
	t := &testbed{nodes: w.Nodes, printf: o.Printf}
	idle, err := t.scrape(ctx)
	if err != nil {
		return err
	}
	t.budget = int(idle["budget_bytes"][""]) / len(t.nodes)
	if t.budget <= 0 || t.budget > nodeMemory {
		return fmt.Errorf("the nodes report a memory budget of %d bytes", t.budget)
	}
	var watching sync.WaitGroup
	peaksMiB, failures := make([]int64, len(t.nodes)), make([]error, len(t.nodes))
	for i, n := range t.nodes {
		watching.Go(func() {
			defer cancel()
			peak, err := watchMemory(ctx, n, o.Keep)
			peaksMiB[i], failures[i] = peak>>20, err
		})
	}
	err = do(ctx, t)
	cancel()
	watching.Wait()
	o.Printf("  peak resident sizes %v MiB; budget %d MiB; limit %d MiB, %s", peaksMiB, t.budget>>20, nodeMemory>>20, enforcement)
	return errors.Join(append(failures, err)...)
}

// watchMemory monitors a node until ctx ends, and returns the peak RSS. It returns early if the node exits or exceeds nodeMemory. If
// profile is set, it saves a heap profile whenever the peak grows by more than profileStep.
func watchMemory(ctx context.Context, n *cluster.Node, profile bool) (peak int64, err error) {
	const profileStep = 32 << 20
	for profiled, last := int64(nodeMemory/2), false; !last; {
		last = wait.Sleep(ctx, pollPeriod) != nil
		now, err := n.PeakResident()
		if err != nil {
			return peak, fmt.Errorf("%s has exited, or was killed at its memory limit (%w); its log ends with:\n%s", n.Name, err, n.Log.Tail(3))
		}
		peak = now
		if peak > nodeMemory {
			return peak, fmt.Errorf("%s reached %d MiB", n.Name, peak>>20)
		}
		if profile && peak > profiled+profileStep && saveHeapProfile(ctx, n) == nil { // the next poll retries after an error
			profiled = peak
		}
	}
	return peak, nil
}

func saveHeapProfile(ctx context.Context, n *cluster.Node) error {
	_, profile, err := httpcall.Do(ctx, n.Control(), http.MethodGet, "http://warren/debug/pprof/heap", "")
	if err != nil {
		return err
	}
	return os.WriteFile(n.Dir+".heap", profile, 0o644)
}

// api calls the HTTP API of the last node.
func (t *testbed) api(ctx context.Context, method, path, body string, result any) error {
	return httpcall.JSON(ctx, http.DefaultClient, method, "http://guest:guest@"+t.nodes[len(t.nodes)-1].HTTP+"/api"+path, body, result)
}

// samples holds the warren_memory_* metrics, summed over all nodes. The outer key is the name without the prefix, and the inner key is the
// "use" label.
type samples map[string]map[string]float64

func (t *testbed) scrape(ctx context.Context) (samples, error) {
	s := samples{}
	for _, n := range t.nodes {
		text, err := httpcall.Get(ctx, "http://"+n.Metrics+"/metrics")
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(text) {
			line, wanted := strings.CutPrefix(strings.TrimSpace(line), "warren_memory_")
			if !wanted {
				continue
			}
			series, number, _ := strings.Cut(line, " ")
			name, use, _ := strings.Cut(strings.TrimSuffix(series, `"}`), `{use="`)
			value, err := strconv.ParseFloat(number, 64)
			if err != nil {
				return nil, fmt.Errorf("metric %s: %w", series, err)
			}
			if s[name] == nil {
				s[name] = map[string]float64{}
			}
			s[name][use] += value
		}
	}
	return s, nil
}

// denials returns the number of delayed or refused memory requests.
func (s samples) denials(use string) float64 {
	return s["budget_waits_total"][use] + s["refusals_total"][use]
}

// describe lists the active memory categories. A category is active if it holds memory or has had denials since the earlier scrape.
func (s samples) describe(before samples) string {
	var parts []string
	for _, use := range slices.Sorted(maps.Keys(s["budget_used_bytes"])) {
		mib, denials := int(s["budget_used_bytes"][use])>>20, s.denials(use)-before.denials(use)
		if denials > 0 {
			parts = append(parts, fmt.Sprintf("%s %d MiB (%.0f waits or refusals)", use, mib, denials))
		} else if mib > 0 {
			parts = append(parts, fmt.Sprintf("%s %d MiB", use, mib))
		}
	}
	return "all nodes together hold " + strings.Join(parts, ", ")
}
