package restore

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/cmd/control"
)

// countDeleted counts the messages in the queues and delayed-message exchanges that the restore would replace.
func (r *run) countDeleted(ctx context.Context, objects []restore.Queue) error {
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
		text, err := r.node.Exchange(ctx, http.MethodGet, path, nil, nil)
		if err == nil {
			err = json.Unmarshal(text, &counts)
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil: // a restore needs no access to the virtual host, but this request does
			r.Warn(fmt.Sprintf("cannot count the messages of %v, which would be deleted: %v", o.Name, err))
		case o.Exchange:
			r.result.WouldDelete += counts.Delayed
		case counts.Messages == nil:
			r.Warn(fmt.Sprintf("cannot count the messages of %v, which would be deleted: its leader did not report them", o.Name))
		default:
			r.result.WouldDelete += *counts.Messages + counts.Scheduled + counts.DeadLetters
		}
	}
	return nil
}
