package restore

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/cmd/control"
)

// countDeleted reports and counts the messages in the queues and delayed-message exchanges that the restore would replace.
func (r *run) countDeleted(ctx context.Context, objects []restore.Queue) (total uint64, _ error) {
	for _, o := range objects {
		path := control.Path("queues", o.VHost, o.Name.Name) + "?columns=messages,messages_scheduled,messages_dlx"
		if o.Exchange {
			path = control.Path("exchanges", o.VHost, o.Name.Name) + "?columns=messages_delayed"
		}
		var counts struct {
			Messages    *uint64
			Scheduled   uint64 `json:"messages_scheduled"`
			DeadLetters uint64 `json:"messages_dlx"`
			Delayed     uint64 `json:"messages_delayed"`
		}
		err := r.get(ctx, path, &counts)
		switch {
		case ctx.Err() != nil:
			return 0, ctx.Err()
		case o.Exchange && (err != nil || counts.Delayed > 0):
			r.Warn(fmt.Sprintf("--overwrite deletes any delayed messages of %v", o.Name))
		case counts.Messages != nil: // a restore needs no access to the virtual host, but this request does
			*counts.Messages += counts.Scheduled + counts.DeadLetters
			total += *counts.Messages
		}
		if total += counts.Delayed; !o.Exchange && r.Deleting != nil {
			r.Deleting(o.VHost, o.Name.Name, counts.Messages)
		}
	}
	return total, nil
}
