//go:build system

package stomp

import (
	"cmp"
	"errors"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/test/compat/transcript"
	"github.com/warrenmq/warren/test/stompclient"
)

// script is one run of a scenario. In frames and transcripts, $ stands for the scenario's name prefix.
type script struct{ *transcript.Script }

// peer is one STOMP connection.
type peer struct {
	s        *script
	name     string
	client   *stompclient.Client
	early    []stompclient.Frame // messages received while waiting for a RECEIPT
	received []stompclient.Frame // messages that are in the transcript
}

func (s *script) dial(name string) *peer {
	conn, err := net.DialTimeout("tcp", s.Node().STOMP, transcript.Timeout)
	s.Check(err)
	s.T.Cleanup(func() { conn.Close() })
	s.Check(conn.SetDeadline(time.Now().Add(transcript.ScenarioTimeout)))
	return &peer{s: s, name: name, client: stompclient.New(conn)}
}

// connect logs in, by default as guest with STOMP 1.2.
func (s *script) connect(name string, headers ...string) *peer {
	p := s.dial(name)
	for i := range headers {
		headers[i] = s.Expand(headers[i])
	}
	_, err := p.client.Connect(headers...)
	s.Check(err)
	return p
}

// refused sends each frame on a separate connection and records the resulting ERROR.
func (s *script) refused(frames ...string) {
	for _, f := range frames {
		s.connect("a").fail(f)
	}
}

var messageReference = regexp.MustCompile(`\{\d\}`)

// raw sends text without STOMP framing, after replacing each {N} with the message-id of the Nth received message.
func (p *peer) raw(text string) {
	text = messageReference.ReplaceAllStringFunc(p.s.Expand(text), func(ref string) string {
		return p.received[ref[1]-'1'].Header("message-id")
	})
	_, err := io.WriteString(p.client.Conn, text)
	p.s.Check(err)
}

// send sends a frame that is written as "COMMAND|header|header||body".
func (p *peer) send(frame string) {
	p.s.Notef("%s > %s", p.name, frame)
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

// do sends each frame and waits for its RECEIPT.
func (p *peer) do(frames ...string) {
	p.s.T.Helper()
	for _, frame := range frames {
		p.send(withReceipt(frame))
		f, err := p.response()
		if err == nil && f.Command != "RECEIPT" {
			err = f
		}
		p.s.Check(err)
	}
}

// response returns the next frame that is not a MESSAGE.
func (p *peer) response() (stompclient.Frame, error) {
	for {
		f, err := p.client.Read()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			p.s.Check(err)
		}
		if err != nil || f.Command != "MESSAGE" {
			return f, err
		}
		p.early = append(p.early, f)
	}
}

// fail sends a frame that is expected to fail, with a receipt header. It records the response and whether the connection stays open.
func (p *peer) fail(frame string) {
	p.send(withReceipt(frame))
	p.end("r")
}

// end records the next response and whether the connection stays open. An ERROR from Warren must carry receiptID.
func (p *peer) end(receiptID string) {
	f, err := p.response()
	if err == nil {
		if f.Command == "ERROR" && *record == "" {
			if got := f.Header("receipt-id"); got != receiptID {
				p.s.T.Errorf("%v has receipt-id %q, want %q", f, got, receiptID)
			}
			f.Headers = slices.DeleteFunc(f.Headers, func(h string) bool { return strings.HasPrefix(h, "receipt-id:") })
		}
		p.note(f)
		if err = p.client.Send("BEGIN", nil, "transaction:probe", "receipt:probe"); err == nil {
			_, err = p.response()
		}
	}
	if err == nil {
		p.s.Notef("%s stays open", p.name)
	} else {
		p.s.Notef("%s is closed", p.name)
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
	if length := "content-length:" + strconv.Itoa(len(f.Body)); len(f.Body) > 0 { // omit content-length; reading the body has already verified it
		headers = slices.DeleteFunc(headers, func(h string) bool { return h == length })
	}
	p.s.Notef("%s < %s|%s||%s", p.name, f.Command, strings.Join(headers, "|"), f.Body)
}

// read records the next n frames and returns the last one.
func (p *peer) read(n int) (f stompclient.Frame) {
	p.s.T.Helper()
	for range n {
		if len(p.early) > 0 {
			f, p.early = p.early[0], p.early[1:]
		} else {
			var err error
			f, err = p.client.Read()
			p.s.Check(err)
		}
		p.note(f)
		if f.Command == "MESSAGE" {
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
