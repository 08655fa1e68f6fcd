package messages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/direct"
	"github.com/warrenmq/warren/broker/internal/xdeath"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/dryrun"
)

// Editor sends a changed copy of a dead-lettered message back to its source queue, and then deletes the original.
type Editor struct {
	Browser *Browser
	Client  *Client
}

const editBody = "number:integer! published_at:integer! payload:string payload_encoding:string properties:object headers:object original_address:boolean"

// Routes returns the route table. The route does not set Selects, which would read the body before there is memory for it.
func (s *Editor) Routes() []api.Route {
	return []api.Route{{
		Match: "POST /api/warren/queues/{vhost}/{queue}/messages/edit", Tag: api.Management, VHost: api.VHostAccess,
		DryRun: api.Sandboxed, Handler: s.Client.withMemory(s.requeueEdited), Body: editBody, Response: editedJSON{},
	}}
}

// editedJSON is the response once the copy is confirmed.
type editedJSON struct {
	Queue   string `json:"queue"`            // the queue that has the copy
	Removed bool   `json:"removed"`          // whether this request has deleted the original
	Reason  string `json:"reason,omitempty"` // why it has not
}

func (s *Editor) requeueEdited(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := s.Browser.messageQueue(r, p)
	if err != nil {
		return err
	}
	if q.Stream() {
		return leader.ErrStream
	}
	if err := s.Browser.requireLevel(level.Sixth, "editing a message"); err != nil { // an older leader does not know filterEditable
		return err
	}
	e, err := readEdit(r)
	if err != nil {
		return err
	}
	m, memory, err := s.original(w, r, q.ID, e)
	if err != nil {
		return err
	}
	defer memory.Close()
	from, died := s.Browser.latestDeath(m)
	switch {
	case !died:
		return api.BadRequest("the message was never dead-lettered, so it has no source queue; publish a new message instead")
	case e.originalAddress && !from.HasAddress:
		return api.BadRequest(xdeath.NoAddress + "; omit original_address")
	case e.originalAddress:
		m.Exchange, m.RoutingKey = from.Exchange, from.RoutingKey
	}
	if err := s.Browser.checkAddress(r, q.VHost, &leader.Destination{Exchange: m.Exchange, Key: m.RoutingKey, HasKey: true}); err != nil {
		return err
	}
	if err := cmp.Or(e.apply(m), r.Context().Err()); err != nil {
		return err
	}
	m.Extensions = queue.Extensions(nil).WithDeathsSinceMove(0) // as after a move, cycle detection ignores the old x-death entries
	xdeath.MarkMovedTo(m, from.Queue)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), time.Minute) // stopping when the client leaves would leave both messages
	defer cancel()
	return s.Client.withChannel(w, r.WithContext(ctx), q.VHost, func(c *direct.Client) (any, error) {
		routed, err := c.Requeue(from.Queue, m)
		if err == nil && !routed {
			err = conflict("the source queue '%s' does not exist, so the original was kept; declare the queue, or move the message", from.Queue)
		}
		if err != nil {
			return nil, err
		}
		if dryrun.Active(r.Context()) {
			return editedJSON{Queue: from.Queue, Reason: "this is a dry run"}, nil
		}
		result := s.remove(r.Context(), q.ID, e.number)
		result.Queue = from.Queue
		s.Browser.Audit.Record(r, "messages.edit", "vhost", q.VHost, "queue", q.Name, "number", e.number, "to", from.Queue, "removed", result.Removed)
		return result, nil
	}, publishError)
}

func conflict(format string, args ...any) error {
	return api.NewError(http.StatusConflict, "conflict", fmt.Sprintf(format, args...))
}

// original reads the message to edit, with its payload unless the edit replaces it. The caller must close the account.
func (s *Editor) original(w http.ResponseWriter, r *http.Request, id queue.ID, e *edit) (*queue.Message, *budget.Account, error) {
	read := func(bytes int, filter string) (*leader.Browsed, error) {
		found, err := s.Browser.Store.Browse(r.Context(), id, leader.Browse{After: e.number - 1, Limit: 1, Bytes: bytes}, filter)
		if err != nil || len(found.Messages) == 0 {
			return nil, err
		}
		// The time tells the message from one that got the same number in a re-created queue.
		if m := &found.Messages[0]; m.Number == e.number && m.At.UnixMilli() == e.publishedAt {
			return m, nil
		}
		return nil, nil
	}
	m, err := read(0, "")
	switch {
	case err != nil:
		return nil, nil, err
	case m == nil:
		return nil, nil, api.NotFound(fmt.Sprintf("the queue no longer has message %d; list its messages again", e.number))
	case m.Held:
		return nil, nil, conflict("message %d is unacknowledged; try again when its consumer has requeued it", e.number)
	case !e.hasPayload && m.BodyBytes > browseBytesMax:
		return nil, nil, api.BadRequest(fmt.Sprintf("a payload of %d bytes is too large to keep in an edit, which allows %d; requeue the message unchanged",
			m.BodyBytes, browseBytesMax))
	}
	keep := m.BodyBytes
	if e.hasPayload {
		keep = 0
	}
	memory, err := s.Browser.reservePage(w, r, 1, uint64(keep+len(m.Message.Properties)))
	if err != nil {
		return nil, nil, err
	}
	if m, err = read(keep, filterEditable+"=true"); err == nil && m == nil {
		err = conflict("message %d was published with AMQP 1.0, MQTT or the stream protocol, or has just left the queue; "+
			"an edit would convert such a message to AMQP 0-9-1, so requeue it unchanged, or publish a new one", e.number)
	}
	if err != nil {
		memory.Close()
		return nil, nil, err
	}
	return &m.Message, memory, nil
}

// remove deletes the original. A failure is part of the result, because an error would make the client send a second copy.
func (s *Editor) remove(ctx context.Context, id queue.ID, number uint64) editedJSON {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	done, err := s.Browser.Store.Operate(ctx, id, leader.Operation{Numbers: []uint64{number}})
	switch {
	case errors.Is(err, leader.ErrNoQueue), err == nil && done.Done+done.Held == 0:
		return editedJSON{Reason: "the original had already left the queue"}
	case err != nil:
		return editedJSON{Reason: "the original may still be in the queue: " + err.Error()}
	case done.Done == 0:
		return editedJSON{Reason: "a consumer has received the original meanwhile"}
	}
	return editedJSON{Removed: true}
}
