package messages

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

type scheduledMessage struct {
	Number       uint64 `json:"number"`
	MessageID    string `json:"message_id"`
	DeliverAt    int64  `json:"deliver_at"`
	Exchange     string `json:"exchange"`
	RoutingKey   string `json:"routing_key"`
	PayloadBytes int    `json:"payload_bytes"`
	content
	Body *decodedBody `json:"amqp10_body,omitempty"`
}

type scheduledPage struct {
	Messages []scheduledMessage `json:"messages"`
	Next     *string            `json:"next"` // the "after" parameter for the next page; null on the last page
}

// scheduleQueue returns the queue for a request about scheduled messages (see messageQueue). It fails below cluster level 3.
func (s *Browser) scheduleQueue(r *http.Request, p api.Params) (q topology.Queue, err error) {
	if q, err = s.messageQueue(r, p); err != nil {
		return q, err
	}
	s.Defs.View(func(t *topology.Topology) { err = t.RequireLevel(level.Third, "scheduling") })
	return q, err
}

func parseScheduleKey(text string) (key queue.ScheduleKey, ok bool) {
	if text == "" {
		return key, true
	}
	due, number, _ := strings.Cut(text, "-")
	var err1, err2 error
	key.Due, err1 = strconv.ParseInt(due, 10, 64)
	key.Number, err2 = strconv.ParseUint(number, 10, 64)
	return key, err1 == nil && err2 == nil
}

func (s *Browser) listScheduled(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := s.scheduleQueue(r, p)
	if err != nil {
		return err
	}
	query := r.URL.Query()
	limit, badLimit := api.QueryNumber(query, "limit", browseLimit, browseLimitMax)
	payload, badPayload := api.QueryNumber(query, "truncate", browsePayload, browseBytesMax)
	after, ok := parseScheduleKey(query.Get("after"))
	encoding := cmp.Or(query.Get("encoding"), "auto")
	switch {
	case badLimit != "" || limit == 0:
		return api.BadRequest(fmt.Sprintf("limit must be a whole number from 1 to %d", browseLimitMax))
	case badPayload != "":
		return api.BadRequest(badPayload)
	case !ok:
		return api.BadRequest(`after must be the value of "next" from the previous page`)
	case encoding != "auto" && encoding != "base64":
		return api.BadRequest("Unsupported encoding. Please use auto or base64.")
	}
	memory, err := s.reservePage(w, r, limit, payload)
	if err != nil {
		return err
	}
	defer memory.Close()
	found, err := s.Store.ListScheduled(r.Context(), q.ID, leader.ScheduleQuery{After: after, Limit: int(limit), Bytes: int(payload)})
	if err != nil {
		return err
	}
	shown := showPage(&leader.BrowsePage{Messages: found.Messages}, false, false, encoding)
	page := scheduledPage{Messages: make([]scheduledMessage, len(shown.Messages))}
	for i, m := range shown.Messages {
		page.Messages[i] = scheduledMessage{
			Number: m.Number, MessageID: message.Stored(found.Messages[i].Message.Properties).MessageID(), DeliverAt: m.ExpiresAt,
			Exchange: m.Exchange, RoutingKey: m.RoutingKey, PayloadBytes: m.PayloadBytes, content: m.content, Body: m.Body,
		}
		if found.More || shown.Next != nil {
			page.Next = new(fmt.Sprintf("%d-%d", m.ExpiresAt, m.Number))
		}
	}
	return replyPage(w, page.Messages, map[string]any{"next": page.Next})
}

// changeScheduled reschedules (PUT) or cancels (DELETE) messages, selected by message ID or by a single number.
func (s *Browser) changeScheduled(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := s.scheduleQueue(r, p)
	if err != nil {
		return err
	}
	c := leader.ScheduleChange{MessageID: p["message_id"], Numbers: queue.Range{First: 1, Last: math.MaxUint64}, Cancel: r.Method == http.MethodDelete}
	selected, attrs := fmt.Sprintf("the ID '%s'", c.MessageID), []any{"vhost", q.VHost, "queue", q.Name, "message_id", c.MessageID}
	if c.MessageID == "" {
		n, err := strconv.ParseUint(p["number"], 10, 64)
		if err != nil || n == 0 {
			return api.BadRequest("the message number must be a positive integer")
		}
		c.Numbers = queue.Range{First: n, Last: n}
		selected, attrs = fmt.Sprintf("the number %d", n), []any{"vhost", q.VHost, "queue", q.Name, "number", n}
	}
	event := "messages.cancel"
	if !c.Cancel {
		if c.Due, err = dueInBody(r, s.Now()); err != nil {
			return err
		}
		event, attrs = "messages.reschedule", append(attrs, "deliver_at", c.Due)
	}
	count, err := s.Store.ChangeScheduled(r.Context(), q.ID, c)
	if count > 0 {
		s.Audit.Record(r, event, append(attrs, "messages", count)...)
	}
	switch {
	case err != nil:
		return err
	case count == 0:
		return api.NotFound("no scheduled message has " + selected + "; it may already be due or canceled")
	default:
		return api.Reply(w, map[string]uint64{"count": count})
	}
}

// dueInBody reads the new due time from the request body.
func dueInBody(r *http.Request, now time.Time) (due int64, err error) {
	f, err := api.Body(r, "deliver_at")
	if err != nil {
		return 0, err
	}
	return message.DueTime("deliver_at", f["deliver_at"], now)
}
