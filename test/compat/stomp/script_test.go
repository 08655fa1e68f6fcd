package stomp

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/stompclient"
)

// patience bounds every wait. No passing scenario uses it up.
const patience = time.Minute

// script is one run of a scenario. In the texts that it takes and records, $
// stands for a prefix that is unique to the scenario.
type script struct {
	t      *testing.T
	nodes  []*cluster.Node
	prefix string
	dialed int // each connection goes to the next node
	lines  strings.Builder
}

func (s *script) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *script) expand(text string) string { return strings.ReplaceAll(text, "$", s.prefix) }

func (s *script) node() *cluster.Node {
	s.dialed++
	return s.nodes[s.dialed%len(s.nodes)]
}

func (s *script) notef(format string, args ...any) {
	line := strconv.Quote(fmt.Sprintf(format, args...))
	s.lines.WriteString(strings.NewReplacer(`\"`, `"`, `\\`, `\`).Replace(line[1:len(line)-1]) + "\n")
}

var variable = regexp.MustCompile(`(session-|amq\.gen-|subscription-)[\w-]{22}|(RabbitMQ/)[\d.]+|("time"\\c)\d+`)

func (s *script) transcript() string {
	return variable.ReplaceAllString(strings.ReplaceAll(s.lines.String(), s.prefix, "$"), "$1$2$3*")
}

// peer is one STOMP connection.
type peer struct {
	s        *script
	name     string
	client   *stompclient.Client
	early    []stompclient.Frame // messages that arrived before a receipt
	received []stompclient.Frame // messages that are in the transcript
}

func (s *script) dial(name string) *peer {
	conn, err := net.DialTimeout("tcp", s.node().STOMP, patience)
	s.check(err)
	s.t.Cleanup(func() { conn.Close() })
	s.check(conn.SetDeadline(time.Now().Add(patience)))
	return &peer{s: s, name: name, client: stompclient.New(conn)}
}

// connect logs in, by default as guest with STOMP 1.2.
func (s *script) connect(name string, headers ...string) *peer {
	p := s.dial(name)
	for i := range headers {
		headers[i] = s.expand(headers[i])
	}
	_, err := p.client.Connect(headers...)
	s.check(err)
	return p
}

// refused sends each frame on a connection of its own and records the ERROR.
func (s *script) refused(frames ...string) {
	for _, f := range frames {
		s.connect("a").fail(f)
	}
}

var messageReference = regexp.MustCompile(`\{\d\}`)

// raw sends bytes. {N} stands for the message-id of the Nth received message.
func (p *peer) raw(text string) {
	text = messageReference.ReplaceAllStringFunc(p.s.expand(text), func(ref string) string {
		return p.received[ref[1]-'1'].Header("message-id")
	})
	_, err := io.WriteString(p.client.Conn, text)
	p.s.check(err)
}

// send sends a frame that is written as "COMMAND|header|header||body".
func (p *peer) send(frame string) {
	p.s.notef("%s > %s", p.name, frame)
	head, body, _ := strings.Cut(frame, "||")
	p.raw(strings.ReplaceAll(head, "|", "\n") + "\n\n" + body + "\x00")
}

func withReceipt(frame string) string {
	command, rest, ok := strings.Cut(frame, "|")
	if !ok {
		return command + "|receipt:r"
	}
	return command + "|receipt:r|" + rest
}

// do sends frames, and waits for the receipt of each.
func (p *peer) do(frames ...string) {
	p.s.t.Helper()
	for _, frame := range frames {
		p.send(withReceipt(frame))
		f, err := p.response()
		if err == nil && f.Command != "RECEIPT" {
			err = f
		}
		p.s.check(err)
	}
}

// response returns the next frame that is not a MESSAGE.
func (p *peer) response() (stompclient.Frame, error) {
	for {
		f, err := p.client.Read()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			p.s.check(err)
		}
		if err != nil || f.Command != "MESSAGE" {
			return f, err
		}
		p.early = append(p.early, f)
	}
}

// fail sends a frame with a receipt, and records the response and whether the
// connection survives it.
func (p *peer) fail(frame string) {
	p.send(withReceipt(frame))
	p.end("r")
}

// end records the last response. Warren's ERROR must carry receiptID.
func (p *peer) end(receiptID string) {
	f, err := p.response()
	if err == nil {
		if f.Command == "ERROR" && *record == "" {
			if got := f.Header("receipt-id"); got != receiptID {
				p.s.t.Errorf("%v has receipt-id %q, want %q", f, got, receiptID)
			}
			f.Headers = slices.DeleteFunc(f.Headers, func(h string) bool { return strings.HasPrefix(h, "receipt-id:") })
		}
		p.note(f)
		if err = p.client.Send("BEGIN", nil, "transaction:probe", "receipt:probe"); err == nil {
			_, err = p.response()
		}
	}
	if err == nil {
		p.s.notef("%s stays open", p.name)
	} else {
		p.s.notef("%s is closed", p.name)
	}
	p.client.Close()
}

func (p *peer) note(f stompclient.Frame) {
	headers := slices.Clone(f.Headers)
	slices.SortStableFunc(headers, func(a, b string) int {
		a, _, _ = strings.Cut(a, ":")
		b, _, _ = strings.Cut(b, ":")
		return cmp.Compare(a, b)
	})
	if length := "content-length:" + strconv.Itoa(len(f.Body)); len(f.Body) > 0 { // the client has relied on it
		headers = slices.DeleteFunc(headers, func(h string) bool { return h == length })
	}
	p.s.notef("%s < %s|%s||%s", p.name, f.Command, strings.Join(headers, "|"), f.Body)
}

// read records the next n frames and returns the last one.
func (p *peer) read(n int) (f stompclient.Frame) {
	p.s.t.Helper()
	for range n {
		if len(p.early) > 0 {
			f, p.early = p.early[0], p.early[1:]
		} else {
			var err error
			f, err = p.client.Read()
			p.s.check(err)
		}
		if p.note(f); f.Command == "MESSAGE" {
			p.received = append(p.received, f)
		}
	}
	return f
}

// fill sends one message for each body.
func (p *peer) fill(destination string, bodies ...string) {
	for _, body := range bodies {
		p.do("SEND|destination:" + destination + "||" + body)
	}
}

func (s *script) amqp() *amqp.Channel {
	conn, err := amqp.Dial("amqp://guest:guest@" + s.node().AMQP)
	s.check(err)
	s.t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	s.check(err)
	return ch
}

// api calls the HTTP API.
func (s *script) api(method, path, body string) (status int, response []byte) {
	req, err := http.NewRequest(method, "http://"+s.node().HTTP+"/api/"+s.expand(path), strings.NewReader(s.expand(body)))
	s.check(err)
	req.SetBasicAuth("guest", "guest")
	req.Header.Set("Content-Type", "application/json")
	resp, err := (&http.Client{Timeout: patience}).Do(req)
	s.check(err)
	defer resp.Body.Close()
	response, err = io.ReadAll(resp.Body)
	s.check(err)
	return resp.StatusCode, response
}

// change calls the HTTP API, which must succeed.
func (s *script) change(method, path, body string) {
	if status, response := s.api(method, path, body); status >= 300 {
		s.t.Fatalf("%s %s: %d %s", method, path, status, response)
	}
}

// user creates a user with the password "secret" and permissions in the vhost /.
func (s *script) user(name, configure, write, read string) {
	s.change("PUT", "users/"+name, `{"password":"secret","tags":""}`)
	s.change("PUT", "permissions/%2F/"+name, fmt.Sprintf(`{"configure":%q,"write":%q,"read":%q}`, configure, write, read))
}

func queuePath(name string) string { return "queues/%2F/" + url.PathEscape(name) }

// queue records how a queue was declared.
func (s *script) queue(name string) {
	var q struct {
		Durable, Exclusive bool
		AutoDelete         bool `json:"auto_delete"`
		Arguments          map[string]any
	}
	status, body := s.api("GET", queuePath(name), "")
	if status != http.StatusOK {
		s.notef("queue %s: status %d", name, status)
		return
	}
	s.check(json.Unmarshal(body, &q))
	if q.Arguments["x-queue-type"] == "classic" { // RabbitMQ adds it
		delete(q.Arguments, "x-queue-type")
	}
	arguments, err := json.Marshal(q.Arguments)
	s.check(err)
	s.notef("queue %s: durable=%t exclusive=%t auto-delete=%t %s", name, q.Durable, q.Exclusive, q.AutoDelete, arguments)
}

// await polls until done returns true, and records what it waited for.
func (s *script) await(what string, done func() bool) {
	for deadline := time.Now().Add(patience); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatalf("timed out waiting until %s", what)
		}
	}
	s.notef("%s", what)
}

func (s *script) awaitDeleted(queue string) {
	s.await("queue "+queue+" is deleted", func() bool {
		status, _ := s.api("GET", queuePath(queue), "")
		return status == http.StatusNotFound
	})
}
