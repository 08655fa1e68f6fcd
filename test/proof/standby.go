package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	promotionTarget = 5 * time.Second
	lagAlertSeconds = 60 // the threshold in deploy/prometheus/warren-rules.yml
	copyLimit       = 20 * time.Minute
	outageBacklog   = 1000 // messages that stay in the queue when the churn ends
)

// standbyPhases measures a warm standby. It reports times and percentages beside their targets, and fails only on the requirements.
func standbyPhases(ctx context.Context, r *run) error {
	phase := func(westNodes int, do func(context.Context, *run, *regions) error) func() error {
		return func() error { return withRegions(ctx, r, westNodes, func(p *regions) error { return do(ctx, r, p) }) }
	}
	return r.runPhases([]namedPhase{
		{"lag", phase(3, standbyCost)}, {"lag-one", phase(1, standbyCost)},
		{"promotion", phase(3, promoteBacklog)}, {"outage", phase(3, linkOutage)},
	})
}

func againstTarget(met bool) string {
	if met {
		return "met"
	}
	return "MISSED"
}

// catchUp waits for west to catch up, for longer than the campaign would.
func (p *regions) catchUp(ctx context.Context) error {
	return limited(ctx, copyLimit, func(ctx context.Context) error {
		return wait.Poll(ctx, time.Second, func() error { return p.west.site.CatchUp(ctx) })
	})
}

// promoteBacklog measures a forced promotion with a long queue. The -n flag sets the millions of messages.
func promoteBacklog(ctx context.Context, r *run, p *regions) error {
	count := r.size(10_000_000, 200_000, 1_000_000)
	if err := fillQuickly(ctx, p.east.Nodes[0], "backlog", count); err != nil {
		return err
	}
	began := time.Now()
	if err := p.west.site.Insist(ctx, http.MethodPut, "/api/standby", p.west.site.FollowRequest(p.east.site)); err != nil {
		return err
	}
	if err := p.catchUp(ctx); err != nil {
		return err
	}
	r.printf("first copy of %d messages: %.1f s", count, time.Since(began).Seconds())
	p.east.kill(p.east.Nodes)
	began = time.Now()
	if _, err := p.west.site.Promote(ctx); err != nil {
		return err
	}
	promoted := time.Since(began)
	return withChannel(ctx, p.west.Nodes[0].AMQP, pumpHeartbeat, func(ch *amqp.Channel) error {
		d, _, err := ch.Get("backlog", false)
		if err != nil {
			return err
		}
		took := time.Since(began)
		r.printf("promotion with %d messages: %.2f s, first delivery after %.2f s (target %v: %s)",
			count, promoted.Seconds(), took.Seconds(), promotionTarget, againstTarget(took < promotionTarget))
		if int(d.MessageCount) != count-1 || !d.Redelivered {
			return fmt.Errorf("the first message has %d behind it, want %d; redelivered: %t", d.MessageCount, count-1, d.Redelivered)
		}
		return nil
	})
}

// fillQuickly publishes messages of 16 bytes with "warren bench", which is much faster than a client library.
func fillQuickly(ctx context.Context, n *cluster.Node, queue string, count int) error {
	binary, err := cluster.Binary()
	if err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, binary, "bench", "--url", "amqp://"+n.AMQP, "--queue", queue, "--count", strconv.Itoa(count),
		"--size", "16", "--confirm", "10000", "--consumers", "0", "--keep", "--timeout", "2m").CombinedOutput()
	if err != nil {
		return fmt.Errorf("warren bench: %w: %s", err, out)
	}
	return nil
}

// linkOutage cuts the link while messages pass through the primary. The -n flag sets the volume in GB.
func linkOutage(ctx context.Context, r *run, p *regions) error {
	volume, nodes := r.size(5000, 600, 1000)*1_000_000, p.east.Nodes
	churn := &pump{queue: "churn", size: churnBody, window: churnWindow, ahead: make(chan struct{}, churnWindow)}
	churn.deaths = volume / churnBody // allows any redelivered flag, because the load may move leaders
	if err := errors.Join(declare(ctx, nodes[0], churn.queue), p.west.site.Follow(ctx, p.east.site, false)); err != nil {
		return err
	}
	heal, disks := p.link.cut(), watchPeaks(ctx, p.east.Warren, churnSamplePeriod, (*cluster.Node).Disk)
	if err := errors.Join(through(ctx, nodes[1], nodes[2], churn, volume/churnBody), disks.stop()); err != nil {
		return err
	}
	most, limit := slices.Max(disks.highest()), 2*(int64(churnWindow)*churnBody+churnOverhead)+churnSlack
	r.printf("%d MB through the primary with the link cut: at most %d MiB on a disk (limit %d MiB)", volume/1_000_000, most>>20, limit>>20)
	if most > limit {
		return fmt.Errorf("a node of the primary had %d MiB on disk", most>>20)
	}
	churn.ahead = nil
	if err := errors.Join(churn.fill(ctx, nodes[0], outageBacklog), p.awaitLagMetric(ctx, true)); err != nil {
		return err
	}
	heal()
	began := time.Now()
	if err := p.catchUp(ctx); err != nil {
		return err
	}
	r.printf("the standby caught up in %.1f s", time.Since(began).Seconds())
	if err := errors.Join(p.awaitLagMetric(ctx, false), p.west.site.Switchover(ctx)); err != nil {
		return err
	}
	drain := func(ctx context.Context) error { return churn.drain(ctx, p.west.Nodes[0], outageBacklog) }
	if err := limited(ctx, drainLimit, drain); err != nil {
		return err
	}
	return empty(ctx, p.west.Nodes[0], churn.queue)
}

var lagSample = regexp.MustCompile(`(?m)^warren_standby_lag_seconds(?:\{.*\})? (\S+)$`)

// awaitLagMetric waits until the metric of both clusters is above the alert's threshold, or until it is below.
func (p *regions) awaitLagMetric(ctx context.Context, above bool) error {
	ctx, cancel := context.WithTimeout(ctx, 2*lagAlertSeconds*time.Second)
	defer cancel()
	return wait.Poll(ctx, time.Second, func() error {
		for _, c := range []*region{p.east, p.west} {
			metrics, err := httpcall.Get(ctx, "http://"+c.Nodes[0].Metrics+"/metrics")
			match := lagSample.FindStringSubmatch(metrics)
			if err != nil || match == nil {
				return errors.Join(fmt.Errorf("%s exports no warren_standby_lag_seconds", c.site.Name), err)
			}
			if lag, err := strconv.ParseFloat(match[1], 64); err != nil || (lag > lagAlertSeconds) != above {
				return fmt.Errorf("%s exports a lag of %s s; want it above %d s: %t", c.site.Name, match[1], lagAlertSeconds, above)
			}
		}
		return nil
	})
}
