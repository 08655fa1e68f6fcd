package amqp10test

import (
	"strings"

	"github.com/warrenmq/warren/broker/wire10"
)

// Delivery is a message that arrived in one transfer.
type Delivery struct {
	*wire10.Transfer
	Header      wire10.Header
	Annotations wire10.Raw
	Properties  wire10.Properties
	Body        string // content of the first data section
}

// Receive returns the next frame, which must be a transfer with a whole message.
func (c *Client) Receive() Delivery {
	c.t.Helper()
	f := c.Next()
	t, ok := f.Body.(*wire10.Transfer)
	if !ok || t.More {
		c.t.Fatalf("got %v, want a complete transfer", f)
	}
	sections, err := wire10.ScanMessage(f.Payload)
	body, _ := wire10.SectionValue(sections.Body).Bytes()
	d := Delivery{Transfer: t, Annotations: wire10.SectionValue(sections.MessageAnnotations), Body: string(body)}
	if err == nil && sections.Header != nil {
		d.Header, err = wire10.ParseHeader(sections.Header)
	}
	if err == nil && sections.Properties != nil {
		d.Properties, err = wire10.ParseProperties(sections.Properties)
	}
	if err != nil {
		c.t.Fatalf("invalid message: %v", err)
	}
	return d
}

// ExpectBodies receives messages and checks their bodies against a space-separated list. It returns the last message.
func (c *Client) ExpectBodies(bodies string) (last Delivery) {
	c.t.Helper()
	for want := range strings.FieldsSeq(bodies) {
		if last = c.Receive(); last.Body != want {
			c.t.Fatalf("got message %q, want %q of %q", last.Body, want, bodies)
		}
	}
	return last
}

// Settle settles a range of received deliveries.
func (c *Client) Settle(first, last uint32, state wire10.DeliveryState) {
	c.t.Helper()
	c.Send(c.Channel, &wire10.Disposition{Role: wire10.Receiver, First: first, Last: wire10.Some(last), Settled: true, State: state})
}

// LinkFlow returns a flow frame that sets the credit of a receiving link. It does not send the frame.
func (c *Client) LinkFlow(handle, deliveryCount, credit uint32) *wire10.Flow {
	f := c.Flow()
	f.Handle, f.DeliveryCount, f.LinkCredit = wire10.Some(handle), wire10.Some(deliveryCount), wire10.Some(credit)
	return f
}

// Drain sets the credit of a receiving link, and asks the server to use up or return all of that credit.
func (c *Client) Drain(handle, deliveryCount, credit uint32) {
	c.t.Helper()
	f := c.LinkFlow(handle, deliveryCount, credit)
	f.Drain = true
	c.Send(c.Channel, f)
}

// ExpectDrained checks that the next frame completes a drain. The frame must report the given delivery count and available message count.
func (c *Client) ExpectDrained(deliveryCount, available uint32) {
	c.t.Helper()
	f := Expect[*wire10.Flow](c)
	if !f.Drain || f.LinkCredit != wire10.Some[uint32](0) || f.DeliveryCount != wire10.Some(deliveryCount) || f.Available != wire10.Some(available) {
		c.t.Fatalf("got %+v, want a drained link with delivery-count %d and %d available", f, deliveryCount, available)
	}
}
