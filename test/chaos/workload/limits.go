package workload

import (
	"context"
	"time"
)

// stepLimit is the timeout for each step of a setup, drain or audit on a healthy cluster.
const stepLimit = 90 * time.Second

// limit returns the time allowed for a step that takes at most d on an idle machine.
func (c *Clients) limit(d time.Duration) time.Duration { return max(d, c.HangLimit) }

// retry calls try() until it succeeds or stepLimit expires.
func (c *Clients) retry(ctx context.Context, try func() error) error {
	err := try()
	for deadline := time.Now().Add(c.limit(stepLimit)); err != nil && time.Now().Before(deadline) && sleep(ctx, 2*retryDelay); {
		err = try()
	}
	return err
}

// setUp runs an idempotent step of Declare. On a slow machine, a request to a healthy cluster can time out, so the step is then retried.
func (c *Clients) setUp(ctx context.Context, step func(context.Context) error) error {
	if c.HangLimit == 0 {
		return step(ctx)
	}
	return c.retry(ctx, func() error { return step(ctx) })
}
