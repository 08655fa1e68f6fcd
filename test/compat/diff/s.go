package diff

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/test/internal/wait"
)

// P and T are short names for message properties and field tables.
type (
	P = wire.Properties
	T = wire.Table
)

const (
	// waitLimit guards each wait for Warren against a hang. It must stay below 90 s, because some scenarios tell a short TTL from one of
	// that length.
	waitLimit = 80 * time.Second
	// rabbitMQAnswerLimit is shorter, because some scenarios record that RabbitMQ never responds.
	rabbitMQAnswerLimit = 15 * time.Second
)

// answerLimit returns the timeout for a response of the broker.
func (s *S) answerLimit() time.Duration {
	if s.OnWarren() {
		return waitLimit
	}
	return rabbitMQAnswerLimit
}

// S is one run of a scenario against one broker. It opens connections and records the transcript. It is not safe for
// concurrent use.
type S struct {
	ctx    context.Context
	cancel context.CancelFunc // ends the run
	broker *Broker
	kind   Kind
	suffix string // makes names unique; stripped from the transcript
	first  int    // node used for the first connection

	counters bool // record the delivery count headers
	away     bool // place queue leaders on a node other than the declaring client's node
	late     bool // the run has lost a race; see Race

	lines    []string
	seen     map[string]string // maps generated names to their placeholders in the transcript
	conns    []*Conn
	named    int // number of connections in the transcript
	names    []string
	cleanups []func()
	side     *Conn // helper connection for Put and cleanup; not shown in the transcript
	sideCh   *Channel
}

// stoppedMark is the prefix of the last transcript line if the scenario stopped early.
const stoppedMark = "stopped: "

// stopped is the panic value used to stop a scenario early.
type stopped struct{}

// stop ends the scenario early and writes the reason to the transcript.
func (s *S) stop(format string, args ...any) {
	s.Record("%s%s", stoppedMark, fmt.Sprintf(format, args...))
	panic(stopped{})
}

// Record adds a line to the transcript, replacing generated names with placeholders.
func (s *S) Record(format string, args ...any) {
	line := format
	if len(args) > 0 {
		line = fmt.Sprintf(format, args...)
	}
	s.lines = append(s.lines, s.symbolic(line))
}

// Name adds a suffix that makes a name unique to this run. The transcript omits the suffix. Queues and exchanges with
// these names are deleted after the run.
func (s *S) Name(what string) string {
	name := what + s.suffix
	s.names = append(s.names, name)
	return name
}

// Kind returns the queue kind that this run tests.
func (s *S) Kind() Kind { return s.kind }

// OnWarren reports whether the broker is Warren. Use it only for setup, never to change what the transcript records.
func (s *S) OnWarren() bool { return s.broker.warren != nil }

// Context returns a context that is canceled when the run times out.
func (s *S) Context() context.Context { return s.ctx }

// Cleanup registers f to be called after the scenario. Cleanup functions run in last-in, first-out order, and their operations are not
// recorded.
func (s *S) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

// Pause sleeps for d. Use it only for timed behavior, such as a TTL or a heartbeat.
func (s *S) Pause(d time.Duration) {
	select {
	case <-time.After(d):
	case <-s.ctx.Done():
		s.stop("out of time")
	}
}

// Eventually polls until so returns true. The transcript shows only the outcome, not the individual attempts.
func (s *S) Eventually(what string, so func() bool) {
	mark := len(s.lines)
	defer func() {
		if r := recover(); r != nil { // if an attempt stops the scenario, drop that attempt's transcript lines except the last, which gives the reason
			why := s.lines[len(s.lines)-1]
			if s.ctx.Err() != nil {
				why = s.symbolic(stoppedMark + "never so: " + what)
			}
			s.lines = append(s.lines[:mark], why)
			panic(r)
		}
	}()
	for named, deadline := s.named, time.Now().Add(waitLimit); ; {
		s.named = named // reset the count, so that retries do not change the numbering of connections
		ok := so()
		s.lines = s.lines[:mark]
		if ok {
			s.Record("eventually %s", what)
			return
		}
		if wait.Sleep(s.ctx, 20*time.Millisecond) != nil || time.Now().After(deadline) {
			s.stop("never so: %s", what)
		}
	}
}

// Silently calls do() without recording. It returns the lines that do() would have added to the transcript.
func (s *S) Silently(do func()) []string {
	mark := len(s.lines)
	do()
	told := slices.Clone(s.lines[mark:])
	s.lines = s.lines[:mark]
	return told
}

// Put publishes bodies to a queue on a separate connection and waits for the confirms.
func (s *S) Put(queue string, bodies ...string) {
	for _, b := range bodies {
		s.PutWith("", queue, P{}, b)
	}
}

// PutWith is like Put, but publishes one message with the given exchange, routing key and properties.
func (s *S) PutWith(exchange, key string, p P, body string) {
	line := fmt.Sprintf("put exchange=%s key=%s%s %s", text(exchange), text(key), properties(p), bodyText([]byte(body)))
	s.Silently(func() {
		ch := s.aside()
		ch.Publish(exchange, key, p, body)
		switch answers := ch.Confirms(1); {
		case answers == nil:
			line += " closed: " + s.lines[len(s.lines)-1]
		case answers[0] != "ack":
			line += " refused"
		}
	})
	s.Record("%s", line)
}

// aside returns a helper channel in confirm mode. The channel is hidden from the scenario.
func (s *S) aside() *Channel {
	if s.sideCh == nil {
		s.side = s.dial("side", s.first+len(s.broker.Addrs)-1, newLogin(nil))
		s.side.handshake()
		s.sideCh = s.side.Channel()
		s.sideCh.Do(&wire.ConfirmSelect{})
	}
	return s.sideCh
}

// Gone waits until a queue no longer exists.
func (s *S) Gone(queue string) {
	s.Eventually(fmt.Sprintf("no queue %s", queue), func() bool {
		ch := s.sideChannel()
		it := ch.Do(&wire.QueueDeclare{Queue: queue, Passive: true})
		if c, ok := it.Method.(*wire.ChannelClose); ok {
			return c.ReplyCode == wire.NotFound
		}
		ch.Do(&wire.ChannelClose{ReplyCode: 200})
		return false
	})
}

// Expired waits until a queue no longer exists, and records nothing. It polls the HTTP API, because a passive declare, as in Gone, would
// restart the queue's expiry timer.
func (s *S) Expired(queue string) {
	s.Silently(func() {
		s.Agreed("/api/queues/%2F/"+queue, "queue "+queue+" has expired", func(r Reply) bool { return r.Status == http.StatusNotFound })
	})
}

// Queue waits until a queue has the given numbers of ready messages and consumers. A count of -1 matches any number. Queue polls on a
// separate connection, which cannot access exclusive queues. For an exclusive queue, use Channel.Await.
func (s *S) Queue(queue string, messages, consumers int) {
	s.Eventually(fmt.Sprintf("queue %s has %s ready, %s consumers", queue, count(messages), count(consumers)), func() bool {
		ch := s.sideChannel()
		defer ch.conn.forget(ch)
		return ch.has(queue, messages, consumers)
	})
}

func (s *S) sideChannel() *Channel {
	s.aside()
	return s.side.Channel()
}

func count(n int) string {
	if n < 0 {
		return "any"
	}
	return fmt.Sprint(n)
}

// end closes all connections and deletes the run's queues and exchanges.
func (s *S) end(ctx context.Context) {
	s.ctx = ctx
	quietly := func(f func()) { s.guard(func() error { f(); return nil }) }
	s.hangUp()
	s.side, s.sideCh = nil, nil // the helper connection is closed by now, so make the cleanup open a new one
	for i := len(s.cleanups) - 1; i >= 0; i-- {
		quietly(s.cleanups[i])
	}
	if len(s.names) > 0 {
		quietly(s.deleteNames)
	}
	s.hangUp() // cleanup functions also open connections
	for _, c := range s.conns {
		<-c.read
	}
}

func (s *S) hangUp() {
	for _, c := range s.conns {
		c.net.Close()
	}
}

// deleteNames deletes the queues and exchanges named by S.Name. It tolerates failures, because the broker may already be deleting an
// exclusive queue.
func (s *S) deleteNames() {
	ch := s.aside()
	for _, n := range s.names {
		for _, m := range []wire.Method{&wire.QueueDelete{Queue: n}, &wire.ExchangeDelete{Exchange: n}} {
			ch.Do(m)
			if ch.closed {
				ch = s.sideChannel()
			}
		}
	}
}

// guard calls do outside a scenario. If do calls S.stop, guard recovers from the resulting panic and returns the reason as an error.
func (s *S) guard(do func() error) (err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case stopped:
			err = errors.New(s.lines[len(s.lines)-1])
		default:
			panic(r)
		}
	}()
	return do()
}

// generated describes the formats of server-generated names.
var generated = []struct{ prefix, chars string }{
	{"amq.gen-", urlSafe}, {"amq.ctag-", urlSafe}, {"amq.rabbitmq.reply-to.", urlSafe + ".=+/"},
}

const urlSafe = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"

// symbolic replaces run-specific values with placeholders.
func (s *S) symbolic(line string) string {
	line = strings.ReplaceAll(line, s.suffix, "")
	for _, g := range generated {
		var out strings.Builder
		for {
			i := strings.Index(line, g.prefix)
			if i < 0 {
				break
			}
			rest := line[i+len(g.prefix):]
			n := 0
			for n < len(rest) && strings.IndexByte(g.chars, rest[n]) >= 0 {
				n++
			}
			before, after := line[:i], rest[n:]
			if strings.HasSuffix(before, `"`) && strings.HasPrefix(after, `"`) { // drop the quotes so that the transcripts match: only one of the two brokers generates names that need quoting
				before, after = before[:i-1], after[1:]
			}
			out.WriteString(before)
			out.WriteString(s.symbol(g.prefix, rest[:n]))
			line = after
		}
		line = out.String() + line
	}
	return line
}

// symbol returns the placeholder for a generated name. Placeholders are numbered in order of first appearance.
func (s *S) symbol(prefix, tail string) string {
	if len(tail) < 16 { // too short for a generated name, so the client chose it
		return prefix + tail
	}
	if sym, ok := s.seen[prefix+tail]; ok {
		return sym
	}
	n := 1
	for k := range s.seen {
		if strings.HasPrefix(k, prefix) {
			n++
		}
	}
	sym := fmt.Sprintf("%s<%d>", prefix, n)
	s.seen[prefix+tail] = sym
	return sym
}
