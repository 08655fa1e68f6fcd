package management

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// Schedules are the messages that wait for their due time, in a queue or in a delayed message exchange.
type Schedules interface {
	ListScheduled(ctx context.Context, id queue.ID, q leader.ScheduleQuery) (leader.SchedulePage, error)
	// ChangeScheduled returns how many messages it canceled or rescheduled, also with an error.
	ChangeScheduled(ctx context.Context, id queue.ID, c leader.ScheduleChange) (uint64, error)
}

func (s *Server) scheduleRoutes() {
	for _, path := range []string{"/api/queues/{vhost}/{queue}/scheduled", "/api/exchanges/{vhost}/{exchange}/scheduled"} {
		s.handle(get, path, vhostUser, s.listScheduled)
		for _, method := range []string{put, del} {
			s.handle(method, path+"/{message_id}", vhostUser, s.changeScheduled)
			s.handle(method, path+"/number/{number}", vhostUser, s.changeScheduled)
		}
	}
}

type scheduledMessage struct {
	Number       uint64 `json:"number"`
	MessageID    string `json:"message_id"`
	DeliverAt    int64  `json:"deliver_at"`
	Exchange     string `json:"exchange"`
	RoutingKey   string `json:"routing_key"`
	PayloadBytes int    `json:"payload_bytes"`
	content
}

type scheduledPage struct {
	Messages []scheduledMessage `json:"messages"`
	Next     *string            `json:"next"` // the value of after for the next page; null on the last page
}

// scheduleQueue is messageQueue for requests that a leader running an older release cannot serve.
func (s *Server) scheduleQueue(w http.ResponseWriter, r *http.Request, p params) (q topology.Queue, ok bool) {
	if q, ok = s.messageQueue(w, r, p); !ok {
		return q, false
	}
	var err error
	s.cfg.Definitions.View(func(t *topology.Topology) { err = t.RequireLevel(level.Third, "scheduling") })
	if err != nil {
		failed(w, err)
	}
	return q, err == nil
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

func (s *Server) listScheduled(w http.ResponseWriter, r *http.Request, p params) {
	q, ok := s.scheduleQueue(w, r, p)
	if !ok {
		return
	}
	query := r.URL.Query()
	limit, badLimit := queryNumber(query, "limit", browseLimit, browseLimitMax)
	payload, badPayload := queryNumber(query, "truncate", browsePayload, browseBytesMax)
	after, ok := parseScheduleKey(query.Get("after"))
	encoding := cmp.Or(query.Get("encoding"), "auto")
	switch {
	case badLimit != "" || limit == 0:
		badRequest(w, fmt.Sprintf("limit must be a whole number from 1 to %d", browseLimitMax))
		return
	case badPayload != "":
		badRequest(w, badPayload)
		return
	case !ok:
		badRequest(w, `after must be the value of "next" from the previous page`)
		return
	case encoding != "auto" && encoding != "base64":
		badRequest(w, "Unsupported encoding. Please use auto or base64.")
		return
	}
	found, err := s.cfg.Messages.ListScheduled(r.Context(), q.ID, leader.ScheduleQuery{After: after, Limit: int(limit), Bytes: int(payload)})
	if err != nil {
		failed(w, err)
		return
	}
	page := scheduledPage{Messages: make([]scheduledMessage, len(found.Messages))}
	for i := range found.Messages {
		m := showBrowsed(&found.Messages[i], false, encoding)
		page.Messages[i] = scheduledMessage{
			Number: m.Number, MessageID: message.Stored(found.Messages[i].Message.Properties).MessageID(), DeliverAt: m.ExpiresAt,
			Exchange: m.Exchange, RoutingKey: m.RoutingKey, PayloadBytes: m.PayloadBytes, content: m.content,
		}
		if found.More {
			page.Next = new(fmt.Sprintf("%d-%d", m.ExpiresAt, m.Number))
		}
	}
	reply(w, http.StatusOK, page)
}

// changeScheduled reschedules (PUT) or cancels (DELETE) all messages with an ID, or the one with a number.
func (s *Server) changeScheduled(w http.ResponseWriter, r *http.Request, p params) {
	q, ok := s.scheduleQueue(w, r, p)
	if !ok {
		return
	}
	c := leader.ScheduleChange{MessageID: p["message_id"], Numbers: queue.Range{First: 1, Last: math.MaxUint64}, Cancel: r.Method == del}
	selected, attrs := fmt.Sprintf("the ID '%s'", c.MessageID), []any{"vhost", q.VHost, "queue", q.Name, "message_id", c.MessageID}
	if c.MessageID == "" {
		n, err := strconv.ParseUint(p["number"], 10, 64)
		if err != nil || n == 0 {
			badRequest(w, "the message number must be a positive integer")
			return
		}
		c.Numbers = queue.Range{First: n, Last: n}
		selected, attrs = fmt.Sprintf("the number %d", n), []any{"vhost", q.VHost, "queue", q.Name, "number", n}
	}
	event := "messages.cancel"
	if !c.Cancel {
		if c.Due, ok = dueInBody(w, r, s.cfg.Core.Clock.Now()); !ok {
			return
		}
		event, attrs = "messages.reschedule", append(attrs, "deliver_at", c.Due)
	}
	count, err := s.cfg.Messages.ChangeScheduled(r.Context(), q.ID, c)
	if count > 0 {
		s.audit(r, event, append(attrs, "messages", count)...)
	}
	switch {
	case err != nil:
		failed(w, err)
	case count == 0:
		notFound(w, "no scheduled message has "+selected+"; it may already be due or canceled")
	default:
		reply(w, http.StatusOK, map[string]uint64{"count": count})
	}
}

// dueInBody reads the new due time. If there is none, it responds to the request.
func dueInBody(w http.ResponseWriter, r *http.Request, now time.Time) (due int64, ok bool) {
	f, ok := body(w, r, "deliver_at")
	if !ok {
		return 0, false
	}
	due, err := message.DueTime("deliver_at", f["deliver_at"], now)
	if err != nil {
		failed(w, err)
	}
	return due, err == nil
}
