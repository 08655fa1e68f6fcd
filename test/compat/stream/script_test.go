//go:build system

package stream

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/warrenmq/warren/test/compat/transcript"
	. "github.com/warrenmq/warren/test/streamclient"
)

// pause separates the timestamps of two chunks. It is also the wait for frames that must not come.
const pause = 150 * time.Millisecond

// script is one run of a scenario. In names and transcripts, $ stands for the scenario's name prefix.
type script struct{ *transcript.Script }

// peer is one connection.
type peer struct {
	*Client
	s    *script
	name string

	// redeclare, if set, makes publish recover from a MetadataUpdate and resend, as client libraries do.
	redeclare func()
}

func (s *script) dial(name string) *peer {
	conn, err := net.DialTimeout("tcp", s.Node().Stream, transcript.Timeout)
	s.Check(err)
	s.T.Cleanup(func() { conn.Close() })
	s.Check(conn.SetDeadline(time.Now().Add(transcript.ScenarioTimeout)))
	return &peer{Client: New(conn), s: s, name: name}
}

func (s *script) connect(name string) *peer {
	p := s.dial(name)
	s.Check(p.Login("guest", "guest"))
	return p
}

// connectAs creates the user $NAME with the given permissions, and logs in.
func (s *script) connectAs(name, configure, write, read string) *peer {
	s.User("$"+name, configure, write, read)
	p := s.dial(name)
	s.Check(p.Login(s.Expand("$"+name), "secret"))
	return p
}

// withStream connects as "a", and creates the stream $s with the unnamed publisher 0.
func (s *script) withStream() *peer {
	p := s.connect("a")
	p.must(Create, "$s", Map{})
	p.must(DeclarePublisher, uint8(0), "", "$s")
	return p
}

// expand replaces $ in the strings among fields.
func (s *script) expand(fields []any) []any {
	each := func(list []string) (out []string) {
		for _, text := range list {
			out = append(out, s.Expand(text))
		}
		return out
	}
	fields = slices.Clone(fields)
	for i, field := range fields {
		switch v := field.(type) {
		case string:
			fields[i] = s.Expand(v)
		case []string:
			fields[i] = each(v)
		case Map:
			fields[i] = Map(each(v))
		}
	}
	return fields
}

// show formats fields for the transcript.
func show(fields ...any) string {
	var parts []string
	for _, field := range fields {
		text := fmt.Sprint(field)
		switch v := field.(type) {
		case string, []byte, Raw, []string, Map:
			text = fmt.Sprintf("%q", v)
		case Start:
			text = "start" + text
			if v.Type == 5 && v.Value > 1 {
				text = "start{5 TIME}"
			}
		}
		if len(text) > 200 {
			text = fmt.Sprintf("(%d bytes)", len(Encode(field)))
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, " ")
}

// describe consumes a frame, whose correlation ID is already consumed if it is a response.
func (p *peer) describe(f *Frame) string {
	var fields []any
	switch f.Key {
	case MetadataUpdate:
		fields = []any{f.Uint16(), f.Text()}
	case Close:
		f.Uint32()
		fields = []any{f.Uint16(), f.Text()}
	case Tune:
		fields = []any{f.Uint32(), f.Uint32()}
	case Credit | Response:
		fields = []any{f.Uint16(), f.Uint8()}
	case QueryOffset | Response, QueryPublisherSequence | Response:
		fields = []any{f.Uint16(), f.Uint64()}
	case ResolveOffsetSpec | Response:
		fields = []any{f.Uint16(), Start{Type: f.Uint16(), Value: int64(f.Uint64())}}
	case Route | Response, Partitions | Response:
		fields = []any{f.Uint16(), List(f, f.Text)}
	case SaslHandshake | Response:
		fields = []any{f.Uint16(), slices.Sorted(slices.Values(List(f, f.Text)))}
	case PeerProperties | Response, Open | Response: // the values describe the broker
		fields = []any{f.Uint16()}
		if len(f.Rest) > 0 {
			fields = append(fields, slices.Sorted(slices.Values(List(f, func() string { key := f.Text(); f.Text(); return key }))))
		}
	case StreamStats | Response:
		fields = []any{f.Uint16(), slices.Sorted(slices.Values(List(f, func() string { return fmt.Sprint(f.Text(), "=", int64(f.Uint64())) })))}
	case ExchangeCommandVersions | Response:
		fields = []any{f.Uint16()}
		versions := List(f, func() string { return fmt.Sprintf("%s %d-%d", Key(f.Uint16()), f.Uint16(), f.Uint16()) })
		slices.Sort(versions)
		p.s.Check(f.Err)
		return fmt.Sprint(f.Key, " ", fields[0], " ", strings.Join(versions, ", "))
	case Metadata | Response:
		fields = describeMetadata(f)
	default:
		if f.Key&Response != 0 {
			fields = []any{f.Uint16()}
		}
	}
	p.s.Check(f.Err)
	if len(f.Rest) > 0 {
		fields = append(fields, f.Rest)
	}
	return strings.TrimSpace(fmt.Sprint(f.Key, " ", show(fields...)))
}

// describeMetadata omits the addresses and replicas, because Warren has three nodes and RabbitMQ has one.
func describeMetadata(f *Frame) []any {
	brokers := List(f, func() uint16 { reference := f.Uint16(); f.Text(); f.Uint32(); return reference })
	streams := List(f, func() string {
		name, code, leader, replicas := f.Text(), f.Uint16(), f.Uint16(), List(f, f.Uint16)
		if slices.Contains(brokers, leader) && !slices.Contains(replicas, leader) {
			return fmt.Sprintf("%s: %d, has a leader", name, code)
		}
		return fmt.Sprintf("%s: %d, leader %#x, replicas %v", name, code, leader, replicas)
	})
	slices.Sort(streams)
	return []any{streams}
}

// must sends a request that must succeed, and leaves it out of the transcript.
func (p *peer) must(key Key, fields ...any) *Frame {
	p.s.T.Helper()
	f, err := p.Do(key, p.s.expand(fields)...)
	p.s.Check(err)
	return f
}

// call records a request and its response. If the broker closes the connection instead, call records that.
func (p *peer) call(key Key, fields ...any) {
	p.s.Notef("%s > %s", p.name, strings.TrimSpace(fmt.Sprint(key, " ", show(fields...))))
	p.s.Check(p.Send(key, uint32(77), Encode(p.s.expand(fields)...)))
	p.expect(key|Response, Close)
}

// send records a frame that has no correlation ID.
func (p *peer) send(key Key, fields ...any) {
	p.s.Notef("%s > %s", p.name, strings.TrimSpace(fmt.Sprint(key, " ", show(fields...))))
	p.s.Check(p.Send(key, p.s.expand(fields)...))
}

// raw records and sends bytes without framing.
func (p *peer) raw(fields ...any) {
	p.s.Notef("%s > bytes %s", p.name, show(fields...))
	_, err := p.Write(Encode(fields...))
	p.s.Check(err)
}

// closed records the end of the connection, if err reports it. Any other error fails the scenario.
func (p *peer) closed(err error) bool {
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		p.s.Notef("%s is closed", p.name)
		return true
	}
	p.s.Check(err)
	return false
}

// expect records the next frame that has one of the keys, or the end of the connection.
func (p *peer) expect(keys ...Key) {
	f, err := p.Expect(keys...)
	if !p.closed(err) {
		p.note(f)
	}
}

func (p *peer) note(f *Frame) {
	if f.Key&Response != 0 && f.Key != Credit|Response && f.Uint32() != 77 {
		p.s.T.Errorf("%s has the wrong correlation ID", f.Key)
	}
	p.s.Notef("%s < %s", p.name, p.describe(f))
}

// outcome sends a harmless request, and records all frames up to its response, a Close or the end of the connection.
func (p *peer) outcome() {
	if err := p.Send(Metadata, uint32(77), []string{}); err != nil {
		p.s.T.Log(err) // the broker has closed the connection, but may have sent frames before that
	}
	for {
		f, err := p.Receive()
		if p.closed(err) {
			return
		}
		if f.Key == Metadata|Response {
			p.s.Notef("%s stays open", p.name)
			return
		}
		p.note(f)
		if f.Key == Close {
			return
		}
	}
}

// quiet records that no frame is pending and that none arrives for a moment, or else records the frame.
func (p *peer) quiet() {
	p.s.Check(p.SetReadDeadline(time.Now().Add(pause)))
	f, err := p.Receive()
	p.s.Check(p.SetReadDeadline(time.Now().Add(transcript.ScenarioTimeout)))
	if errors.Is(err, os.ErrDeadlineExceeded) {
		p.s.Notef("%s receives nothing", p.name)
	} else if !p.closed(err) {
		p.s.Notef("%s < %s", p.name, f.Key)
	}
}

// publish sends entries in one frame, and records their confirms and errors in the order of their IDs. Each entry starts with its ID.
func (p *peer) publish(publisher uint8, entries ...entry) { p.publishVersion(1, publisher, entries...) }

func (p *peer) publishVersion(version uint16, publisher uint8, entries ...entry) {
	fields := []any{publisher, uint32(len(entries))}
	var labels, outcomes []string
	for _, e := range entries {
		fields, labels = append(fields, e.encoded), append(labels, e.label)
	}
	p.s.Notef("%s > Publish %d: %s", p.name, publisher, strings.Join(labels, ", "))
	p.s.Check(p.SendVersion(Publish, version, fields...))
	keys := []Key{PublishConfirm, PublishError, Close}
	if p.redeclare != nil {
		keys = append(keys, MetadataUpdate)
	}
	for len(outcomes) < len(entries) {
		f, err := p.Expect(keys...)
		if p.closed(err) {
			return
		}
		if f.Key == MetadataUpdate {
			p.note(f)
			p.redeclare()
			p.s.Check(p.SendVersion(Publish, version, fields...))
			continue
		}
		if f.Key == Close {
			p.note(f)
			return
		}
		if f.Uint8() != publisher {
			p.s.T.Errorf("%s names another publisher", f.Key)
		}
		outcomes = append(outcomes, List(f, func() string {
			if f.Key == PublishError {
				return fmt.Sprintf("%d error %d", f.Uint64(), f.Uint16())
			}
			return fmt.Sprintf("%d confirmed", f.Uint64())
		})...)
		p.s.Check(f.Err)
	}
	slices.Sort(outcomes)
	p.s.Notef("%s < %s", p.name, strings.Join(outcomes, ", "))
}

// entry is an encoded entry of a Publish frame, and its description for the transcript.
type entry struct {
	label   string
	encoded Raw
}

func message(id uint64, body string) entry { return entry{show(id, body), Encode(id, []byte(body))} }

func filtered(id uint64, value any, body string) entry {
	return entry{show(id, value, body), Encode(id, value, []byte(body))}
}

func subBatch(id uint64, codec uint8, records uint16, uncompressed int, data []byte) entry {
	return entry{fmt.Sprintf("%d sub-batch codec %d, %d records", id, codec, records), Encode(id, 0x80|codec<<4, records, uint32(uncompressed), data)}
}

// chunks publishes each body in a chunk of its own, through publisher 0.
func (p *peer) chunks(bodies ...string) {
	for i, body := range bodies {
		if i > 0 {
			time.Sleep(pause)
		}
		p.publish(0, message(uint64(i), body))
	}
}

func (p *peer) subscribe(id uint8, start Start, credit uint16, properties ...string) {
	p.call(Subscribe, id, "$s", start, credit, Map(properties))
}

func (p *peer) chunk() (*Frame, Chunk) {
	f, err := p.Expect(Deliver)
	p.s.Check(err)
	c, err := f.Chunk()
	p.s.Check(err)
	return f, c
}

// receive records the delivered entries until it has seen the given offset.
func (p *peer) receive(last uint64) {
	for done := false; !done; {
		_, c := p.chunk()
		for _, e := range c.Entries {
			text := show(e.Data)
			if e.Records > 0 {
				text = fmt.Sprintf("sub-batch codec %d, %d records, %d bytes uncompressed", e.Codec, e.Records, e.Uncompressed)
			}
			p.s.Notef("%s < subscription %d offset %d: %s", p.name, c.Subscription, e.Offset, text)
			done = e.Offset+uint64(max(e.Records, 1)) > last
		}
	}
}

// update records a ConsumerUpdate, and returns a function that responds to it.
func (p *peer) update() (respond func(Start)) {
	f, err := p.Expect(ConsumerUpdate)
	p.s.Check(err)
	correlation := f.Uint32()
	p.s.Notef("%s < ConsumerUpdate subscription %d active %d", p.name, f.Uint8(), f.Uint8())
	return func(start Start) {
		p.s.Notef("%s > ConsumerUpdateResponse %s", p.name, show(start))
		p.s.Check(p.Send(ConsumerUpdate|Response, correlation, OK, start))
	}
}
