package discard

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/standby"
)

// Queue is a queue that may lose messages.
type Queue struct {
	Name, VHost, Node string
	Group             uint64 // 0 if the queue is not replicated
	Members, Online   []string
	Messages          *uint64 // nil if unknown
	Scheduled         uint64  `json:"messages_scheduled"`
	DeadLetters       uint64  `json:"messages_dlx"`
}

// Describe returns the warning for an action that discards messages of the given queues.
func Describe(action, copies string, queues ...Queue) string {
	names := make([]string, len(queues))
	for i, q := range queues {
		count := "unknown"
		if q.Messages != nil {
			count = fmt.Sprint(*q.Messages + q.Scheduled + q.DeadLetters)
		}
		names[i] = fmt.Sprintf("'%s' in vhost '%s' (messages: %s)", q.Name, q.VHost, count)
	}
	return fmt.Sprintf("%s. Queues: %s. Other copies: %s.", action, strings.Join(names, ", "), copies)
}

// List warns of the queues that an action affects. The function copies names a queue's other copies, or returns "" if it is not affected.
// The listing must not prevent the action, so a failure is only a warning, and at least half of the time until the deadline remains.
func List(ctx context.Context, c *control.Client, warn func(string), action string, counted bool, copies func(Queue) string) {
	limit := 15 * time.Second
	if deadline, set := ctx.Deadline(); set {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	const path = "/api/queues?columns=name,vhost,node,group,members,online,messages,messages_scheduled,messages_dlx&disable_stats="
	var queues []Queue
	if err := c.Get(ctx, fmt.Sprint(path, !counted), &queues); err != nil {
		warn(fmt.Sprintf("%s. Cannot list the queues: %v", action, err))
	}
	byCopies := map[string][]Queue{}
	for _, q := range queues {
		text := copies(q)
		byCopies[text] = append(byCopies[text], q)
	}
	delete(byCopies, "")
	inStandby := sync.OnceValue(func() string { return standbyNote(ctx, c) })
	for _, text := range slices.Sorted(maps.Keys(byCopies)) {
		if strings.HasPrefix(text, "none running") {
			warn(Describe(action, text, byCopies[text]...) + inStandby())
		} else {
			warn(Describe(action, text, byCopies[text]...))
		}
	}
}

// standbyNote returns a sentence that mentions the cluster's standby, or "" if it has none or does not say.
func standbyNote(ctx context.Context, c *control.Client) string {
	var s standby.Status
	if c.Get(ctx, control.Path("standby"), &s) != nil || s.Role != "primary" {
		return ""
	}
	return " The standby may have some of these messages, which was not verified."
}

// OnPrimary describes the other copies of the messages that follow discards. The command does not compare the two clusters.
const OnPrimary = "none verified; the primary may lack any of these messages"

// Held selects, for List, the queues whose copies a standby holds since a forced recovery on its primary.
func Held(s standby.Status) func(Queue) string {
	return func(q Queue) string {
		if slices.Contains(s.QueuesBehind, standby.QueueBehind{VHost: q.VHost, Name: q.Name, Cause: "held"}) {
			return OnPrimary
		}
		return ""
	}
}
