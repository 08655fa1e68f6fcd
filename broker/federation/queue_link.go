package federation

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/worker"
)

func (p *Provider) runQueueLink(context.Context, *Link, *worker.Handle) error {
	return errors.New("queue federation is not supported")
}
