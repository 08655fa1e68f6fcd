package ctl

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/ctl/internal/jsonl"
	"github.com/warrenmq/warren/cmd/ctl/internal/relay"
	"github.com/warrenmq/warren/internal/errcode"
)

const (
	// maxCheckedMessages limits the requests of a dry run. Messages that differ only in their payloads share one.
	maxCheckedMessages = 500
	// maxCheckedPayload fits the default size limit of an HTTP request after Base64 encoding.
	maxCheckedPayload = 8 << 20
)

const wouldNotBeRouted = "The message would NOT be routed"

// publishPreview is the dry run of a publish over AMQP. AMQP has no dry runs, so the node checks the messages over HTTP.
type publishPreview struct {
	call    *call
	checked map[[sha256.Size]byte]bool
	largest relay.Input // of the payloads up to maxCheckedPayload
	stopped bool        // the node has no dry runs
}

// previewPublish checks the messages from next, each of which would be published count times.
func previewPublish(c *call, next func() (relay.Input, error), count int) error {
	c.node.Dry = func(string, string) {} // the real command does not send these requests
	p := publishPreview{call: c, checked: make(map[[sha256.Size]byte]bool)}
	for total := uint64(0); c.ctx.Err() == nil; total += uint64(count) {
		in, err := next()
		if err == io.EOF {
			return p.finish(total)
		}
		if err != nil {
			return &failure{code: exitData, text: "Invalid input: " + err.Error()}
		}
		if err := p.add(in); err != nil {
			return err
		}
	}
	return c.ctx.Err()
}

func (p *publishPreview) add(in relay.Input) error {
	m := &in.Message
	switch size := len(m.Body); {
	case size > maxCheckedPayload:
		p.call.node.Unchecked(fmt.Sprintf("whether a payload above %d MiB exceeds max_message_size", maxCheckedPayload>>20))
	case size > len(p.largest.Message.Body):
		p.largest = in
		p.largest.Message.Properties, p.largest.Message.Body = bytes.Clone(m.Properties), bytes.Clone(m.Body)
	}
	id := sha256.Sum256(fmt.Appendf(nil, "%q %q %s", m.Exchange, m.RoutingKey, m.Properties))
	switch {
	case p.checked[id]:
		return nil
	case len(p.checked) == maxCheckedMessages:
		p.call.node.Unchecked(fmt.Sprintf("whether the node accepts and routes the messages after the first %d different ones", maxCheckedMessages))
		return nil
	}
	p.checked[id], m.Body = true, nil
	return p.check(in)
}

func (p *publishPreview) finish(total uint64) error {
	if p.largest.Message.Body != nil {
		if err := p.check(p.largest); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintf(p.call.out.stderr, "Dry run: would publish %s\n", messageCount(total))
	return err
}

// check returns the failure with which the real command would end at this message.
func (p *publishPreview) check(in relay.Input) error {
	if p.stopped {
		return nil
	}
	c, m := p.call, in.Message
	request, err := publishRequest(m, c.node.IsLocal())
	if err != nil {
		return &failure{code: exitData, text: "Invalid input: " + err.Error()}
	}
	var response struct{ Routed *bool } // nil if the node has no dry runs
	err = c.node.Post(c.ctx, control.Path("exchanges", c.vhost, cmp.Or(m.Exchange, "amq.default"), "publish"), request, &response)
	var f *failure
	switch {
	case err == nil && (response.Routed == nil || *response.Routed):
		p.stopped = response.Routed == nil
		return nil
	case err == nil:
		f = &failure{code: exitUnavailable, text: wouldNotBeRouted}
	case hasCode(err, errcode.AccessRefused), hasCode(err, errcode.TopicRefused):
		f = &failure{code: exitNoPerm, text: err.Error(), reason: errcode.Of(err).Code}
	case isMissing(err):
		f = c.failureOf(declareError(c, err))
	default:
		f = c.failureOf(err)
	}
	if in.Line > 0 {
		f.text += fmt.Sprintf("\nThe message is on line %d.", in.Line)
	}
	return f
}

// publishRequest returns the body of an HTTP publish. Over AMQP, but not over HTTP, the control socket may use any user_id.
func publishRequest(m amqpclient.Message, local bool) (_ json.RawMessage, err error) {
	if local {
		if m.Properties, err = relay.WithoutUserID(m.Properties); err != nil {
			return nil, err
		}
	}
	return jsonl.Encode(jsonl.Message{Exchange: &m.Exchange, RoutingKey: &m.RoutingKey, Properties: m.Properties, Body: m.Body})
}
