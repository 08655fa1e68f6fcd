package core

import (
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
)

// At most maxArgumentWarnings different warnings are logged in each argumentWarningWindow. Applications may declare before every publish.
const (
	maxArgumentWarnings   = 100
	argumentWarningWindow = 10 * time.Minute
)

type argumentWarning struct {
	kind                arguments.Kind
	vhost, name, reason string
}

// argumentWarnings limits the rate of warnings about arguments.
type argumentWarnings struct {
	mu     sync.Mutex
	began  time.Time                // start of the current window
	logged map[argumentWarning]bool // in the current window
}

// admit reports whether w may be logged.
func (a *argumentWarnings) admit(w argumentWarning, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.logged == nil || now.Sub(a.began) >= argumentWarningWindow {
		a.began, a.logged = now, make(map[argumentWarning]bool)
	}
	if a.logged[w] || len(a.logged) == maxArgumentWarnings {
		return false
	}
	a.logged[w] = true
	return true
}

// warnOfArguments logs warnings about the arguments of an object, because AMQP cannot send a warning to the client. The name of a binding
// is that of its destination, and the name of a consumer is that of its queue.
func (s *Session) warnOfArguments(kind arguments.Kind, name string, warnings []string) {
	for _, reason := range warnings {
		s.logArguments(kind, name, "arguments accepted with a warning", reason)
	}
}

// explainRefusal adds the cause and the valid forms to an error about one of q's arguments. A messaging client must get RabbitMQ's exact
// text, so the explanation is logged instead.
func (s *Session) explainRefusal(q *topology.Queue, err error) error {
	hint := arguments.Hint(q, err)
	switch {
	case hint == "":
	case s.c.request != nil:
		return errcode.With(&topology.Error{Kind: topology.ErrPreconditionFailed, Text: explanation(err) + "; " + hint}, errcode.Of(err))
	default:
		s.logArguments(arguments.Queue, q.Name, "argument refused", hint)
	}
	return err
}

func (s *Session) logArguments(kind arguments.Kind, name, event, reason string) {
	if s.c.request != nil { // the HTTP API returns and logs its own warnings
		return
	}
	if s.c.b.argumentWarnings.admit(argumentWarning{kind, s.vhost(), name, reason}, time.Now()) {
		s.Logger().Warn(string(kind)+" "+event, "name", name, "reason", reason)
	}
}
