package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

const (
	flipMessages = 150_000 // fills four segments, with the last 20,000 messages in a fifth
	flipBody     = 1 << 10
	rebuiltLimit = 60 * time.Second
)

// The metrics with which a node reports corruption.
const (
	damagesFamily = "warren_log_damages_total"
	rebuiltFamily = "warren_replicas_rebuilt_total"
)

// flipCase describes where a bit flips and how the node detects it.
type flipCase struct {
	segment  segmentAge
	follower bool // the node is a follower until after the bit has flipped
	restart  bool // what must detect the corruption: a restart after kill -9 (true) or a read for a delivery (false)
}

// flipCases lists the bit flips to test. A -short run tests only the first. No case expects a restart to detect a flip in a sealed segment,
// because a restart reads only the footer of such a segment.
var flipCases = []flipCase{
	{segment: oldestSegment},
	{segment: middleSegment},
	{segment: openSegment},
	{segment: oldestSegment, follower: true},
	{segment: middleSegment, follower: true},
	{segment: openSegment, follower: true, restart: true},
}

func (d flipCase) String() string {
	role, finder := "the leader", "a read"
	if d.follower {
		role = "a follower"
	}
	if d.restart {
		finder = "a start"
	}
	return fmt.Sprintf("the %s segment of %s, found by %s", d.segment.name, role, finder)
}

// corruption tests bit flips in a node's log.
func corruption(ctx context.Context, r *run) error {
	todo := flipCases
	if r.short {
		todo = flipCases[:1]
	}
	var failed []error
	for _, d := range todo {
		if err := checkBitFlip(ctx, r, d); err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", d, err))
		}
	}
	return errors.Join(failed...)
}

// checkBitFlip flips one bit in a segment of a node's log. Every message must still be delivered intact. The node must repair the record
// without discarding the replica.
func checkBitFlip(ctx context.Context, r *run, d flipCase) error {
	var o cluster.Options
	if d.segment == openSegment {
		o.Args = []string{"--log-cache", "4MiB"} // shrink the cache: the default would hold the whole segment, so the node would never read the flipped bit from disk
	}
	return withCluster(ctx, r, o, func(w *cluster.Warren) error {
		p := &pump{queue: "rotten", size: flipBody, window: 4000, deaths: 1}
		n, err := stored(ctx, w, p, d.follower)
		if err != nil {
			return err
		}
		mark := n.Log.Mark()
		where, err := flip(n, d.segment)
		if err != nil {
			return err
		}
		begin := time.Now()
		if err := triggerDetection(ctx, w, n, p, d); err != nil {
			return err
		}
		said, err := reported(ctx, n, mark, "repaired", damagesFamily)
		if err != nil {
			return err
		}
		r.printf("%s: a bit of %s on %s: %d messages delivered as they were published, %d of them flagged", d, where, n.Name, p.expected, p.flagged)
		r.printf("    %s: %s", n.Name, said)
		rebuilt, err := metricSum(ctx, n, rebuiltFamily)
		if err != nil {
			return err
		}
		if rebuilt > 0 {
			return fmt.Errorf("%s discarded a replica because of one bit", n.Name)
		}
		if err := limited(ctx, rebuiltLimit, w.AwaitWhole); err != nil {
			return fmt.Errorf("the cluster did not recover: %w", err)
		}
		r.printf("    the cluster has recovered %.1f s after the damage was done (limit %.0f s)", time.Since(begin).Seconds(), rebuiltLimit.Seconds())
		return drainRepaired(ctx, r, w, n, p)
	})
}

// stored fills the queue, waits for all replicas to catch up, and returns the node to corrupt. That is normally the leader. If follower is
// set, stored first puts the preferred leader in maintenance mode to make it a follower, and returns that node. Reviving the node later
// makes it the leader again, so that it reads its corrupt replica.
func stored(ctx context.Context, w *cluster.Warren, p *pump, follower bool) (*cluster.Node, error) {
	n := w.Nodes[0]
	if err := declare(ctx, n, p.queue); err != nil { // n becomes the leader
		return nil, err
	}
	if follower {
		if err := n.Drain(ctx); err != nil {
			return nil, err
		}
	}
	if err := p.fill(ctx, w.Nodes[1], flipMessages); err != nil {
		return nil, err
	}
	if err := limited(ctx, settleLimit, func(ctx context.Context) error { return w.Await(ctx, unapplied) }); err != nil {
		return nil, err
	}
	leader, err := w.QueueLeader(ctx, p.queue)
	switch {
	case err != nil || !follower:
		return leader, err
	case leader == n:
		return nil, fmt.Errorf("%s is drained, and leads", n.Name)
	}
	return n, nil
}

// unapplied returns "" if each group's replicas have the same applied index. Otherwise it describes a mismatch.
func unapplied(all []cluster.Status) string {
	applied := map[uint64]uint64{}
	for _, s := range all {
		for _, g := range s.Groups {
			if other, seen := applied[g.ID]; seen && other != g.Applied {
				return fmt.Sprintf("%s has applied %d entries of group %d, another node %d", s.Name, g.Applied, g.ID, other)
			}
			applied[g.ID] = g.Applied
		}
	}
	return ""
}

// triggerDetection makes a node read the corrupt record.
func triggerDetection(ctx context.Context, w *cluster.Warren, n *cluster.Node, p *pump, d flipCase) error {
	if d.follower {
		if err := n.Revive(ctx); err != nil {
			return err
		}
	}
	if d.restart {
		if err := n.Kill(); err != nil {
			return err
		}
		if err := n.Start(); err != nil {
			return err
		}
		return limited(ctx, startLimit, n.AwaitReady)
	}
	if err := leads(ctx, w, n, p.queue); err != nil {
		return err
	}
	if err := limited(ctx, 2*rebuiltLimit, func(ctx context.Context) error { return p.drain(ctx, w.Nodes[2], d.segment.past) }); err != nil {
		return fmt.Errorf("drain past the damage: %w", err)
	}
	return nil
}

// reported checks that a node has reported corruption: it waits for a log line with the given words, and requires a nonzero metric.
func reported(ctx context.Context, n *cluster.Node, mark int, words, family string) (line string, err error) {
	if err := limited(ctx, rebuiltLimit, func(ctx context.Context) (err error) {
		line, err = n.Log.Await(ctx, mark, words)
		return err
	}); err != nil {
		return "", fmt.Errorf("%s: %w", n.Name, err)
	}
	got, err := metricSum(ctx, n, family)
	if err == nil && got == 0 {
		err = fmt.Errorf("%s of %s is 0, though it says: %s", family, n.Name, line)
	}
	return line, err
}

// leads waits until a node leads a queue.
func leads(ctx context.Context, w *cluster.Warren, n *cluster.Node, queue string) error {
	ctx, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	return w.Await(ctx, func([]cluster.Status) string {
		l, err := w.QueueLeader(ctx, queue)
		switch {
		case err != nil:
			return err.Error()
		case l != n:
			return l.Name + " leads the queue, not " + n.Name
		}
		return ""
	})
}

// drainRepaired makes the repaired node the leader and consumes the remaining messages from it.
func drainRepaired(ctx context.Context, r *run, w *cluster.Warren, n *cluster.Node, p *pump) error {
	for _, other := range w.Nodes {
		if other != n {
			if err := other.Drain(ctx); err != nil {
				return err
			}
		}
	}
	if err := leads(ctx, w, n, p.queue); err != nil {
		return fmt.Errorf("%s did not become the leader after the repair: %w", n.Name, err)
	}
	p.deaths++
	rest := int(p.next - p.expected)
	if err := limited(ctx, 2*rebuiltLimit, func(ctx context.Context) error { return p.drain(ctx, n, rest) }); err != nil {
		return fmt.Errorf("drain the repaired replica: %w", err)
	}
	r.printf("    %s delivered the other %d as they were published", n.Name, rest)
	return nil
}

// metricSum returns the sum of one metric family on a node.
func metricSum(ctx context.Context, n *cluster.Node, family string) (sum float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	text, err := httpRequest(ctx, http.MethodGet, "http://"+n.Metrics+"/metrics", nil)
	if err != nil {
		return 0, fmt.Errorf("metrics of %s: %w", n.Name, err)
	}
	for line := range strings.SplitSeq(string(text), "\n") {
		if series, value, ok := strings.Cut(line, " "); ok && strings.HasPrefix(series+"{", family+"{") {
			n, err := strconv.ParseFloat(value, 64)
			if err != nil {
				return 0, fmt.Errorf("%s: %w", line, err)
			}
			sum += n
		}
	}
	return sum, nil
}
