//go:build system

package ctl

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// piped runs warrenctl with the given standard input. If out is nil, the result has the output.
func piped(t *testing.T, in string, out io.Writer, args ...string) result {
	var text, errs strings.Builder
	if out == nil {
		out = &text
	}
	tool := Tool{Program: "warrenctl", In: strings.NewReader(in), Out: out, Err: &errs}
	code := tool.Run(t.Context(), args)
	return result{text.String(), errs.String(), code}
}

// lineWriter passes each write to a channel.
type lineWriter chan string

func (w lineWriter) Write(b []byte) (int, error) {
	w <- string(b)
	return len(b), nil
}

// relayNode is the node that the subtests of TestPublishConsumeAndTail share.
type relayNode struct {
	realNode
	http string
	ch   *amqp.Channel
}

func (n *relayNode) expect(t *testing.T, in string, code int, want string, args ...string) result {
	t.Helper()
	r := piped(t, in, nil, append([]string{"--data", n.dir, "-q"}, args...)...)
	if r.code != code || !strings.Contains(r.out+r.err, want) {
		t.Fatalf("%q: %+v, want code %d and %q", args, r, code, want)
	}
	return r
}

// startTail returns once the tail receives copies.
func (n *relayNode) startTail(t *testing.T, args ...string) (out, errs lineWriter, code chan int) {
	out, errs, code = make(lineWriter), make(lineWriter, 1000), make(chan int, 1)
	tool := Tool{Program: "warrenctl", Out: out, Err: errs}
	go func() { code <- tool.Run(t.Context(), append([]string{"--data", n.dir, "tail"}, args...)) }()
	if line := <-errs; !strings.HasPrefix(line, "Showing") {
		t.Fatal(line)
	}
	return out, errs, code
}

func TestPublishConsumeAndTail(t *testing.T) {
	// Not parallel: a process that another test forks would briefly keep a closed listener open.
	started := live.Start(t, node.Config{}, "n1")[0]
	n := &relayNode{realNode: realNode{started.Dir, started.AMQP}, http: started.HTTP}
	conn, err := n.dial("guest", "guest", "/")
	must(t, err)
	defer conn.Close()
	n.ch, err = conn.Channel()
	must(t, err)

	t.Run("standard input and counts", n.testStandardInput)
	t.Run("each line is a message", n.testLines)
	t.Run("JSON Lines keep the message", n.testJSONLines)
	t.Run("a closed pipe loses nothing, even at a delivery limit of 0", n.testClosedPipe)
	t.Run("a tail does not hide unroutable messages", n.testUnroutableInTail)
	t.Run("a slow tail reports what it dropped", n.testSlowTail)
	t.Run("a remote user has only its own permissions", n.testRemoteUser)
	n.testRevocations(t)
	t.Run("suspended listeners refuse a tunnel", n.testSuspendedListeners)
}

func (n *relayNode) testStandardInput(t *testing.T) {
	n.do(t, "declare_queue", "plain")
	n.expect(t, "typed", 0, "Published 3 messages", "publish", "plain", "-", "--count", "3")
	n.expect(t, "", 0, "Message published", "publish", "plain", "-", "--literal")
	n.expect(t, "", 0, "typed\ntyped\n", "consume", "plain", "--count", "2")
	if r := n.expect(t, "", 0, `"payload":"-"`, "consume", "plain", "--count", "2", "--jsonl"); strings.Contains(r.out, "redelivered") {
		t.Errorf("the first consume fetched more than its count: %s", r.out)
	}
	const good = `{"routing_key":"plain","payload":"a"}` + "\r\n"
	n.expect(t, good+"\n{", exitData, "line 3", "publish", "--jsonl")
	n.expect(t, good+`{"routing_key":"none","payload":""}`, exitUnavailable,
		"Published 1 message; 1 not routed. The first failure is on line 2", "publish", "--jsonl")
	n.expect(t, good+`{"exchange":"none","routing_key":"","payload":""}`, exitData, "Published 1 message; 1 rejected", "publish", "--jsonl")
}

func (n *relayNode) testLines(t *testing.T) {
	n.do(t, "declare_queue", "lines")
	n.expect(t, "\ufeff{\"id\":1}\r\n\r\n b", 0, "Published 2 messages", "publish", "--lines", "lines", "--properties", `{"priority":3.0}`)
	for _, want := range []string{`{"id":1}`, " b"} {
		got, _, err := n.ch.Get("lines", true)
		if err != nil || string(got.Body) != want || got.Priority != 3 {
			t.Errorf("%+v, %v, want %s with priority 3", got, err, want)
		}
	}
	n.expect(t, `{"id":1}`, exitData, "use --lines", "publish", "--jsonl", "lines")
	n.expect(t, "a\n", exitUsage, "needs a routing key", "publish", "--lines", "-")
	n.expect(t, "a\nb\n\x00\n", exitData, "Published lines: 1-2.", "publish", "--lines", "lines", "-")
	n.expect(t, "a\nb\nc\n"+strings.Repeat("x", 16<<20+1)+"\nd\n", exitUnavailable,
		"Published 3 messages; 1 rejected. The first failure is on line 4. Nothing after line 4 was sent.\nPublished lines: 1-3.", "publish", "--lines", "lines")
}

func (n *relayNode) testJSONLines(t *testing.T) {
	n.do(t, "declare_queue", "from")
	n.do(t, "declare_queue", "to")
	sent := amqp.Publishing{Body: []byte{0, 255}, CorrelationId: "\xff%", UserId: "guest", Headers: amqp.Table{
		"short": int16(1), "bytes": []byte{200}, "decimal": amqp.Decimal{Scale: 2, Value: 7}, "list": []any{float32(0.1), nil},
	}}
	must(t, n.ch.Publish("", "from", false, false, sent))
	lines := n.expect(t, "", 0, "typed_headers", "consume", "from", "--count", "1", "--jsonl").out
	n.expect(t, lines, 0, "Published 1 message", "publish", "--jsonl", "to")
	got, _, err := n.ch.Get("to", true)
	must(t, err)
	if !reflect.DeepEqual(sent, amqp.Publishing{Body: got.Body, CorrelationId: got.CorrelationId, UserId: got.UserId, Headers: got.Headers}) {
		t.Errorf("%+v came back as %+v", sent, got)
	}
}

func (n *relayNode) testClosedPipe(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux reports the unread bytes of a pipe to its writer")
	}
	n.do(t, "declare_queue", "strict", "--type", "quorum", "--arguments", `{"x-delivery-limit":0}`)
	n.expect(t, "", 0, "Published 5", "publish", "strict", "m", "--count", "5")
	r, w, err := os.Pipe()
	must(t, err)
	defer w.Close()
	go func() {
		defer r.Close()
		if _, err := bufio.NewReader(r).ReadString('\n'); err != nil {
			t.Error(err)
		}
	}()
	if got := piped(t, "", w, "--data", n.dir, "consume", "strict"); got.code != exitIO || !strings.Contains(got.err, "Consumed 1 message.") {
		t.Fatalf("%+v", got)
	}
	n.expect(t, "", 0, "m\nm\nm\nm\n", "consume", "strict", "--count", "4", "--timeout", "180")
}

func (n *relayNode) testUnroutableInTail(t *testing.T) {
	out, _, code := n.startTail(t, "amq.direct", "--routing-key", "a.*", "--arguments", `{"h":1}`, "--count", "1")
	for i, key := range []string{"b.b", "a.b", "a.b"} {
		properties := fmt.Sprintf(`{"headers":{"h":%d}}`, 1-i%2)
		n.expect(t, "", exitUnavailable, notRouted, "publish", "--exchange", "amq.direct", "--properties", properties, key, fmt.Sprint(i))
	}
	if line := <-out; line != "2\n" || <-code != 0 {
		t.Errorf("the tail printed %q", line)
	}
}

func (n *relayNode) testSlowTail(t *testing.T) {
	const total = 40
	n.do(t, "declare_queue", "big", "--transient", "--arguments", `{"x-max-length":1}`)
	out, errs, _ := n.startTail(t, "amq.default", "--routing-key", "big")
	n.expect(t, strings.Repeat("x", 1<<20), 0, "Published 40", "publish", "big", "-", "--count", fmt.Sprint(total))
	for shown, dropped := 0, 0; shown+dropped != total; {
		select {
		case <-out:
			shown++
		case line := <-errs:
			var count int
			_, err := fmt.Sscanf(line, "Warning: the tail dropped %d", &count)
			must(t, err)
			dropped += count
		case <-time.After(live.Patience):
			t.Fatalf("%d shown and %d dropped of %d", shown, dropped, total)
		}
	}
}

func (n *relayNode) testRemoteUser(t *testing.T) {
	n.do(t, "declare_queue", "own")
	n.do(t, "add_user", "u", "p")
	n.do(t, "set_user_tags", "u", "management")
	n.do(t, "set_permissions", "u", `^amq\.tail`, `^amq\.default$`, `^(own|amq\.tail.*|amq\.default|amq\.topic)$`)
	url := "--url=http://u:p@" + strings.TrimPrefix(n.http, "http://")
	n.expect(t, "remote", 0, "Message published", url, "publish", "own", "-")
	n.expect(t, "", 0, "remote\n", url, "consume", "own", "--count", "1")
	n.expect(t, "", 0, "", url, "tail", "amq.topic", "--idle-timeout", "1ms")
	n.expect(t, "", exitNoPerm, "set_permissions", url, "consume", "plain")
	n.expect(t, "", exitNoPerm, "amq.direct", url, "tail", "amq.direct")
	n.expect(t, "", exitNoPerm, "administrator", url, "tail", "amq.default")
	n.expect(t, "", exitNoPerm, "Hint: the node needs credentials", strings.Replace(url, "u:p@", "", 1), "list_queues")
	n.expect(t, "", exitUnavailable, "Did you mean 'max-length'?", "set_policy", "p", "^x", `{"x-max-lenght":1}`)
}

func (n *relayNode) testRevocations(t *testing.T) {
	for name, c := range map[string]struct {
		exchange string
		revoke   []string
	}{
		"exchange": {"amq.direct", []string{"set_permissions", "exchange", ".*", ".*", `^amq\.tail`}},
		"topic":    {"amq.topic", []string{"set_topic_permissions", "topic", "amq.topic", "^own$", "^own$"}},
		"tag":      {"", []string{"set_user_tags", "tag"}},
	} {
		t.Run("a revoked "+name+" ends a tail", func(t *testing.T) {
			n.do(t, "add_user", name, "p")
			n.do(t, "set_user_tags", name, "administrator")
			n.do(t, "set_permissions", name, ".*", ".*", ".*")
			conn, err := n.dial(name, "p", "/")
			must(t, err)
			defer conn.Close()
			ch, err := conn.Channel()
			must(t, err)
			q, err := ch.QueueDeclare("", false, false, true, false, amqp.Table{"x-tail-exchange": c.exchange})
			must(t, err)
			copies, err := ch.Consume(q.Name, "", true, false, false, false, nil)
			must(t, err)
			n.do(t, c.revoke...)
			select {
			case <-copies: // nothing is published, so the consumer was canceled
			case <-time.After(live.Patience):
				t.Error("the consumer was not canceled")
			}
			ch, err = conn.Channel()
			must(t, err)
			if _, _, err := ch.Get(q.Name, true); err == nil || !strings.Contains(err.Error(), "ACCESS_REFUSED") {
				t.Errorf("basic.get after the revocation: %v", err)
			}
		})
	}
}

func (n *relayNode) testSuspendedListeners(t *testing.T) {
	n.do(t, "suspend_listeners")
	n.expect(t, "", exitUnavailable, "resume_listeners", "tail", "amq.topic", "--idle-timeout", "1ms")
	n.do(t, "resume_listeners")
	n.expect(t, "", 0, "", "tail", "amq.topic", "--idle-timeout", "1ms")
}

func TestMistypedCommandsGetShortSuggestions(t *testing.T) {
	for typed, want := range map[string]string{
		"list queues": "'list_queues'?", "list queues --online": "'list_queues'?", "list-queues": "'list_queues'?", "lsit_queues": "'list_queues'?",
		"get q": "'consume' or 'list_messages'?", "subscribe": "'consume'", "create queue q": "'declare_queue'?", "queue purge": "'purge_queue'?",
		"frobnicate": "'warrenctl help'",
	} {
		got := runAs(t, "warrenctl", strings.Fields(typed)...)
		if got.code != exitUsage || !strings.Contains(got.err, want) || strings.Count(got.err, "\n") > 10 {
			t.Errorf("%s: %+v, want %s", typed, got, want)
		}
	}
}
