package migrate

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/control"
)

// DelayedMessages counts the messages waiting in one delayed message exchange on the source broker.
type DelayedMessages struct {
	VHost    string `json:"vhost"`
	Exchange string `json:"exchange"`
	Messages int64  `json:"messages"`
	Note     string `json:"note,omitempty"` // explanation, if the count may be too low
}

// countDelayed returns the current count for each delayed message exchange on the source broker.
func (m *Migration) countDelayed(ctx context.Context) (list []DelayedMessages, err error) {
	var exchanges []struct{ VHost, Name, Type string }
	if err := m.source.get(ctx, control.Path("exchanges")+"?columns=vhost,name,type&disable_stats=true", &exchanges); err != nil {
		return nil, err
	}
	for _, x := range exchanges {
		if x.Type != topology.Delayed || (m.cfg.VHost != "" && x.VHost != m.cfg.VHost) {
			continue
		}
		var details struct {
			Delayed statistic `json:"messages_delayed"`
		}
		if err := m.source.get(ctx, control.Path("exchanges", x.VHost, x.Name), &details); err != nil {
			return nil, err
		}
		d := DelayedMessages{VHost: x.VHost, Exchange: x.Name, Messages: details.Delayed.n}
		if !details.Delayed.known {
			d.Note = "the source does not report its delayed messages; delete the exchange there when all are due, and migrate again"
		}
		list = append(list, d)
	}
	return list, nil
}

// planDelayedMessages reports the exchanges that hold delayed messages. Such messages cannot be read over AMQP.
func (m *Migration) planDelayedMessages(ctx context.Context) error {
	list, err := m.countDelayed(ctx)
	for _, d := range list {
		object := fmt.Sprintf("exchange %q in vhost %q", d.Exchange, d.VHost)
		if d.Note == "" {
			object += fmt.Sprintf(" (%d now)", d.Messages)
		}
		m.Plan.add(NotMoved, object, "delayed messages cannot be read before they are due; "+
			"keep the source running until they have reached their queues, and migrate again")
	}
	return err
}

// compareDelayed adds each delayed message exchange to the result, unless the exchange is known to be empty.
func (m *Migration) compareDelayed(ctx context.Context, result *Result) error {
	list, err := m.countDelayed(ctx)
	if err != nil {
		return err
	}
	for _, d := range list {
		if d.Note == "" && !m.source.isWarren() {
			if d.Note, err = m.checkOtherNodes(ctx, d); err != nil {
				return err
			}
		}
		if d.Messages > 0 || d.Note != "" {
			result.Delayed = append(result.Delayed, d)
			result.Remaining += d.Messages
		}
	}
	return nil
}

// checkOtherNodes returns a note naming the other source nodes that may still hold delayed messages for the exchange. Each RabbitMQ node
// counts only its own delayed messages, so the note names a node until a run connected to that node has found the exchange empty.
func (m *Migration) checkOtherNodes(ctx context.Context, d DelayedMessages) (note string, err error) {
	var nodes []struct{ Name string }
	if err := m.source.get(ctx, control.Path("nodes")+"?columns=name", &nodes); err != nil {
		return "", err
	}
	key, empty := append([]byte("exchange "), queueName{d.VHost, d.Exchange}.key()...), make(map[string]bool)
	if err := m.state.get(key, &empty); err != nil {
		return "", err
	}
	empty[m.source.overview.Node] = d.Messages == 0
	var others []string
	for _, n := range nodes {
		if !empty[n.Name] && n.Name != m.source.overview.Node {
			others = append(others, n.Name)
		}
	}
	if others != nil {
		note = "each node counts only its own delayed messages; migrate again with --from set to each of " + strings.Join(others, ", ")
	}
	return note, m.state.put(key, empty)
}

// checkDueTimeBelowLevel4 predicts whether a release without cluster level 4 refuses a due time. Such a release reads only integers, their
// decimal text and timestamps, but accepts any time in the past, including a number of seconds.
func checkDueTimeBelowLevel4(name string, value any, now time.Time) error {
	due, ok := topology.Integer(value)
	switch v := value.(type) {
	case time.Time:
		due, ok = min(max(v.Unix(), 0), 1<<50)*1000, true
	case string:
		n, err := strconv.ParseInt(v, 10, 64)
		due, ok = n, err == nil
	}
	if !ok {
		return fmt.Errorf("invalid %s: expected a whole number of milliseconds since 1970, or a timestamp", name)
	}
	_, err := message.DueTime(name, max(due, now.UnixMilli()), now)
	return err
}
