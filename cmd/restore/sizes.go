package restore

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/cmd/control"
)

// queueSizes reads the sizes of the cluster's queues, with one listing per virtual host.
type queueSizes struct {
	get    func(ctx context.Context, path string, into any) error
	listed map[string]bool // by virtual host
	known  map[restore.Name]amount
}

const sizeColumns = "?columns=vhost,name,messages,message_bytes"

// sizeRow has nil sizes if the queue's leader does not respond.
type sizeRow struct {
	VHost, Name string
	Messages    *int64
	Bytes       *int64 `json:"message_bytes"`
}

func (s *queueSizes) of(ctx context.Context, name restore.Name) (amount, error) {
	if !s.listed[name.VHost] {
		var rows []sizeRow
		if err := s.get(ctx, control.Path("queues", name.VHost)+sizeColumns, &rows); err != nil {
			return amount{}, fmt.Errorf("list the queues of virtual host %q: %w", name.VHost, err)
		}
		s.listed[name.VHost] = true
		for _, q := range rows {
			if q.Messages != nil && q.Bytes != nil {
				s.known[restore.Name{VHost: q.VHost, Name: q.Name}] = amount{*q.Messages, *q.Bytes}
			}
		}
	}
	if size, ok := s.known[name]; ok {
		return size, nil
	}
	var q sizeRow // JSON cannot represent every name, so the listing may have the queue under another one
	if err := s.get(ctx, control.Path("queues", name.VHost, name.Name)+sizeColumns, &q); err != nil {
		return amount{}, fmt.Errorf("read the length of %v: %w", name, err)
	}
	if q.Messages == nil || q.Bytes == nil {
		return amount{}, fmt.Errorf("the length of %v is unknown, because its leader does not respond; try again later", name)
	}
	return amount{*q.Messages, *q.Bytes}, nil
}
